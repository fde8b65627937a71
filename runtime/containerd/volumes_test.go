package containerd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/jobspecs/taskconfig"
)

// TestBindExistingVolumes checks that a name in volumes means a bind mount only if the task directory has such a path.
func TestBindExistingVolumes(t *testing.T) {
	var o taskconfig.Options
	list := []any{"data:/data:nocopy", "etc:/etc/app", "app.conf:/c", "local:/l", "/srv:/s"}
	if err := o.ReadVolumes(list); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "etc"), 0o755); err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{taskconfig.MountVolume, taskconfig.MountBind, taskconfig.MountBind,
		taskconfig.MountBind, taskconfig.MountBind} {
		if m := o.BindExistingVolumes(dir).Volumes[i]; m.Type != want || m.NoCopy != (i == 0) {
			t.Errorf("%s is a %s, want %s: %+v", m.Source, m.Type, want, m)
		}
	}
	if o.Volumes[1].Type != taskconfig.MountVolume {
		t.Error("the options were changed")
	}
}
