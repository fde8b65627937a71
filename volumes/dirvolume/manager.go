package dirvolume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes"
)

const (
	// volumeOpWait is how long a request waits for an operation to finish before it returns the progress so far.
	volumeOpWait = time.Second
	// volumeOpExpiry is how long an operation continues without a leader asking about it. This gives a new leader time
	// to resume it.
	volumeOpExpiry = time.Minute
)

// Manager carries out the leader's volume operations on this node. Operations run in the background, so they
// survive a change of leader. Set its exported fields before it gets any request.
type Manager struct {
	// AllocDir returns the directory of an allocation on this node.
	AllocDir func(id string) (string, error)
	// InUse lists the volumes that allocations on this node may be writing to.
	InUse func() []string
	// Changed is called when the set of named volumes may have changed.
	Changed func()
	// Generation returns the cluster's restore generation, as of the last poll.
	Generation func() uint64

	store *volumes.Store
	trash *volumeTrash
	peers *peers.Peers
	log   hclog.Logger
	// namedPath returns the path of the named volume that a container created, or "" if the node runs no containers.
	namedPath func(name string) string
	ctx       context.Context
	cancel    context.CancelFunc

	mu  sync.Mutex
	ops map[string]*operation // by opKey
	wg  sync.WaitGroup
}

// opKey identifies the directory or the measurement that an order refers to. All named volumes of a node have the same
// Dir.
func opKey(o *api.VolumeOrder) string { return fmt.Sprintf("%s\x00%s\x00%d", o.Name, o.Dir, o.Measure) }

// operation is a volume operation in progress.
type operation struct {
	order  api.VolumeOrder
	done   chan struct{} // closed when result is final
	expiry *time.Timer   // cancels the operation after volumeOpExpiry

	mu     sync.Mutex
	result api.VolumeWork
}

