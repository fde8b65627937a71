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

	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/api"
	apiserver "github.com/drover-io/drover/api/server"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes"
)

const (
	// tendMoment is how long the leader waits for an answer that may be "not yet".
	tendMoment = time.Second
	// tendPatience is how long work goes on that no leader asks about any more: the next one takes it over.
	tendPatience = time.Minute
)

var _ apiserver.Volumes = (*nodeVolumes)(nil)

// nodeVolumes does what the leader orders about the volumes on this node, in the background: it outlives the leader.
type nodeVolumes struct {
	store *volumes.Store
	peers *peers.Peers
	log   hclog.Logger
	// adopted is where a container has made a volume of that name; "" where none can
	adopted func(name string) string
	// allocDir is the directory of an allocation on this node
	allocDir func(id string) (string, error)
	// written lists the volumes that allocations on this node may be writing to
	written func() []string
	// changed is called when the volumes that containers have created may have changed
	changed func()
	life    context.Context
	end     context.CancelFunc

	mu    sync.Mutex
	works map[string]*volumeWork // by workKey
	wg    sync.WaitGroup
}

// workKey identifies the directory of an order. All named volumes of a node have the same Dir.
func workKey(o *api.VolumeOrder) string { return o.Name + "\x00" + o.Dir }

// volumeWork is one order being carried out.
type volumeWork struct {
	order api.VolumeOrder
	over  chan struct{} // closed when result is final
	late  *time.Timer   // ends it when nobody asks

	mu     sync.Mutex
	result api.VolumeWork
}

func openVolumes(dir string, p *peers.Peers, log hclog.Logger, adopted func(string) string) *nodeVolumes {
	v := &nodeVolumes{
		store: volumes.Open(dir), peers: p, log: log.Named("volumes"), adopted: adopted,
		works: map[string]*volumeWork{}, changed: func() {},
	}
	v.life, v.end = context.WithCancel(context.Background())
	return v
}

// run lets the work go on until ctx ends.
func (v *nodeVolumes) run(ctx context.Context) error {
	<-ctx.Done()
	v.end()
	v.wg.Wait()
	return ctx.Err()
}

// SendVolume writes a directory as an archive. It waits while a writer is running, such as one that the servers
// forgot when this node was declared lost: the copy would miss its last writes.
func (v *nodeVolumes) SendVolume(ctx context.Context, dir string, w io.Writer) error {
	isHere := func(name string) bool { return filepath.Base(v.store.Path(name)) == dir }
	for slices.ContainsFunc(v.written(), isHere) {
		if err := pause.For(ctx, tendMoment); err != nil {
			return fmt.Errorf("wait for the volume's writer to stop: %w", err)
		}
	}
	err := v.store.Send(ctx, dir, w)
	if errors.Is(err, fs.ErrNotExist) {
		return api.NewError(api.CodeNotFound, "", "the volume's directory is not on this node: %s", err)
	}
	return err
}

// TendVolume begins what is ordered, unless it has begun, and says after a moment how far it is.
func (v *nodeVolumes) TendVolume(ctx context.Context, order *api.VolumeOrder) (*api.VolumeWork, error) {
	w, err := v.begin(order, panics.FromContext(ctx))
	if err != nil {
		return nil, err
	}
	moment := time.NewTimer(tendMoment)
	defer moment.Stop()
	select {
	case <-w.over:
		v.mu.Lock()
		delete(v.works, workKey(order))
		v.mu.Unlock()
	case <-moment.C:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	result := w.result
	return &result, nil
}

// begin finds the work on a directory, or begins it. What was ordered before and is still going on ends first.
func (v *nodeVolumes) begin(order *api.VolumeOrder, recorder *panics.Recorder) (*volumeWork, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.life.Err() != nil {
		return nil, api.NewError(api.CodeUnavailable, "", "the agent is stopping")
	}
	w := v.works[workKey(order)]
	if w != nil && w.order.Remove == order.Remove {
		w.late.Reset(tendPatience)
		return w, nil
	}
	ctx, cancel := context.WithCancel(panics.NewContext(v.life, recorder))
	before := w
	if before != nil {
		before.late.Reset(0)
	}
	w = &volumeWork{order: *order, over: make(chan struct{}), late: time.AfterFunc(tendPatience, cancel)}
	v.works[workKey(order)] = w
	v.wg.Go(func() {
		defer cancel()
		defer w.late.Stop()
		defer close(w.over)
		if before != nil {
			<-before.over
		}
		v.do(ctx, w)
	})
	return w, nil
}

func (v *nodeVolumes) do(ctx context.Context, w *volumeWork) {
	path, err := "", error(nil)
	switch o := &w.order; {
	case o.Remove && o.Named:
		err = v.removeNamed(o.Name)
	case o.Remove:
		err = v.store.Remove(o.Name, o.Dir)
	case o.FromAddr != "":
		err = panics.FromContext(ctx).Do("peer", func() (err error) { // it reads an archive from another node
			path, err = v.copy(ctx, w)
			return err
		})
	default:
		path, err = v.store.Make(o.Name, o.Dir, v.adopted(o.Name), volumes.Owner{Mode: o.Mode, UID: o.UID, GID: o.GID})
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		v.log.Warn("cannot do what is to be done with a volume", "volume", w.order.Name, "remove", w.order.Remove,
			"from", w.order.FromAddr, "error", err)
		w.result = api.VolumeWork{Problem: err.Error(), Again: errors.Is(err, volumes.ErrSource)}
		return
	}
	v.log.Info("volume tended", "volume", w.order.Name, "path", path, "removed", w.order.Remove)
	w.result.Done, w.result.Path = true, path
	v.changed()
	if path != "" {
		w.result.Capacity = volumes.Capacity(path)
	}
}

// removeNamed removes a volume that containers have created.
func (v *nodeVolumes) removeNamed(key string) error {
	if slices.Contains(v.written(), key) {
		return errors.New("an allocation may still be writing to it")
	}
	return os.RemoveAll(v.adopted(key))
}

// namedVolumes lists the keys of the volumes that containers have created, for the node's registration.
func (c *Client) namedVolumes() []string {
	box, ok := c.drivers["containerd"].(*containerd.Driver)
	if !ok {
		return nil
	}
	keys, err := box.NamedVolumes()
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

// copy makes a directory of what another node has.
func (v *nodeVolumes) copy(ctx context.Context, w *volumeWork) (string, error) {
	from, err := v.peers.To(w.order.FromAddr).ReadVolume(ctx, w.order.FromDir)
	if err != nil {
		return "", fmt.Errorf("%w: %w", volumes.ErrSource, err)
	}
	defer from.Close() // only read
	return v.store.Receive(w.order.Name, w.order.Dir, from, func(copied, total int64) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.result.Copied, w.result.Total = copied, total
	})
}
