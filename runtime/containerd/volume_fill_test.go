package containerd

import (
	"os"
	"testing"

	"github.com/drover-io/drover/internal/testing/memdir"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime/internal/seed"
)

func TestImageVolumeKeepsItsFiles(t *testing.T) {
	root, dir := t.TempDir(), memdir.TempDir(t)
	writeTestFile(t, root+"/data/inner/table", "image")

	for _, want := range []string{"image", "task"} {
		mounts, err := keepVolumes(t.Context(), root, dir, []imageVolume{{path: "/data"}, {path: "/data/inner"}})
		if err != nil || len(mounts) != 1 || mounts[0].Destination != "/data" {
			t.Fatalf("got the mounts %+v, %v", mounts, err)
		}
		if got := read(t, mounts[0].Source+"/inner/table"); got != want {
			t.Errorf("the file has %q, want %q", got, want)
		}
		writeTestFile(t, mounts[0].Source+"/inner/table", "task")
	}
}

func TestMountThroughALinkReplacesAnImageVolume(t *testing.T) {
	root := t.TempDir()
	if err := os.Symlink("/real", root+"/link"); err != nil {
		t.Fatal(err)
	}

	free, _ := partitionVolumes([]imageVolume{{path: "/real/db"}}, resolveDestinations(root, mountsAt("/link/db")))
	if len(free) > 0 {
		t.Errorf("%s counts as unmounted", volumePaths(free))
	}
}

func TestWhichNamedVolumesAreFilled(t *testing.T) {
	root := t.TempDir()
	writeTestFile(t, root+"/data/page", "")

	for _, c := range []struct{ newJob, readOnly, noCopy, want bool }{
		{newJob: true, want: true}, {}, {newJob: true, readOnly: true}, {newJob: true, noCopy: true},
	} {
		m := taskconfig.MountOption{Mounted: memdir.TempDir(t), Target: "/data", ReadOnly: c.readOnly, NoCopy: c.noCopy}
		if err := new(Driver).prepareVolume(t.Context(), m, seed.Mounted(root), c.newJob); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(m.Mounted + "/page"); (err == nil) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestReadImage(t *testing.T) {
	withBuiltInDaemon(t, func(t *testing.T, h *host) {
		d := h.driver(t, "n-read")
		spec := h.task(t, d, "ls", "/data")
		err := d.ReadImage(t.Context(), spec, func(root string) error {
			if os.WriteFile(root+"/new", nil, 0o644) == nil {
				t.Error("the image is writable")
			}
			_, err := os.Stat(root + "/etc/passwd")
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}
