package containerd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func volumePaths(volumes []imageVolume) string {
	var out []string
	for _, v := range volumes {
		out = append(out, v.path)
	}
	return strings.Join(out, " ")
}

func TestCreateVolumes(t *testing.T) {
	root, outside := t.TempDir(), t.TempDir()
	for _, dir := range []string{"run", "etc"} {
		if err := os.Mkdir(filepath.Join(root, dir), 0o750); err != nil {
			t.Fatal(err)
		}
	}
	for link, to := range map[string]string{"out": outside, "runs": "/run"} {
		if err := os.Symlink(to, filepath.Join(root, link)); err != nil {
			t.Fatal(err)
		}
	}
	volumes, err := createVolumes(root, []string{"/", "/data/db", "/etc", "/out/x", "/runs/pg", "relative"})
	if want := "/ /data/db /etc " + outside + "/x /run/pg /relative"; err != nil || volumePaths(volumes) != want {
		t.Fatalf("created %s, %v; want %s", volumePaths(volumes), err, want)
	}
	for _, v := range volumes {
		if fi, err := os.Stat(filepath.Join(root, v.path)); err != nil || !fi.IsDir() {
			t.Errorf("%s: %v", v.path, err)
		}
	}
	if v := volumes[2]; v.mode != 0o750 || v.uid != os.Getuid() {
		t.Errorf("the image's existing directory: %+v", v)
	}
	if leftovers, err := os.ReadDir(outside); err != nil || len(leftovers) != 0 {
		t.Errorf("a symlink in the image was followed out of it: %v, %v", leftovers, err)
	}
}

// TestVolumesAmongMounts checks that a job's mount replaces an image volume at the same path, and that a volume below a
// mount is created in the mount's source.
func TestVolumesAmongMounts(t *testing.T) {
	source := t.TempDir()
	mounts := mountsAt("/proc", "/data", "/etc/hosts", "/data/mine")
	mounts[1].Source = source
	uid, gid := os.Getuid(), os.Getgid()
	var volumes []imageVolume
	for _, path := range []string{"/", "/free", "/etc", "/data/db/deep", "/data/mine", "/data/mine/x"} {
		volumes = append(volumes, imageVolume{path, uid, gid, 0o700})
	}
	free, covered := partitionVolumes(volumes, mounts)
	if got := volumePaths(free); got != "/free /etc" {
		t.Errorf("uncovered volumes: %s", got)
	}
	if own := selfBindMounts(free); own[0].Source != "rootfs/free" || own[0].Destination != "/free" {
		t.Errorf("mounted onto itself: %+v", own[0])
	}
	if len(covered) != 2 || covered[0].by.Destination != "/data" || covered[1].by.Destination != "/data/mine" {
		t.Fatalf("covered %+v", covered)
	}
	for range 2 { // the second time it already exists
		if err := covered[0].create(); err != nil {
			t.Fatal(err)
		}
		dir := filepath.Join(source, "db/deep")
		if fi, err := os.Stat(dir); err != nil || fi.Mode().Perm() != 0o700 {
			t.Errorf("below the job's mount: %v, %v", fi, err)
		}
		if err := os.WriteFile(filepath.Join(dir, "kept"), nil, 0o600); err != nil {
			t.Error(err)
		}
	}
}
