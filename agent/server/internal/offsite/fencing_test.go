package offsite

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/backup/store"
	"github.com/drover-io/drover/state"
)

func TestDeletionIsNotSentAfterItsLease(t *testing.T) {
	c := newStubbedCluster(t)
	c.ok(store.Write(t.Context(), c.directory(), "object", []byte("needed")))

	synctest.Test(t, func(t *testing.T) {
		stalled := fenced{Store: c.directory(), check: func(context.Context) error {
			time.Sleep(deletionLease + time.Second)
			return nil
		}}
		if err := stalled.Remove(t.Context(), "object"); !errors.Is(err, store.ErrUnreachable) {
			t.Errorf("got the error %v, want a timeout", err)
		}
	})

	_, err := c.directory().Size(t.Context(), "object")
	c.ok(err)
}

func TestOperationWaitsForTheFormerWriter(t *testing.T) {
	for name, tc := range map[string]struct {
		suspects      []string
		elapsed, want time.Duration
	}{
		"new location":   {nil, 0, 0},
		"takeover":       {[]string{clusterRepository}, time.Second, TakeoverDelay - time.Second},
		"old takeover":   {[]string{clusterRepository}, time.Hour, 0},
		"clock set back": {[]string{clusterRepository}, -time.Hour, TakeoverDelay},
	} {
		c := newStubbedCluster(t)
		c.cfg.TakeoverDelay = TakeoverDelay
		c.edit(func(s *state.BackupSettings) {
			s.Since, s.Verification.Suspects = c.cfg.Clock().Add(-tc.elapsed).UnixNano(), tc.suspects
		})

		synctest.Test(t, func(t *testing.T) {
			start, waited := time.Now(), time.Duration(-1)
			err := c.perform(t.Context(), opBackup, func(context.Context, *location) error {
				waited = time.Since(start)
				return nil
			})
			if err != nil || waited != tc.want {
				t.Errorf("%s: waited %s with the error %v, want %s", name, waited, err, tc.want)
			}
		})
	}
}

func TestPendingTakeoverWaitsAfterItsMarker(t *testing.T) {
	c := newStubbedCluster(t)
	c.cfg.TakeoverDelay = TakeoverDelay
	c.ok(store.RevokeMarker(t.Context(), c.directory()))
	c.edit(func(s *state.BackupSettings) { s.Writer, s.MarkerPending = "own", true })
	l, err := c.open(c.snap())
	c.ok(err)

	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), deletionLease)
		defer cancel()
		if err := c.checkWriter(ctx, l); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got the error %v, want an interrupted wait", err)
		}
	})
	if pending := c.snap().BackupSettings().MarkerPending; !pending || c.marker().Writer != "own" {
		t.Errorf("got %+v and pending = %t, want a stored marker and another wait", c.marker(), pending)
	}
}

func TestFormerWriterAddsNoIndex(t *testing.T) {
	c := newBackedUpCluster(t)
	c.addVolume("ledger", []byte("first"))
	l, err := c.open(c.snap())
	c.ok(err)

	var repository string
	c.onSave = func(req *api.NodeBackupRequest) error {
		repository = req.Volumes[0].Access.Repository
		return l.writeMarker(t.Context(), "copy")
	}
	c.fails(c.tryBackup(), "has taken over")

	if indexes := c.objects(repository + "/index"); len(indexes) > 0 {
		t.Errorf("the repository has %d indexes, whose packs the new writer may have pruned", len(indexes))
	}
}
