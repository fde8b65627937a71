package backupleader

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/state"
)

// startPruning leaves a repository with the data of a deleted snapshot, which has the current content of ledger. It
// returns the rest of the pruning, and the objects that it deletes.
func (c *testCluster) startPruning(repository string) (finish func(), doomed []string) {
	ctx := c.t.Context()
	l, err := c.open(c.snap())
	c.ok(err)

	c.ok(l.exclusively(ctx, repository, func(r *restic.Repository, ctx context.Context) error {
		saved, err := r.Backup(ctx, restic.Source{Dir: filepath.Join(c.volumes, c.snap().Volume("ledger").Dir)})
		c.ok(err)
		return r.Forget(ctx, saved.Snapshot)
	}))
	staged, err := l.stagePruning(ctx, repository)
	c.ok(err)

	added, doomed := staged.Changes()
	return func() {
		c.ok(l.write(ctx, added))
		c.ok(l.remove(ctx, doomed))
	}, doomed
}

func (c *testCluster) wantKeptByPruning(location string, objects []string) {
	c.t.Helper()
	c.expireNow(c.t.Context(), true)
	for _, name := range objects {
		if _, err := os.Stat(filepath.Join(location, name)); err != nil {
			c.t.Errorf("both clusters prune the repository: %v", err)
		}
	}
}

func TestBackupSurvivesPruningByReleasedOriginal(t *testing.T) {
	c, released := restoreReleased(t)
	old := released.Backup.Volumes[0]
	finish, doomed := c.startPruning(old.Repository)

	c.ok(c.Resume(t.Context()))
	c.ok(c.tryBackup())
	c.wantKeptByPruning(released.From.Location, doomed)

	finish()
	c.wantContent(old, []byte("first"))
	c.wantContent(c.newest().Volumes[0], []byte("second"))
	c.wantHealth()
}

func TestBackupSurvivesPruningThatHasLeftNoTraceYet(t *testing.T) {
	c, released := restoreReleased(t)
	knownToOriginal := referenced(c.snap())
	c.ok(c.Resume(t.Context()))
	c.ok(c.tryBackup())

	l, err := c.open(c.snap())
	c.ok(err)
	for repository, keep := range knownToOriginal {
		c.ok(l.prune(t.Context(), repository, keep))
	}

	newest, err := backup.Fetch(t.Context(), released.From, released.Code, time.Time{})
	c.ok(err)
	c.wantContent(newest.Backup.Volumes[0], []byte("second"))
	c.wantContent(released.Backup.Volumes[0], []byte("first"))
	c.ok(c.perform(t.Context(), opVerify, c.verifyAll))
	c.wantHealth()
}

func TestBackupSurvivesDeletionOfRepositoryByReleasedOriginal(t *testing.T) {
	c, _ := restoreReleased(t)
	c.ok(c.Resume(t.Context()))
	l, err := c.open(c.snap())
	c.ok(err)

	// No backup has the volume, as if the original's first upload had failed.
	repository := c.newest().Volumes[0].Repository
	for _, b := range c.snap().Backups() {
		row := *b
		row.Volumes = nil
		c.ok(c.changeBackups(t.Context(), l, nil, b.ID))
		c.ok(c.changeBackups(t.Context(), l, &row))
	}

	c.expireNow(t.Context(), true) // deletes the repository before the original does
	c.ok(c.tryBackup())
	c.ok(l.destroy(t.Context(), repository))
	c.wantContent(c.newest().Volumes[0], []byte("second"))
}

func TestOriginalStaysUnfencedWhenTheDateJumps(t *testing.T) {
	c, _ := restoreReleased(t)
	at := c.snap().LatestTime() + 1
	ahead := time.Duration(c.cfg.Clock().UnixNano() - at)
	c.apply(state.SetDates{Term: c.snap().LeadTerm(), Ahead: ahead, Time: at})
	c.ok(c.Resume(t.Context()))

	const jump = 2 * unfencedPeriod
	c.apply(state.SetDates{Term: c.snap().LeadTerm(), Ahead: ahead + jump, Time: at + 1, Stepped: true})
	if now := c.cfg.Clock().Add(jump); !followsUnfenced(c.snap(), now) || followsUnfenced(c.snap(), now.Add(jump)) {
		t.Error("only elapsed time must end the period")
	}
}

func TestUpgradedOriginalIsFenced(t *testing.T) {
	original, released := restoreReleased(t)
	original.edit(func(s *state.BackupSettings) { s.Paused = false })
	original.ok(original.tryBackup())
	newest, err := backup.Fetch(t.Context(), released.From, released.Code, time.Time{})
	original.ok(err)

	c := newTestCluster(t, "unused")
	c.restoreFrom(newest)
	c.ok(c.Resume(t.Context()))
	if followsUnfenced(c.snap(), c.cfg.Clock()) {
		t.Error("the successor waits for an original that reads the marker before each deletion")
	}
}

func TestTakingTheLocationBackAllowsForPruningByTheCopy(t *testing.T) {
	for name, displaced := range map[string]store.Marker{
		"released":         {Writer: "copy"},
		"follows released": {Writer: backup.SuccessorOfUnfenced("copy"), Fenced: true},
		"revoked":          {},
	} {
		t.Run(name, func(t *testing.T) {
			c, _ := restoreReleased(t)
			c.edit(func(s *state.BackupSettings) { s.Paused = false })
			c.ok(c.tryBackup())
			shared := c.newest().Volumes[0].Repository

			l, err := c.open(c.snap())
			c.ok(err)
			displaced.ClusterID = l.clusterID
			c.ok(store.WriteMarker(t.Context(), l.store, displaced))
			c.ok(c.Resume(t.Context()))
			c.ok(c.tryBackup())

			c.ok(l.destroy(t.Context(), shared))
			c.wantContent(c.newest().Volumes[0], []byte("second"))
		})
	}
}

