package consensus

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	// closeTimeout limits Close if a stalled disk prevents Raft from shutting down.
	closeTimeout = 10 * time.Second
	// cachedLogs is the number of recent entries that are cached in memory for replication and for applying.
	cachedLogs = 256
	// drainTimeout is how long Close waits for pending Raft futures before it shuts Raft down.
	drainTimeout = time.Second
)

// Consensus is a Raft server.
type Consensus struct {
	cfg          Config
	log          hclog.Logger
	current      atomic.Pointer[raft.Raft] // replaced only by Recover
	fsm          *fsmAdapter
	store        logStore
	disk         *watchedStore // store without its suspendingStore
	logs         raft.LogStore // store behind a cache of recent entries
	snaps        *snapshotStore
	trans        *transport
	opened       time.Time
	bootstrapped chan struct{} // signaled after Bootstrap

	closing context.Context // canceled when Close starts
	cancel  context.CancelCauseFunc
	wg      sync.WaitGroup // background goroutines

	mu          sync.Mutex
	closed      bool
	ops         sync.WaitGroup // goroutines that wait for a Raft future
	leaderWork  sync.WaitGroup // active calls of WhileLeader
	subscribers map[chan struct{}]struct{}

	stallOnce sync.Once

	snapshotErr atomic.Pointer[error] // see SnapshotError
}

// Open opens the log and the snapshots in cfg.Dir, restores the latest snapshot into cfg.FSM and starts Raft. A server
// without state waits for Bootstrap or for another server to add it. Open takes ownership of cfg.Transport: it is
// closed by Close, or by Open if it fails.
func Open(cfg Config) (*Consensus, error) {
	c, err := open(cfg)
	if err != nil && cfg.Transport != nil {
		err = errors.Join(err, cfg.Transport.Close())
	}
	return c, err
}

func open(cfg Config) (*Consensus, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create raft directory: %w", err)
	}
	log := cfg.Logger.Named("raft")
	cfg.Logger = log
	c := &Consensus{cfg: cfg, log: log, fsm: &fsmAdapter{fsm: cfg.FSM, snapshotAfter: cfg.SnapshotAfter},
		opened:      time.Now(),
		subscribers: map[chan struct{}]struct{}{}}
	c.bootstrapped = make(chan struct{}, 1)
	c.closing, c.cancel = context.WithCancelCause(context.Background())

	store, err := openStore(cfg, c.onStall)
	if err != nil {
		return nil, err
	}
	c.store, c.disk = store, store
	if cfg.OnStall == nil {
		suspending := &suspendingStore{watchedStore: store, c: c, voting: make(chan struct{}, 1)}
		c.store, store.onStall = suspending, suspending.suspend
	}
	if err := c.start(); err != nil {
		c.cancel(ErrClosed)
		return nil, errors.Join(err, store.Close())
	}
	return c, nil
}

func (c *Consensus) start() error {
	logs, err := raft.NewLogCache(cachedLogs, c.store)
	if err != nil {
		return fmt.Errorf("open raft log: %w", err)
	}
	c.logs = logs
	if err := removeIncompleteSnapshots(c.cfg.Dir); err != nil {
		c.log.Warn("cannot remove an incomplete snapshot", "error", err)
	}
	var files *raft.FileSnapshotStore
	for retry := true; retry; retry = err != nil && c.disk.reserve.release() { // it creates a file and hides ENOSPC
		files, err = raft.NewFileSnapshotStoreWithLogger(c.cfg.Dir, c.cfg.SnapshotsKept, c.log)
	}
	if err != nil {
		return fmt.Errorf("open raft snapshots in %s: %w", c.cfg.Dir, err)
	}
	c.snaps = &snapshotStore{files}
	c.trans = newTransport(c.cfg)
	if err := c.startRaft(); err != nil {
		return errors.Join(err, c.trans.closeAll())
	}
	c.startFastElection()
	c.wg.Go(c.runSnapshots)
	return nil
}

// startRaft starts Raft on the open log store, snapshot store and transport.
func (c *Consensus) startRaft() error {
	r, err := raft.NewRaft(c.cfg.raftConfig(), c.fsm, c.logs, c.store, c.snaps, c.trans)
	if err != nil {
		return fmt.Errorf("start raft in %s: %w", c.cfg.Dir, err)
	}
	c.current.Store(r)
	c.trans.raft.Store(r)
	c.watchLeadership()
	return nil
}

// raft returns the current Raft instance. Recover replaces it, so callers must not retain it.
func (c *Consensus) raft() *raft.Raft { return c.current.Load() }

