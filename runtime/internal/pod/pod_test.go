package pod

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func newPod(t *testing.T, group *int) Pod {
	need.Root(t)
	p := Pod{Root: t.TempDir(), Pod: &state.Pod{FSGroup: group, Volumes: []state.PodVolume{
		{Name: "disk", Type: state.PodVolumeEmptyDir}, {Name: "memory", Type: state.PodVolumeMemory},
		{Name: "config", Type: state.PodVolumeConfigMap}, {Name: "tls", Type: state.PodVolumeProjected},
	}}}
	t.Cleanup(func() { must(t, safefs.RemoveTree(p.Root)) })
	return p
}

func TestOwnersAndModes(t *testing.T) {
	for i, group := range []*int{nil, new(7)} {
		p := newPod(t, group)
		t.Chdir(p.Root)
		for _, dir := range []string{"alloc/data", "c/local/config", "c/secrets/tls/d"} {
			must(t, os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755))
		}
		for _, file := range []string{"c/secrets/tls/d/key", "c/secrets/other"} {
			must(t, os.WriteFile(file, nil, 0o400), os.Chown(file, 5, 5))
		}

		must(t, p.Hide("c"), p.OwnFiles("c"))
		must(t, p.CreateEmptyDir("alloc/data/disk/a/b"), os.Chmod("alloc/data/disk", 0o700),
			p.CreateEmptyDir("alloc/data/disk"), p.CreateEmptyDir("alloc/data/memory/a"),
			p.CreateEmptyDir("alloc/data/memory"))
		must(t, os.Chown(p.Locate("alloc/data/memory"), 5, -1), p.CreateEmptyDir("alloc/data/memory/b"))

		for path, want := range map[string][2]string{
			"c":                   {"0:0 700", "0:0 700"},
			"c/local/config":      {"0:0 777", "0:7 2777"},
			"c/secrets/tls":       {"0:0 1777", "0:7 3777"},
			"c/secrets/tls/d":     {"0:0 755", "0:7 2755"},
			"c/secrets/tls/d/key": {"0:0 400", "0:7 440"},
			"c/secrets/other":     {"5:5 400", "5:5 400"},
			"alloc/data/disk":     {"0:0 700", "0:7 700"},
			"alloc/data/disk/a/b": {"0:0 777", "0:7 2777"},
			"alloc/data/memory/b": {"0:0 1777", "0:7 3777"},
			"alloc/data/memory/a": {"0:0 1777", "0:7 3777"},
		} {
			var st unix.Stat_t
			must(t, unix.Stat(p.Locate(path), &st))
			if got := fmt.Sprintf("%d:%d %o", st.Uid, st.Gid, st.Mode&0o7777); got != want[i] {
				t.Errorf("%s is %s, want %s", path, got, want[i])
			}
		}
	}
}

func TestEachPodKeepsItsIPCNamespace(t *testing.T) {
	namespace := func(p Pod) uint64 {
		var st unix.Stat_t
		var fs unix.Statfs_t
		path, err := p.IPCNamespace()
		must(t, err, unix.Stat(path, &st), unix.Statfs(path, &fs))
		if fs.Type != unix.NSFS_MAGIC {
			t.Fatalf("%s is no namespace", path)
		}
		return st.Ino
	}

	a, b := newPod(t, nil), newPod(t, nil)
	if first, again, other := namespace(a), namespace(a), namespace(b); first != again || first == other {
		t.Errorf("a pod has the namespaces %d and %d, and another one has %d", first, again, other)
	}

	must(t, unix.Unmount(a.Root+"/"+Dir+"/ipc", unix.MNT_DETACH)) // as after a reboot
	namespace(a)
}