// Open returns the manager of the volumes in dir. namedPath returns the path of the named volume that a container
// created, or "" if the node runs no containers.
func Open(dir string, p *peers.Peers, log hclog.Logger, namedPath func(string) string) *Manager {
	m := &Manager{
		store: volumes.Open(dir), peers: p, log: log, namedPath: namedPath,
		ops: map[string]*operation{}, Changed: func() {}, Generation: func() uint64 { return 0 },
	}
	m.trash = openTrash(m.store, namedPath, m.log)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Store returns the directories of the volumes.
func (m *Manager) Store() *volumes.Store { return m.store }

// Run blocks until ctx is canceled, then cancels all operations and waits for them.
func (m *Manager) Run(ctx context.Context) error {
	<-ctx.Done()
	m.cancel()
	m.wg.Wait()
	return ctx.Err()
}

// SendVolume writes a volume's directory to w as an archive. It first waits for running writers to stop, since the copy
// would miss their last writes. The servers may not know of such a writer if this node was declared lost.
func (m *Manager) SendVolume(ctx context.Context, dir string, w io.Writer) error {
	usesDir := func(name string) bool { return filepath.Base(m.store.Path(name)) == dir }
	for slices.ContainsFunc(m.InUse(), usesDir) {
		if err := pause.For(ctx, volumeOpWait); err != nil {
			return fmt.Errorf("wait for the volume's writer to stop: %w", err)
		}
	}

	if err := m.store.MarkSent(dir, m.Generation()); err != nil { // a volume must be able to leave a failing disk
		m.log.Warn("cannot mark a volume's directory as sent", "dir", dir, "error", err)
	}

	err := m.store.Send(ctx, dir, w)
	if errors.Is(err, fs.ErrNotExist) {
		return api.NewError(api.CodeNotFound, "", "the volume's directory is not on this node: %s", err)
	}
	return err
}

// TendVolume starts a volume operation unless it is already running, waits briefly, and returns its progress.
func (m *Manager) TendVolume(ctx context.Context, order *api.VolumeOrder) (*api.VolumeWork, error) {
	if order.Check {
		return m.check(order)
	}

	op, err := m.startOp(order, panics.FromContext(ctx))
	if err != nil {
		return nil, err
	}
	timer := time.NewTimer(volumeOpWait)
	defer timer.Stop()
	select {
	case <-op.done:
		m.mu.Lock()
		delete(m.ops, opKey(order))
		m.mu.Unlock()
	case <-timer.C:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	op.mu.Lock()
	defer op.mu.Unlock()
	result := op.result
	return &result, nil
}

// UseDir returns an error if a task must not start on a volume's directory, because the cluster was restored since a
// move read it. Without a restore, a task on this node proves that the move has failed or was canceled.
func (m *Manager) UseDir(key string) error {
	dir := filepath.Base(m.store.Path(key))
	sentIn, sent := m.store.Sent(dir)
	if !sent {
		return nil
	}

	if sentIn != m.Generation() {
		return errors.New("it may have been moved to another node before the cluster was restored; see `drover health`")
	}
	return m.store.UnmarkSent(dir)
}

// check carries out an order with Check.
func (m *Manager) check(order *api.VolumeOrder) (*api.VolumeWork, error) {
	if order.Name == "" {
		return &api.VolumeWork{Done: true, Paths: new(m.store.Paths())}, nil
	}

	if order.Undelete {
		if err := m.undeleteIfKept(order); err != nil {
			m.log.Warn("cannot bring back a deleted volume", "volume", order.Name, "error", err)
		}
	}

	// A mark of the order's generation may be from a move that is newer than the order.
	if sentIn, sent := m.store.Sent(order.Dir); sent && sentIn < order.Confirm {
		if err := m.store.UnmarkSent(order.Dir); err != nil {
			return nil, err
		}
	}
	return m.findDir(order), nil
}

// findDir returns the path of a volume's directory if the node has it.
func (m *Manager) findDir(order *api.VolumeOrder) *api.VolumeWork {
	path := m.store.Path(order.Name)
	matches := filepath.Base(path) == order.Dir
	if order.Dir == "" {
		matches = m.store.ArrivedAfter(order.Name, time.Unix(0, order.After))
	}
	if _, err := os.Stat(path); err != nil || !matches {
		return &api.VolumeWork{Done: true}
	}

	sentIn, sent := m.store.Sent(filepath.Base(path))
	return &api.VolumeWork{Done: true, Path: path, Sent: sent, SentIn: sentIn}
}

// startOp returns the running operation for order, or starts one. A conflicting operation on the same directory is
// canceled and finishes first.
func (m *Manager) startOp(order *api.VolumeOrder, recorder *panics.Recorder) (*operation, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return nil, api.NewError(api.CodeUnavailable, "", "the agent is stopping")
	}
	op := m.ops[opKey(order)]
	if op != nil && op.order.Remove == order.Remove {
		op.expiry.Reset(volumeOpExpiry)
		return op, nil
	}
	ctx, cancel := context.WithCancel(panics.NewContext(m.ctx, recorder))
	prev := op
	if prev != nil {
		prev.expiry.Reset(0)
	}
	op = &operation{order: *order, done: make(chan struct{}), expiry: time.AfterFunc(volumeOpExpiry, cancel)}
	m.ops[opKey(order)] = op
	m.wg.Go(func() {
		defer cancel()
		defer op.expiry.Stop()
		defer close(op.done)
		if prev != nil {
			<-prev.done
		}

		if op.order.Measure != 0 {
			m.measure(ctx, op)
			return
		}
		m.runOp(ctx, op)
	})
	return op, nil
}

func (m *Manager) runOp(ctx context.Context, op *operation) {
	var path string
	var kept *api.DeletedCopy
	var err error
	switch o := &op.order; {
	case o.Remove && o.Keep != nil:
		kept, err = m.discard(ctx, o)
	case o.Undelete:
		path, err = m.undelete(o)
	case o.Remove && o.Named:
		err = m.removeNamed(o.Name)
	case o.Remove:
		err = m.store.Remove(o.Name, o.Dir)
	case o.FromAddr != "":
		err = panics.FromContext(ctx).Do("peer", func() (err error) { // parses an archive from another node
			path, err = m.copy(ctx, op)
			return err
		})
	default:
		path, err = m.store.Make(o.Name, o.Dir, m.namedPath(o.Name), volumes.Owner{Mode: o.Mode, UID: o.UID,
			GID: o.GID})
	}
	op.mu.Lock()
	defer op.mu.Unlock()
	if err != nil {
		m.log.Warn("volume operation failed", "volume", op.order.Name, "remove", op.order.Remove,
			"from", op.order.FromAddr, "error", err)
		op.result = api.VolumeWork{Problem: err.Error(), Again: errors.Is(err, volumes.ErrSource)}
		return
	}
	m.log.Info("volume operation finished", "volume", op.order.Name, "path", path, "removed", op.order.Remove)
	op.result.Done, op.result.Path, op.result.Kept = true, path, kept
	m.Changed()
	if path != "" {
		op.result.Capacity = volumes.Capacity(path)
	}
}

// measure carries out an order with Measure.
func (m *Manager) measure(ctx context.Context, op *operation) {
	isEnough := func(u volumes.Usage) bool { return op.order.Bounded && !directorySize(u).Small() }
	usage, err := m.store.Measure(ctx, op.order.Dir, isEnough)

	op.mu.Lock()
	defer op.mu.Unlock()
	if err != nil {
		op.result = api.VolumeWork{Problem: err.Error()}
		return
	}
	op.result = api.VolumeWork{Done: true, Size: new(directorySize(usage))}
}

func directorySize(u volumes.Usage) state.DirectorySize {
	toMB := func(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }
	return state.DirectorySize{DataMB: toMB(u.Data), LengthMB: toMB(u.Length), Files: u.Files, Dirs: u.Dirs}
}

// removeNamed removes a volume that containers have created.
func (m *Manager) removeNamed(key string) error {
	if slices.Contains(m.InUse(), key) {
		return errors.New("an allocation may still be writing to it")
	}
	return volumes.RemoveDirectory(m.namedPath(key))
}

// copy creates a volume from the data on another node.
func (m *Manager) copy(ctx context.Context, op *operation) (string, error) {
	// A restored cluster may repeat a move whose source has been deleted. A failure would delete this copy too.
	if found := m.findDir(&op.order); found.Path != "" {
		return found.Path, nil
	}

	from, err := m.peers.To(op.order.FromAddr).ReadVolume(ctx, op.order.FromDir)
	if err != nil {
		return "", fmt.Errorf("%w: %w", volumes.ErrSource, err)
	}
	defer from.Close() // read-only
	return m.store.Receive(op.order.Name, op.order.Dir, from, func(copied, total int64) {
		op.mu.Lock()
		defer op.mu.Unlock()
		op.result.Copied, op.result.Total = copied, total
	})
}

// CopyForConversion copies the directory of a volume that is becoming a pool volume, once nothing writes to it.
func (m *Manager) CopyForConversion(ctx context.Context, key, dir, to string) error {
	for slices.Contains(m.InUse(), key) {
		if err := pause.For(ctx, volumeOpWait); err != nil {
			return fmt.Errorf("wait for the volume's writer to stop: %w", err)
		}
	}
	from := m.store.Path(key)
	if filepath.Base(from) != dir {
		return fmt.Errorf("the volume's directory %s is not on this node", dir)
	}
	return volumes.CopyVerified(ctx, from, to)
}
