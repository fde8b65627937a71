package backupleader

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

func TestDeletionIsNotSentAfterItsLease(t *testing.T) {
	c := newStubbedCluster(t)
	c.ok(store.Write(t.Context(), c.directory(), "object", []byte("needed")))

	simtime.Test(t, func(t *testing.T) {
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

// unansweredRemovals is a store whose deletions get no response.
type unansweredRemovals struct{ store.Store }

func (unansweredRemovals) Remove(ctx context.Context, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestOperationWaitsForEarlierDeletions(t *testing.T) {
	for name, tc := range map[string]struct {
		before func(*stubbedCluster, *location)
		want   time.Duration
	}{
		"deletion": {func(c *stubbedCluster, l *location) {
			c.ok(l.whileWriter().store.Remove(c.t.Context(), "object"))
		}, 0},
		"unanswered deletion": {func(c *stubbedCluster, l *location) {
			c.fails(l.through(unansweredRemovals{l.store}).whileWriter().store.Remove(c.t.Context(), "x"), "deadline")
		}, FencingDelay},
		"takeover": {func(c *stubbedCluster, l *location) {
			c.ok(l.takeOver(c.t.Context(), &l.settings))
			time.Sleep(time.Second)
		}, FencingDelay - time.Second},
		"new leader": {func(c *stubbedCluster, _ *location) {
			c.cfg.FencingDelay = FencingDelay
			c.Service = New(c.cfg)
		}, FencingDelay},
	} {
		c := newStubbedCluster(t)
		c.fence.delay = FencingDelay
		l, err := c.open(c.snap())
		c.ok(err)

		simtime.Test(t, func(t *testing.T) {
			c.t = t
			tc.before(c, l)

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
	c.fence.delay = FencingDelay
	c.ok(store.RevokeMarker(t.Context(), c.directory()))
	c.edit(func(s *state.BackupSettings) { s.Writer, s.MarkerPending = "own", true })
	l, err := c.open(c.snap())
	c.ok(err)

	simtime.Test(t, func(t *testing.T) {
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
