package backupnode

import (
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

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

func TestChangedDirectoryIsInconsistentWithoutAPause(t *testing.T) {
	n := newBackupNode(t).withRepository()
	n.sh("mkdir -p named/a named/b; echo old >named/a/f; echo old >named/b/f")
	n.cfg.Pause = func([]string, time.Duration, func() error) error { return errors.New("no cgroup") }

	write := func() { must(t, os.WriteFile(n.dir+"/named/a/f", []byte("new"), 0o600)) }
	saved := n.backUpConsistently(write, "a", "absent", "b")
	if a := saved[0]; a.Inconsistent != "no cgroup" || !a.Live || a.Snapshot == "" {
		t.Errorf("the changed directory: %+v", a)
	}
	if b := saved[2]; b.Inconsistent != "" || b.Live || b.Snapshot == "" || !saved[1].Absent {
		t.Errorf("the others: %+v", saved[1:])
	}
}

func TestChangedUnitIsSavedAsOfThePause(t *testing.T) {
	n := newBackupNode(t).withRepository()
	n.sh("mkdir -p named/a named/b; echo old >named/a/f; echo old >named/b/f; chown 70 named/b")
	n.cfg.Pause = func(keys []string, _ time.Duration, do func() error) error {
		slices.Sort(keys)
		n.sh("echo paused " + strings.Join(keys, " ") + " | tee named/a/f named/b/f")
		defer n.sh("echo resumed | tee named/a/f named/b/f")
		return do()
	}

	write := func() { must(t, os.WriteFile(n.dir+"/named/a/f", []byte("new"), 0o600)) }
	for _, saved := range n.backUpConsistently(write, "a", "b") {
		if saved.Live || saved.Inconsistent != "" {
			t.Errorf("got %+v, want a consistent volume", saved)
		}
		_, err := n.restore(namedVolume("copy-"+saved.Key), saved, false)
		must(t, err)
	}
	n.want("cat named/copy-*/f; stat -c %u named/copy-b; ls", "paused a b paused a b 70 bucket named")

	n.cfg.Pause = nil // unchanged directories need none
	if saved := n.backUpConsistently(func() {}, "a"); saved[0].Live {
		t.Errorf("got %+v, want a consistent volume", saved[0])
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
