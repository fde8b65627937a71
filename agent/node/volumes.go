package node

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
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/containerd"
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

var _ apiserver.Volumes = (*volumeManager)(nil)

// volumeManager carries out the leader's volume operations on this node. Operations run in the background, so they
// survive a change of leader.
type volumeManager struct {
	store *volumes.Store
	trash *volumeTrash
	peers *peers.Peers
	log   hclog.Logger
	// namedPath returns the path of the named volume that a container created, or "" if the node runs no containers.
	namedPath func(name string) string
	// allocDir returns the directory of an allocation on this node.
	allocDir func(id string) (string, error)
	// inUse lists the volumes that allocations on this node may be writing to.
	inUse func() []string
	// changed is called when the set of named volumes may have changed.
	changed func()
	// generation returns the cluster's restore generation, as of the last poll.
	generation func() uint64
	ctx        context.Context
	cancel     context.CancelFunc

	mu  sync.Mutex
	ops map[string]*volumeOp // by opKey
	wg  sync.WaitGroup
}

// opKey identifies the directory or the measurement that an order refers to. All named volumes of a node have the same
// Dir.
func opKey(o *api.VolumeOrder) string { return fmt.Sprintf("%s\x00%s\x00%d", o.Name, o.Dir, o.Measure) }

// volumeOp is a volume operation in progress.
type volumeOp struct {
	order  api.VolumeOrder
	done   chan struct{} // closed when result is final
	expiry *time.Timer   // cancels the operation after volumeOpExpiry

	mu     sync.Mutex
	result api.VolumeWork
}

func openVolumes(dir string, p *peers.Peers, log hclog.Logger, namedPath func(string) string) *volumeManager {
	v := &volumeManager{
		store: volumes.Open(dir), peers: p, log: log.Named("volumes"), namedPath: namedPath,
		ops: map[string]*volumeOp{}, changed: func() {}, generation: func() uint64 { return 0 },
	}
	v.trash = openTrash(v.store, namedPath, v.log)
	v.ctx, v.cancel = context.WithCancel(context.Background())
	return v
}

// run blocks until ctx is canceled, then cancels all operations and waits for them.
func (v *volumeManager) run(ctx context.Context) error {
	<-ctx.Done()
	v.cancel()
	v.wg.Wait()
	return ctx.Err()
}

// SendVolume writes a volume's directory to w as an archive. It first waits for running writers to stop, since the copy
// would miss their last writes. The servers may not know of such a writer if this node was declared lost.
func (v *volumeManager) SendVolume(ctx context.Context, dir string, w io.Writer) error {
	usesDir := func(name string) bool { return filepath.Base(v.store.Path(name)) == dir }
	for slices.ContainsFunc(v.inUse(), usesDir) {
		if err := pause.For(ctx, volumeOpWait); err != nil {
			return fmt.Errorf("wait for the volume's writer to stop: %w", err)
		}
	}

	if err := v.store.MarkSent(dir, v.generation()); err != nil { // a volume must be able to leave a failing disk
		v.log.Warn("cannot mark a volume's directory as sent", "dir", dir, "error", err)
	}

	err := v.store.Send(ctx, dir, w)
	if errors.Is(err, fs.ErrNotExist) {
		return api.NewError(api.CodeNotFound, "", "the volume's directory is not on this node: %s", err)
	}
	return err
}

