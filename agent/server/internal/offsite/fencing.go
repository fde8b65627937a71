package offsite

import (
	"context"
	"fmt"
	"io"
	"path"
	"time"

	"github.com/drover-io/drover/internal/backup/store"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

const (
	// deletionLease is how long a cluster may delete an object after it has asked for the marker.
	deletionLease = 15 * time.Second
	// TakeoverDelay outlasts the former writer's lease, and a request that it sent at the last moment.
	TakeoverDelay = deletionLease + 5*time.Second
)

// fencingDelay returns how long the deletions of a former writer may still arrive. A backup must not start before:
// restic would reuse data whose index is about to be deleted.
func (s *Service) fencingDelay(settings state.BackupSettings) time.Duration {
	if len(settings.Verification.Suspects) == 0 { // a takeover makes every repository suspect
		return 0
	}

	elapsed := s.cfg.Clock().Sub(time.Unix(0, settings.Since))
	return max(0, s.cfg.TakeoverDelay-max(0, elapsed))
}

// whileWriter returns a location that checks the marker before it deletes an object or adds an index. Repositories have
// no locks, and a cluster that has just taken over may use what looks unused here, or prune what looks new.
func (l *location) whileWriter() *location {
	return l.through(fenced{Store: l.store, check: l.checkMarker})
}

type fenced struct {
	store.Store
	check func(context.Context) error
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
	return s.Store.Remove(ctx, name)
}
