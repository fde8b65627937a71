package backupleader

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// deletionLease is how long a cluster may delete an object after it has asked for the marker.
	deletionLease = 15 * time.Second
	// FencingDelay outlasts a former writer's lease, and a request that it sent at the last moment.
	FencingDelay = deletionLease + 5*time.Second
)

// fence delays operations while deletions may still arrive at the location: after a takeover, a change of leader, or a
// deletion without a response. restic would reuse data whose index is about to be deleted.
type fence struct {
	delay time.Duration
	until atomic.Pointer[time.Time]
}

func (f *fence) restart() { f.until.Store(new(time.Now().Add(f.delay))) }

func (f *fence) wait(ctx context.Context) error {
	for until := f.until.Load(); until != nil && time.Until(*until) > 0; until = f.until.Load() {
		if err := pause.For(ctx, time.Until(*until)); err != nil {
			return err
		}
	}
	return nil
}

// whileWriter returns a location that checks the marker before it deletes an object or adds an index. Repositories have
// no locks, and a cluster that has just taken over may use what looks unused here, or prune what looks new.
func (l *location) whileWriter() *location {
	return l.through(fenced{Store: l.store, check: l.checkMarker, fence: l.fence})
}

type fenced struct {
	store.Store
	check func(context.Context) error
	fence *fence
}

// Put implements store.Store.
func (s fenced) Put(ctx context.Context, name string, r io.Reader, size int64, sum string) error {
	if path.Base(path.Dir(name)) == "index" {
		if err := s.check(ctx); err != nil {
			return err
		}
	}
	return s.Store.Put(ctx, name, r, size, sum)
}

// Remove implements store.Store.
func (s fenced) Remove(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, deletionLease,
		fmt.Errorf("%w: a deletion at %s took more than %s", store.ErrUnreachable, s.Store, deletionLease))
	defer cancel()

	if err := errs.First(s.check(ctx), context.Cause(ctx)); err != nil { // a directory ignores ctx
		return err
	}

	err := s.Store.Remove(ctx, name)
	if err != nil && (ctx.Err() != nil || errors.Is(err, store.ErrUnreachable)) {
		s.fence.restart()
	}
	return err
}
