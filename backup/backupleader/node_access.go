package backupleader

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/internal/indexguard"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
)

// nodeIdle is how long a node may neither read nor upload anything. A hung disk under a live agent would otherwise
// hold up the backups of the whole cluster.
const nodeIdle = 20 * time.Minute

var errNodeIdle = fmt.Errorf("no progress for %s; check its disks", nodeIdle)

// through returns a copy of the location that uses a wrapper of its store.
func (l location) through(s store.Store) *location {
	l.store = s
	return &l
}

// guarded returns the store through which a node uses a repository.
func (l *location) guarded(ctx context.Context, repository string) store.Store {
	key := func() (restic.MasterKey, error) { return l.masterKey(ctx, repository) }
	return indexguard.New(strictPacks{l.store}, repository, key)
}

// masterKey returns the key of a repository. Only the first call of an operation starts restic.
func (l *location) masterKey(ctx context.Context, repository string) (key restic.MasterKey, err error) {
	if known, ok := l.keys.Load(repository); ok {
		return known.(restic.MasterKey), nil
	}

	err = l.with(ctx, repository, rest.Read, func(ctx context.Context, r *restic.Repository) (err error) {
		key, err = r.MasterKey(ctx)
		return err
	})
	if err == nil {
		l.keys.Store(repository, key)
	}
	return key, err
}

// idleWatch is a store that notices when a node's backup makes no progress.
type idleWatch struct {
	store.Store
	timer *time.Timer
	last  api.NodeBackupProgress
}

// watchIdle returns a watch, and a context that it ends with errNodeIdle.
func watchIdle(ctx context.Context, s store.Store) (_ *idleWatch, _ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	w := &idleWatch{Store: s, timer: time.AfterFunc(nodeIdle, func() { cancel(errNodeIdle) })}
	return w, ctx, func() {
		w.timer.Stop()
		cancel(nil)
	}
}

func (w *idleWatch) observe(now api.NodeBackupProgress) {
	if now != w.last {
		w.last = now
		w.timer.Reset(nodeIdle)
	}
}

// Put counts the bytes of packs as progress.
func (w *idleWatch) Put(ctx context.Context, name string, r io.Reader, size int64, sum string) error {
	if path.Base(path.Dir(path.Dir(name))) == "data" {
		r = io.TeeReader(r, writerFunc(func(p []byte) (int, error) {
			w.timer.Reset(nodeIdle)
			return len(p), nil
		}))
	}
	return w.Store.Put(ctx, name, r, size, sum)
}

// nodeError describes a failed request to a node. The client's advice on choosing an agent is meant for the CLI.
func nodeError(name string, err error) error {
	if e, ok := errors.AsType[*api.Error](err); ok && (e.Code == api.CodeUnreachable || e.Code == api.CodeTimeout) {
		err = api.NewError(e.Code, "check its agent and the network from the leader", "%s", e.Message)
	}
	return fmt.Errorf("node %s: %w", name, err)
}