// Close shuts Raft down, waits for all goroutines and closes the transport and the log. It does not transfer leadership
// first; see Transfer.
func (c *Consensus) Close() error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil
	}
	c.closed = true
	c.mu.Unlock()
	c.cancel(ErrClosed)

	done := make(chan error, 1)
	var wg sync.WaitGroup
	wg.Go(func() { done <- c.shutdown() })
	select {
	case err := <-done:
		wg.Wait()
		return errors.Join(err, c.store.Close())
	case <-time.After(closeTimeout):
		return fmt.Errorf("close consensus: still running after %s; the log in %s stays open: %w", closeTimeout,
			c.cfg.Dir,
			ErrStalled)
	}
}

// shutdown stops everything except the store.
func (c *Consensus) shutdown() error {
	c.leaderWork.Wait()
	c.wg.Wait()
	// A proposal that is still queued when Raft shuts down never completes, so give Raft time to dequeue it. Raft fails
	// all other pending futures itself.
	drained := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		c.ops.Wait()
		close(drained)
	})
	select {
	case <-drained:
	case <-time.After(drainTimeout):
	}
	future := c.raft().Shutdown()
	err := c.trans.streams.closeAll() // RPCs to unresponsive servers would delay the shutdown
	err = errors.Join(err, future.Error(), c.trans.closeAll())
	wg.Wait()
	return err
}

// onStall handles a stalled or failed log write by disconnecting this server from its peers immediately.
func (c *Consensus) onStall(err error) {
	c.stallOnce.Do(func() {
		c.log.Error("stopping: cannot write the raft log", "error", err)
		if c.trans != nil {
			_ = c.trans.streams.closeAll() // the process is about to exit
		}
		c.cfg.OnStall(err)
	})
}

// spawn runs f in a goroutine of group. It returns ErrClosed if Close has been called.
func (c *Consensus) spawn(group *sync.WaitGroup, f func()) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return ErrClosed
	}
	group.Go(f)
	return nil
}

// await runs f, which blocks on a Raft future, and waits until it returns or ctx is canceled.
func (c *Consensus) await(ctx context.Context, f func() error) error {
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	done := make(chan error, 1)
	if err := c.spawn(&c.ops, func() { done <- f() }); err != nil {
		return err
	}
	select {
	case err := <-done:
		return translateError(ctx, err)
	case <-ctx.Done():
		return translateError(ctx, ctx.Err())
	}
}

// withTimeout limits ctx to ProposeTimeout.
func (c *Consensus) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, c.cfg.ProposeTimeout)
}

// HasState reports whether this server has a log or a snapshot, which means that it already belongs to a cluster.
func (c *Consensus) HasState() (bool, error) {
	has, err := raft.HasExistingState(c.store, c.store, c.snaps)
	if err != nil {
		return false, fmt.Errorf("check for raft state in %s: %w", c.cfg.Dir, err)
	}
	return has, nil
}

// Term returns the latest term that this server has seen.
func (c *Consensus) Term() uint64 { return c.raft().CurrentTerm() }

// CommitIndex returns the highest index that this server knows to be committed.
func (c *Consensus) CommitIndex() uint64 { return c.raft().CommitIndex() }

// LastIndex returns the index of the last entry in this server's log.
func (c *Consensus) LastIndex() uint64 { return c.raft().LastIndex() }

// LastContact returns the time since the last contact with the leader. It is 0 on the leader, and the time since Open
// if there has been no contact.
func (c *Consensus) LastContact() time.Duration {
	if c.IsLeader() {
		return 0
	}
	last := c.raft().LastContact()
	if last.IsZero() {
		last = c.opened
	}
	return max(0, time.Since(last))
}

// Stats returns the statistics of Raft and of this package, for operators and metrics.
func (c *Consensus) Stats() map[string]string {
	s := c.raft().Stats()
	s["applied_index"] = strconv.FormatUint(c.AppliedIndex(), 10)
	s["last_contact_seconds"] = strconv.FormatFloat(math.Round(c.LastContact().Seconds()*1000)/1000, 'f', -1, 64)
	if err := c.StoreError(); err != nil {
		s["store_error"] = err.Error()
	}
	return s
}

// StoreError returns why the log cannot be written, such as a full or hanging disk, or nil if the last write succeeded.
func (c *Consensus) StoreError() error {
	if err := c.trans.streams.suspension(); err != nil {
		return err
	}
	return c.disk.lastError()
}