func TestBackupByReleasedCopyIsForeign(t *testing.T) {
	c, _ := restoreReleased(t)
	c.edit(func(s *state.BackupSettings) { s.Paused = false })
	c.ok(c.tryBackup())

	l, err := c.open(c.snap())
	c.ok(err)
	copied := *c.newest()
	copied.Time += int64(time.Minute)
	copied.ID, copied.Writer = newID(nil, time.Unix(0, copied.Time)), ""
	_, err = l.writeManifest(t.Context(), c.snap(), &copied)
	c.ok(err)

	for _, b := range c.snap().Backups() {
		c.ok(c.changeBackups(t.Context(), l, nil, b.ID))
	}
	c.ok(c.syncBackups(t.Context(), l))

	var foreign []string
	for _, b := range c.snap().Backups() {
		if b.Foreign {
			foreign = append(foreign, b.ID)
		}
	}
	if len(foreign) != 1 || foreign[0] != copied.ID {
		t.Errorf("the backups %v are foreign, want only %s", foreign, copied.ID)
	}
}

func TestVolumeThatMissesTheFirstBackupGetsNewRepository(t *testing.T) {
	c, released := restoreReleased(t)
	c.ok(c.Resume(t.Context()))
	c.onSave = func(*api.NodeBackupRequest) error { return os.ErrDeadlineExceeded }
	c.ok(c.tryBackup())
	c.wantContent(c.newest().Volumes[0], []byte("first"))

	c.onSave = nil
	c.ok(c.tryBackup())
	c.ok(os.RemoveAll(filepath.Join(released.From.Location, released.Backup.Volumes[0].Repository)))
	c.wantContent(c.newest().Volumes[0], []byte("second"))
}

func TestBackupFailsIfItsDataIsDeletedMeanwhile(t *testing.T) {
	c := newBackedUpCluster(t)
	c.addVolume("ledger", []byte("first"))
	c.ok(c.tryBackup())
	c.ok(os.WriteFile(filepath.Join(c.volumes, "ledger", "file"), []byte("second"), 0o600))

	c.afterSave, _ = c.startPruning(c.newest().Volumes[0].Repository)
	c.fails(c.tryBackup(), "deleted during the backup")

	c.afterSave = nil
	c.ok(c.tryBackup())
	c.wantContent(c.newest().Volumes[0], []byte("second"))
}

// replaceByReleasedCopy writes a backup without a writer, and deletes the manifests of all others.
func (c *testCluster) replaceByReleasedCopy(marker string) (copied state.Backup) {
	ctx := c.t.Context()
	l, err := c.open(c.snap())
	c.ok(err)

	copied = *c.newest()
	copied.Time += int64(time.Minute)
	copied.ID, copied.Writer = newID(nil, time.Unix(0, copied.Time)), ""
	_, err = l.writeManifest(ctx, c.snap(), &copied)
	c.ok(err)

	for _, b := range c.snap().Backups() {
		c.ok(l.store.Remove(ctx, backup.RepositoryOf(b)+"/snapshots/"+b.Snapshot))
	}
	c.ok(store.WriteMarker(ctx, l.store, store.Marker{ClusterID: l.clusterID, Writer: marker}))
	return copied
}

func TestSoleBackupByReleasedCopyMustBeNamed(t *testing.T) {
	for name, marker := range map[string]string{"taken back": "copy", "marker lost": ""} {
		t.Run(name, func(t *testing.T) {
			c, released := restoreReleased(t)
			c.edit(func(s *state.BackupSettings) { s.Paused = false })
			c.ok(c.tryBackup())
			copied := c.replaceByReleasedCopy(marker)
			c.ok(c.Resume(t.Context()))

			_, err := backup.Fetch(t.Context(), released.From, released.Code, time.Time{})
			c.fails(err, "--at "+copied.ID)
			_, err = backup.Fetch(t.Context(), released.From, released.Code, time.Unix(0, copied.Time))
			c.ok(err)
		})
	}
}

func TestBackupByReleasedCopyIsForeignAfterAFailedImport(t *testing.T) {
	c, _ := restoreReleased(t)
	c.edit(func(s *state.BackupSettings) { s.Paused = false })
	c.ok(c.tryBackup())
	copied := c.replaceByReleasedCopy(c.snap().BackupSettings().Writer)
	c.edit(func(s *state.BackupSettings) { s.Since = copied.Time })
	l, err := c.open(c.snap())
	c.ok(err)

	c.cfg.Commit = func(ctx context.Context, cmd state.Command) error {
		if change, ok := cmd.(state.ChangeBackups); ok && change.Add != nil {
			return os.ErrDeadlineExceeded
		}
		return c.commit(ctx, cmd)
	}
	c.fails(c.syncBackups(t.Context(), l), copied.ID)

	c.cfg.Commit = c.commit
	c.ok(c.syncBackups(t.Context(), l))
	if all := c.snap().Backups(); len(all) != 1 || !all[0].Foreign {
		t.Errorf("got %+v, want only the copy's backup, as a foreign one", all)
	}
}
