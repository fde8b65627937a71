package voldata

import (
	"errors"
	"os"
	"sync/atomic"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/volumes/pool"
)

// backUpConsistently saves named volumes, of which "absent" is optional. It calls during before restic starts.
func (n *backupNode) backUpConsistently(during func(), keys ...string) []api.SavedVolume {
	n.t.Helper()
	req := &api.NodeBackupRequest{Consistent: true}
	for _, key := range keys {
		req.Volumes = append(req.Volumes, api.NodeBackupVolume{Volume: namedVolume(key), Optional: key == "absent",
			Access: api.BackupAccess{Password: "secret"}})
	}

	var called atomic.Bool
	saved, err := n.Backup(n.t.Context(), req, func(api.NodeBackupProgress) {
		if !called.Swap(true) {
			during()
		}
	})
	must(n.t, err)
	return saved
}

func TestChangedDirectoryIsInconsistent(t *testing.T) {
	n := newBackupNode(t).withRepository()
	n.sh("mkdir -p named/a named/b; echo old >named/a/f; echo old >named/b/f")

	write := func() { must(t, os.WriteFile(n.dir+"/named/a/f", []byte("new"), 0o600)) }
	saved := n.backUpConsistently(write, "a", "absent", "b")
	if a := saved[0]; a.Inconsistent == "" || !a.Live || a.Snapshot == "" {
		t.Errorf("the changed directory: %+v", a)
	}
	if b := saved[2]; b.Inconsistent != "" || b.Live || b.Snapshot == "" || !saved[1].Absent {
		t.Errorf("the others: %+v", saved[1:])
	}
}

// changingWriter adds a file to a directory when it is written to.
type changingWriter string

func (dir changingWriter) Write(p []byte) (int, error) {
	return len(p), os.WriteFile(string(dir)+"/late", nil, 0o600)
}

func TestExportFailsIfTheDirectoryChanges(t *testing.T) {
	m := newManager(t)
	err := m.exportDirectory(t.Context(), directoryVolume(), changingWriter(m.Store.Path("d")))
	if !errors.Is(err, pool.ErrBusy) {
		t.Errorf("got %v, want %v", err, pool.ErrBusy)
	}
}
