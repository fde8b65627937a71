package backupleader

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// restoreReleased returns a passive cluster.
//
// testdata/bd5e0782.tar.gz has the location and the recovery code of a cluster of that release. It took two backups of
// the directory volume ledger, whose file contained "first".
func restoreReleased(t *testing.T) (*testCluster, *backup.Fetched) {
	tier.Slow(t, "runs restic")
	need.Program(t, "restic")
	t.Parallel()

	c, ctx, dir := newTestCluster(t, "unused"), t.Context(), t.TempDir()
	c.ok(exec.CommandContext(ctx, "tar", "-C", dir, "-xzf", "testdata/bd5e0782.tar.gz").Run())
	code, err := os.ReadFile(filepath.Join(dir, "code"))
	c.ok(err)
	from := store.Config{Location: filepath.Join(dir, "location")}
	released, err := backup.Fetch(ctx, from, string(code), time.Time{})
	c.ok(err)

	c.restoreFrom(released)
	c.apply(state.RaiseLevel{Term: 1, Level: state.MaxLevel})
	upgraded := *c.snap().Node(c.nodeID)
	upgraded.Level = state.MaxLevel
	c.apply(state.RegisterNode{Node: &upgraded})
	return c, released
}

func TestReleasedLocationIsRestoredAndContinued(t *testing.T) {
	c, released := restoreReleased(t)
	ctx := t.Context()
	c.edit(func(s *state.BackupSettings) { s.Paused = false }) // the original cluster, after its upgrade
	c.pass(time.Hour)
	c.ok(c.tryBackup())
	c.expireNow(ctx, true)
	c.ok(c.perform(ctx, opVerify, c.verifyAll))
	c.wantHealth()

	continued, err := backup.Fetch(ctx, released.From, released.Code, time.Time{})
	c.ok(err)
	old, next := released.Backup.Volumes[0], continued.Backup.Volumes[0]
	c.wantContent(old, []byte("first"))
	c.wantContent(next, []byte("second"))
	if next.Repository != old.Repository || continued.Backup.Repository != "" {
		t.Errorf("the new backup is in other repositories: %+v", continued.Backup)
	}
}

// restoreFrom gives the cluster the state of a backup, and a volume ledger with new content.
func (c *testCluster) restoreFrom(f *backup.Fetched) {
	settings := f.State.BackupSettings()
	settings.Location, settings.Paused = f.From.Location, true
	restored, err := f.State.WithBackups(settings, append(f.Earlier, f.Backup), f.Code)
	c.ok(err)

	var saved bytes.Buffer
	c.ok(errors.Join(restored.Save(&saved), c.cfg.Store.Restore(&saved)))
	c.apply(state.Lead{NodeID: "leader"})
	c.elapsed.Store(f.Backup.Finished - noon.UnixNano())

	v := c.snap().Volume("ledger")
	c.nodeID = v.NodeID
	c.ok(os.MkdirAll(filepath.Join(c.volumes, v.Dir), 0o700))
	c.ok(os.WriteFile(filepath.Join(c.volumes, v.Dir, "file"), []byte("second"), 0o600))
}