// TendVolume starts a volume operation unless it is already running, waits briefly, and returns its progress.
func (v *volumeManager) TendVolume(ctx context.Context, order *api.VolumeOrder) (*api.VolumeWork, error) {
	if order.Check {
		return v.check(order)
	}

	op, err := v.startOp(order, panics.FromContext(ctx))
	if err != nil {
		return nil, err
	}
	timer := time.NewTimer(volumeOpWait)
	defer timer.Stop()
	select {
	case <-op.done:
		v.mu.Lock()
		delete(v.ops, opKey(order))
		v.mu.Unlock()
	case <-timer.C:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	op.mu.Lock()
	defer op.mu.Unlock()
	result := op.result
	return &result, nil
}

// useDir returns an error if a task must not start on a volume's directory, because the cluster was restored since a
// move read it. Without a restore, a task on this node proves that the move has failed or was canceled.
func (v *volumeManager) useDir(key string) error {
	dir := filepath.Base(v.store.Path(key))
	sentIn, sent := v.store.Sent(dir)
	if !sent {
		return nil
	}

	if sentIn != v.generation() {
		return errors.New("it may have been moved to another node before the cluster was restored; see `drover health`")
	}
	return v.store.UnmarkSent(dir)
}

// check carries out an order with Check.
func (v *volumeManager) check(order *api.VolumeOrder) (*api.VolumeWork, error) {
	if order.Name == "" {
		return &api.VolumeWork{Done: true, Paths: new(v.store.Paths())}, nil
	}

	if order.Undelete {
		if err := v.undeleteIfKept(order); err != nil {
			v.log.Warn("cannot bring back a deleted volume", "volume", order.Name, "error", err)
		}
	}

	// A mark of the order's generation may be from a move that is newer than the order.
	if sentIn, sent := v.store.Sent(order.Dir); sent && sentIn < order.Confirm {
		if err := v.store.UnmarkSent(order.Dir); err != nil {
			return nil, err
		}
	}
	return v.findDir(order), nil
}

// findDir returns the path of a volume's directory if the node has it.
func (v *volumeManager) findDir(order *api.VolumeOrder) *api.VolumeWork {
	path := v.store.Path(order.Name)
	matches := filepath.Base(path) == order.Dir
	if order.Dir == "" {
		matches = v.store.ArrivedAfter(order.Name, time.Unix(0, order.After))
	}
	if _, err := os.Stat(path); err != nil || !matches {
		return &api.VolumeWork{Done: true}
	}

	sentIn, sent := v.store.Sent(filepath.Base(path))
	return &api.VolumeWork{Done: true, Path: path, Sent: sent, SentIn: sentIn}
}

// startOp returns the running operation for order, or starts one. A conflicting operation on the same directory is
// canceled and finishes first.
func (v *volumeManager) startOp(order *api.VolumeOrder, recorder *panics.Recorder) (*volumeOp, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ctx.Err() != nil {
		return nil, api.NewError(api.CodeUnavailable, "", "the agent is stopping")
	}
	op := v.ops[opKey(order)]
	if op != nil && op.order.Remove == order.Remove {
		op.expiry.Reset(volumeOpExpiry)
		return op, nil
	}
	ctx, cancel := context.WithCancel(panics.NewContext(v.ctx, recorder))
	prev := op
	if prev != nil {
		prev.expiry.Reset(0)
	}
	op = &volumeOp{order: *order, done: make(chan struct{}), expiry: time.AfterFunc(volumeOpExpiry, cancel)}
	v.ops[opKey(order)] = op
	v.wg.Go(func() {
		defer cancel()
		defer op.expiry.Stop()
		defer close(op.done)
		if prev != nil {
			<-prev.done
		}

		if op.order.Measure != 0 {
			v.measure(ctx, op)
			return
		}
		v.runOp(ctx, op)
	})
	return op, nil
}

func (v *volumeManager) runOp(ctx context.Context, op *volumeOp) {
	var path string
	var kept *api.DeletedCopy
	var err error
	switch o := &op.order; {
	case o.Remove && o.Keep != nil:
		kept, err = v.discard(ctx, o)
	case o.Undelete:
		path, err = v.undelete(o)
	case o.Remove && o.Named:
		err = v.removeNamed(o.Name)
	case o.Remove:
		err = v.store.Remove(o.Name, o.Dir)
	case o.FromAddr != "":
		err = panics.FromContext(ctx).Do("peer", func() (err error) { // parses an archive from another node
			path, err = v.copy(ctx, op)
			return err
		})
	default:
		path, err = v.store.Make(o.Name, o.Dir, v.namedPath(o.Name), volumes.Owner{Mode: o.Mode, UID: o.UID,
			GID: o.GID})
	}
	op.mu.Lock()
	defer op.mu.Unlock()
	if err != nil {
		v.log.Warn("volume operation failed", "volume", op.order.Name, "remove", op.order.Remove,
			"from", op.order.FromAddr, "error", err)
		op.result = api.VolumeWork{Problem: err.Error(), Again: errors.Is(err, volumes.ErrSource)}
		return
	}
	v.log.Info("volume operation finished", "volume", op.order.Name, "path", path, "removed", op.order.Remove)
	op.result.Done, op.result.Path, op.result.Kept = true, path, kept
	v.changed()
	if path != "" {
		op.result.Capacity = volumes.Capacity(path)
	}
}

// measure carries out an order with Measure.
func (v *volumeManager) measure(ctx context.Context, op *volumeOp) {
	isEnough := func(u volumes.Usage) bool { return op.order.Bounded && !directorySize(u).Small() }
	usage, err := v.store.Measure(ctx, op.order.Dir, isEnough)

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
func (v *volumeManager) removeNamed(key string) error {
	if slices.Contains(v.inUse(), key) {
		return errors.New("an allocation may still be writing to it")
	}
	return volumes.RemoveDirectory(v.namedPath(key))
}

// namedVolumes lists the keys of the volumes that containers have created, for the node's registration.
func (c *Client) namedVolumes() []string {
	ctr, ok := c.drivers["containerd"].(*containerd.Driver)
	if !ok {
		return nil
	}
	keys, err := ctr.NamedVolumes()
	if err != nil {
		c.log.Warn("cannot list the volumes that containers have created", "error", err)
		if last := c.current(); last != nil {
			return last.NamedVolumes
		}
	}
	if len(keys) > state.MaxNamedVolumes {
		c.log.Warn("too many named volumes; some are not listed", "volumes", len(keys), "limit", state.MaxNamedVolumes)
		keys = keys[:state.MaxNamedVolumes]
	}
	return keys
}

// copy creates a volume from the data on another node.
func (v *volumeManager) copy(ctx context.Context, op *volumeOp) (string, error) {
	// A restored cluster may repeat a move whose source has been deleted. A failure would delete this copy too.
	if found := v.findDir(&op.order); found.Path != "" {
		return found.Path, nil
	}

	from, err := v.peers.To(op.order.FromAddr).ReadVolume(ctx, op.order.FromDir)
	if err != nil {
		return "", fmt.Errorf("%w: %w", volumes.ErrSource, err)
	}
	defer from.Close() // read-only
	return v.store.Receive(op.order.Name, op.order.Dir, from, func(copied, total int64) {
		op.mu.Lock()
		defer op.mu.Unlock()
		op.result.Copied, op.result.Total = copied, total
	})
}
