package dirvolume

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes"
)

func TestCheckBringsBackDeletedDirectory(t *testing.T) {
	for name, tc := range map[string]struct{ undelete, recreated, want bool }{
		"restored cluster": {undelete: true, want: true},
		"ordinary check":   {},
		"name is taken":    {undelete: true, recreated: true},
	} {
		t.Run(name, func(t *testing.T) {
			m := Open(t.TempDir(), nil, hclog.NewNullLogger(), func(string) string { return "" })
			path, err := m.store.Make("db", "first", "", volumes.Owner{})
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(path, "orders")
			if err := os.WriteFile(file, []byte("1"), 0o600); err != nil {
				t.Fatal(err)
			}

			keep := &state.DeletedVolume{KeptData: state.KeptData{ID: "first"}}
			removal := &api.VolumeOrder{Name: "db", Dir: "first", Remove: true, Keep: keep}
			if _, err := m.discard(t.Context(), removal); err != nil {
				t.Fatal(err)
			}
			if tc.recreated {
				if _, err := m.store.Make("db", "second", "", volumes.Owner{}); err != nil {
					t.Fatal(err)
				}
			}

			found, err := m.check(&api.VolumeOrder{Name: "db", Dir: "first", Check: true, Undelete: tc.undelete})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := os.Stat(file); (found.Path == path) != tc.want || (err == nil) != tc.want {
				t.Errorf("got path %q and %v for its file, want the directory back: %t", found.Path, err, tc.want)
			}
			if kept := m.trash.created.Has("first"); kept == tc.want {
				t.Errorf("the trash has the directory: %t", kept)
			}
		})
	}
}
