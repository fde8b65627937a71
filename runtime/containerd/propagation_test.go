package containerd

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// privateDir returns an empty directory on a private mount.
func privateDir(t *testing.T, flags uintptr) string {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", flags, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unmountAll(dir); err != nil {
			t.Error(err)
		}
	})
	if err := unix.Mount("", dir, "", unix.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	return dir
}

func tmpfsMountsBelow(t *testing.T, dir string) (paths []string) {
	t.Helper()
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(dir))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range mounts {
		if rel, below := strings.CutPrefix(m.Mountpoint, dir+"/"); below && m.Root == "/" {
			paths = append(paths, rel)
		}
	}
	return paths
}

func TestDefaultPropagation(t *testing.T) {
	dir := t.TempDir()
	data, link := filepath.Join(dir, "data"), filepath.Join(dir, "link")
	if err := errors.Join(os.MkdirAll(data+"/sub", 0o755), os.Mkdir(dir+"/dat", 0o755),
		os.Symlink(data, link)); err != nil {
		t.Fatal(err)
	}
	for source, want := range map[string]string{
		"/": "rslave", dir: "rslave", data: "rslave", link: "rslave",
		dir + "/dat": "rprivate", data + "/sub": "rprivate",
	} {
		for _, dataDir := range []string{data, link} {
			if got := defaultPropagation(source, dataDir); got != want {
				t.Errorf("defaultPropagation(%q, %q) = %s, want %s", source, dataDir, got, want)
			}
		}
	}
}

// testPropagation checks that a task's mounts reach the node below a bidirectional volume, and nowhere else.
func testPropagation(t *testing.T, h *host) {
	d := h.driver(t, "n-propagation", func(c *Config) { c.Policy = Policy{Privileged: true, HostPaths: true} })
	dir := privateDir(t, 0)
	for _, sub := range []string{"both/a", "both/b", "both/c", "one-way/a"} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	volumes := []runtime.VolumeMount{
		{Name: "both", Source: dir + "/both", Destination: "/local/both", Propagation: state.PropagationBoth},
		{Name: "one-way", Source: dir + "/one-way", Destination: "/one-way", Propagation: state.PropagationToTask},
	}
	for _, target := range []string{"/local/both/a", "/one-way/a", "/alloc"} {
		spec := h.task(t, d, "mount", target)
		spec.Config["privileged"], spec.Volumes = true, volumes
		if exit, out := run(t, d, spec); !exit.Success() {
			t.Fatalf("mount %s: %+v: %s", target, exit, out)
		}
	}
	bound := h.task(t, d, "mount", "/both/b")
	bound.Config["privileged"], bound.Config["volumes"] = true, []any{dir + "/both:/both:rshared"}
	run(t, d, bound)
	// A task that cannot mount must not reach the node through the mounts that runc makes for it.
	nested := h.task(t, d, "ls", "/local/both/a")
	nested.Volumes = volumes
	nested.Config["mount"] = []any{map[string]any{"type": "tmpfs", "target": "/local/both/c"}}
	if _, out := run(t, d, nested); out != "mounted\n" {
		t.Errorf("another task sees %q", out)
	}
	if got, want := tmpfsMountsBelow(t, dir), []string{"both/a", "both/b"}; !slices.Equal(got, want) {
		t.Errorf("the node has the mounts %q, want %q", got, want)
	}
	if _, err := os.Stat(dir + "/both/a/mounted"); err != nil {
		t.Error(err)
	}
}

// testMountedVolumes checks Docker volume names that resolve to volumes of a runtime.VolumeBackend.
func testMountedVolumes(t *testing.T, h *host) {
	d := h.driver(t, "n-mounted")
	dir := privateDir(t, unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC)
	task := func(mounted string, args ...string) runtime.TaskSpec {
		spec := h.task(t, d, args...)
		spec.Namespace, spec.Config["volumes"] = state.NamespaceDefault, []any{"media:/media:ro"}
		spec.VolumeNames = runtime.VolumeNames{
			Scope:   &state.VolumeScope{Types: map[string]string{"media": state.VolumeTypeNFS}},
			Claimed: map[string]bool{"media": false}, Mounted: map[string]string{"media": mounted},
		}
		return spec
	}
	_, out := run(t, d, task(dir, "cat", "/proc/self/mountinfo"))
	if want := " /media ro,nosuid,nodev,noexec"; !strings.Contains(out, want) {
		t.Errorf("the task's mounts lack %q:\n%s", want, out)
	}
	for _, notMounted := range []string{"", t.TempDir()} {
		if _, err := d.Start(t.Context(), task(notMounted, "ls", "/media")); !errors.Is(err, runtime.ErrNotRetryable) {
			t.Errorf("start with the path %q: got %v, want ErrNotRetryable", notMounted, err)
		}
	}
	if _, err := os.Stat(d.OwnVolume("media")); err == nil {
		t.Error("a local volume was created")
	}
}
