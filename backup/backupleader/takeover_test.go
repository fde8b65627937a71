package backupleader

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/testing/s3test"
	"github.com/drover-io/drover/state"
)

func TestResumeAtAFullLocationStopsTheOriginal(t *testing.T) {
	c, ctx := newStubbedCluster(t), t.Context()
	c.s3 = s3test.Start(t)
	c.ok(c.configure(2))
	original, err := c.open(c.snap())
	c.ok(err)
	c.ok(store.Write(ctx, original.store, "cluster/config", []byte("config")))
	pauseBackups(c)

	c.s3.Fail(s3test.ReadOnly)
	c.fails(c.Resume(ctx), "read-only")
	c.s3.Fail(s3test.Full)
	c.ok(original.checkMarker(ctx))

	c.ok(c.Resume(ctx))
	c.wantHealth("was full")
	c.fails(original.checkMarker(ctx), "taken it over")
	c.ok(c.configure(1))
	c.fails(c.tryBackup(), "is full")
	c.wantHealth("cannot take a backup", "was full")

	c.ok(c.Disable(ctx))
	c.ok(c.configure(1))
}

func TestPendingMarker(t *testing.T) {
	emptied := func(c *stubbedCluster) {
		unmarked(c)
		c.ok(os.RemoveAll(filepath.Join(c.dir, clusterRepository)))
	}
	for name, tc := range map[string]struct {
		change  func(*stubbedCluster)
		writer  string
		pending bool
	}{
		"fits":        {func(*stubbedCluster) {}, "own", false},
		"taken back":  {takenOver, "copy", false},
		"restored":    {pauseBackups, "", true},
		"not mounted": {emptied, "", true},
	} {
		c := newStubbedCluster(t)
		c.ok(store.RevokeMarker(t.Context(), c.directory()))
		c.edit(func(s *state.BackupSettings) { s.Writer, s.MarkerPending = "own", true })
		tc.change(c)
		l, err := c.open(c.snap())
		c.ok(err)

		err = c.checkWriter(t.Context(), l)
		if pending := c.snap().BackupSettings().MarkerPending; c.marker().Writer != tc.writer || pending != tc.pending {
			t.Errorf("%s: got %+v, pending = %t and the error %v", name, c.marker(), pending, err)
		}
	}
}

func TestRestoredClusterRecoversAFullAndDamagedBucket(t *testing.T) {
	original, ctx := newBackedUpCluster(t), t.Context()
	original.addVolume("ledger", randomBytes(1<<20))
	original.ok(original.tryBackup())
	expired := original.objects(volumesDir)

	original.elapsed.Add(int64(manualGrace))
	original.ok(os.WriteFile(filepath.Join(original.volumes, "ledger", "file"), []byte("second"), 0o600))
	original.ok(original.tryBackup())

	// Only reading all data finds this damage. The smallest new pack has the file, and the other its tree.
	var pack string
	packs := original.objects(original.newest().Volumes[0].Repository + "/data")
	for name, data := range packs {
		if expired[name] == nil && (pack == "" || len(data) < len(packs[pack])) {
			pack = name
		}
	}
	packs[pack][20] ^= 1
	original.ok(store.Write(ctx, original.s3.Store(t), pack, packs[pack]))

	c := newTestCluster(t, "prod")
	c.s3 = original.s3
	fetched, err := backup.Fetch(ctx, c.s3.Config, original.snap().RecoveryCode(), time.Time{})
	c.ok(err)
	c.restoreFrom(fetched)

	// The bucket fills up, and the cluster is resumed, during a backup of the original.
	original.onSave = func(*api.NodeBackupRequest) error {
		c.s3.SetQuota(1 << 19)
		if err := c.Resume(ctx); err != nil {
			t.Error(err)
		}
		return os.ErrClosed
	}
	original.fails(original.tryBackup(), "taken it over")

	c.elapsed.Add(int64(time.Minute))
	c.ok(c.configure(1))
	c.ok(c.tryBackup())
	c.wantContent(c.newest().Volumes[0], []byte("second"))
	original.fails(original.tryBackup(), "has taken over")
}

func TestPruningStopsAtATakeover(t *testing.T) {
	c, ctx := newBackedUpCluster(t), t.Context()
	c.addVolume("ledger", []byte("first"))
	c.ok(c.tryBackup())
	l, err := c.open(c.snap())
	c.ok(err)

	// The new writer has uploaded packs since the pruning began, one of them to a new repository.
	c.ok(l.writeMarker(ctx, "copy"))
	for _, repository := range []string{c.newest().Volumes[0].Repository, "cluster-2"} {
		pack := repository + "/data/aa/" + strings.Repeat("a", 64)
		c.ok(store.Write(ctx, l.store, pack, []byte("new")))

		c.fails(c.pruneOrDestroy(ctx, l, repository), "has taken over")
		_, err := l.store.Size(ctx, pack)
		c.ok(err)
	}
}
