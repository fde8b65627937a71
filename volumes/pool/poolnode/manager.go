package poolnode

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/volumes/pool"
)

const (
	measureInterval = 30 * time.Second
	// maxInitialPulls limits the concurrent transfers of whole volumes to one node, for each namespace.
	maxInitialPulls = 2
)

// Config configures a Manager.
type Config struct {
	Pool     pool.Config
	UsesFile string // stores which allocations have mounted which volumes
	NodeID   string
	Peers    *peers.Peers
	Logger   hclog.Logger

	// Session returns what identifies the node's requests. ok is false until the node has registered with a cluster
	// that supports pool volumes.
	Session func() (s Session, ok bool)
	// Rate returns the limit of the outgoing replication traffic in bytes per second, or 0 for none.
	Rate func() int64
	// CopyDir copies the directory of a volume that is being converted into an empty one.
	CopyDir func(ctx context.Context, key, dir, to string) error
	// Restart restarts the tasks that use a volume. It must not wait for them.
	Restart func(use runtime.VolumeUse, reason string)
	// InUse reports whether a task of the allocation has the volume mounted, or is about to. It must not block.
	InUse func(use runtime.VolumeUse) bool
	// Changed is called when the result of Describe may have changed. It must not block.
	Changed func()
	// Deleted lists the deleted volumes that the node has kept, of all kinds. It may be nil.
	Deleted func() []api.DeletedCopy
}

// Session identifies a node's registration.
type Session struct {
	ClusterID string
	Boot      uint64
	Servers   []string // peer addresses in order of preference
}

// Manager manages the pool volumes of a node. It implements runtime.VolumeBackend.
type Manager struct {
	cfg          Config
	pool         *pool.Pool
	log          hclog.Logger
	uses         *useStore
	limiter      *rate.Limiter
	initialPulls limit.Queue[string] // by namespace
	news         chan struct{}       // signals that a status has changed
	mounted      chan struct{}       // signals that a volume may need growLoop
	counters     counters

	stopCtx context.Context // canceled by Shutdown
	stop    context.CancelFunc
	workers sync.WaitGroup

	mu      sync.Mutex
	volumes map[string]*volume // by ID
	changed chan struct{}      // closed and replaced when an assignment or a status changes
	closed  bool               // no more goroutines may start
	diskErr error              // set while the pool's disk has failed
}

// Open returns a Manager. It mounts an existing pool, and does not fail if the machine cannot host one.
func Open(ctx context.Context, cfg Config) (*Manager, error) {
	m := &Manager{
		cfg: cfg, pool: pool.New(cfg.Pool), log: cfg.Logger.Named("pool"), volumes: map[string]*volume{},
		limiter: rate.NewLimiter(rate.Inf, rateBurst),
		news:    make(chan struct{}, 1), changed: make(chan struct{}), mounted: make(chan struct{}, 1),
	}
	var err error
	if m.uses, err = openUses(cfg.UsesFile, !cfg.Pool.Simulated); err != nil {
		return nil, err
	}
	m.stopCtx, m.stop = context.WithCancel(context.Background())
	if err := m.releaseSnapshotMounts(ctx); err != nil {
		m.log.Error("cannot open the storage pool", "error", err)
	}
	return m, nil
}

// Pool returns the node's storage pool. Use WithPrimary to change a volume.
func (m *Manager) Pool() *pool.Pool { return m.pool }

// Run reconciles the volumes until ctx is canceled. Volumes stay mounted after it returns.
func (m *Manager) Run(ctx context.Context) error {
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.stopCtx, cancel)()
	m.mu.Lock()
	m.start(func() { m.syncLoop(running) })
	m.start(func() { m.maintainLoop(running) })
	m.start(func() { m.measureLoop(running) })
	m.start(func() { m.diskLoop(running) })
	m.start(func() { m.growLoop(running) })
	m.mu.Unlock()
	<-ctx.Done()
	m.wait()
	return ctx.Err()
}

// start runs f in a goroutine unless the Manager has stopped. The caller holds m.mu.
func (m *Manager) start(f func()) {
	if !m.closed {
		m.workers.Go(f)
	}
}

func (m *Manager) wait() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.workers.Wait()
}

// Shutdown stops the Manager and unmounts the pool, after the node has left its cluster. The data is kept.
func (m *Manager) Shutdown(ctx context.Context) error {
	m.stop()
	m.wait()
	return m.pool.Shutdown(ctx)
}

// Describe adds the capacity of the pool, or the reason why there is none, to a node's fingerprint.
func (m *Manager) Describe(ctx context.Context, n *state.Node) {
	if m.stopCtx.Err() != nil { // Status would mount the pool again
		return
	}
	if err := m.diskError(); err != nil { // Status might hang
		n.Resources.PoolMB, n.Attributes[state.AttrNoStoragePool] = 0, errorText(err)
		return
	}
	st := m.pool.Status(ctx)
	n.Resources.PoolMB = st.Capacity >> 20
	if mb := (st.Snapshots + 1<<20 - 1) >> 20; mb > 0 {
		n.Resources.PoolMB = max(1, n.Resources.PoolMB-mb) // 0 means that there is no pool
		n.Attributes[state.AttrStoragePoolSnapshots] = strconv.FormatInt(mb, 10)
	}
	m.counters.capacity.Store(st.Capacity)
	m.counters.size.Store(st.Size)
	m.counters.free.Store(st.Free)
	if st.Problem != "" {
		n.Attributes[state.AttrNoStoragePool] = st.Problem
	}
	if st.Warning != "" {
		n.Attributes[state.AttrStoragePoolFault] = st.Warning
	}
}

// measureLoop keeps the space of snapshots in the node's fingerprint up to date, until ctx is canceled.
func (m *Manager) measureLoop(ctx context.Context) {
	var last int64
	for ctx.Err() == nil {
		if size, err := m.pool.Measure(ctx); err == nil && size != last { // Describe reports the error
			last = size
			m.cfg.Changed()
		}

		select {
		case <-ctx.Done():
		case <-m.pool.Outdated():
		case <-time.After(measureInterval):
		}
	}
}

func (m *Manager) maintainLoop(ctx context.Context) {
	var warning, lastErr string
	var halted map[string]bool
	for pause.For(ctx, m.pool.MaintainInterval()) == nil {
		deleted, err := m.pool.Maintain(ctx)
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "maintain the storage pool", err)
		for _, r := range deleted {
			m.counters.reclaimed.Add(1)
			m.log.Warn("deleted a snapshot because the storage pool is short of space", "volume", r.Volume,
				"snapshot", r.Snapshot.Name)
		}
		if len(deleted) > 0 {
			m.interruptReaders()
			m.noteReclaimed(deleted)
		}
		halted = m.followHalts(halted)

		if text := errorText(err); text != lastErr {
			lastErr = text
			if err != nil {
				m.log.Error("cannot maintain the storage pool", "error", err)
			}
		}
		if now := m.pool.Warning(); now != warning {
			warning = now
			if now != "" {
				m.log.Warn("the storage pool is short of space", "problem", now)
			}
			m.cfg.Changed()
		}
	}
}

// maxProblemLen limits the text of a problem in a report.
const maxProblemLen = 500

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return fmt.Sprintf("%.*s", maxProblemLen, err)
}

// Primaries returns the assignments of the volumes that tasks could use, sorted by ID. Each has the snapshot schedules
// of its whole unit. restore is the cluster's restore generation that they are from.
func (m *Manager) Primaries() (all []api.PoolAssignment, restore uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(m.volumes)) {
		if v := m.volumes[id]; v.checkWritable() == nil {
			a := v.assignment.PoolAssignment
			a.Policy.Snapshots = v.unitSchedules()
			all, restore = append(all, a), v.assignment.restore
		}
	}
	return all, restore
}

// WithPrimary calls do while a volume cannot be mounted, sealed or handed over. It fails unless this node is the
// volume's primary in that generation, and tasks could use the volume or it is beyond repair.
func (m *Manager) WithPrimary(id string, generation uint64, do func(api.PoolAssignment) error) error {
	var v *volume
	var a api.PoolAssignment
	check := func() error {
		v = m.volumes[id]
		if v.awaitsRestore(generation) {
			a = v.assignment.PoolAssignment
			return nil
		}
		if err := v.checkSource(generation); err != nil {
			return err
		}
		a = v.assignment.PoolAssignment
		return v.checkWritable()
	}
	if err := m.await(m.stopCtx, serveWait, check); err != nil {
		return api.NewError(api.CodeConflict, "", "%s", err)
	}
	defer v.wakeUp()
	return v.locked(m.stopCtx, func() error {
		if err := m.await(m.stopCtx, 0, check); err != nil {
			return api.NewError(api.CodeConflict, "", "%s", err)
		}
		return do(a)
	})
}

var errUnassigned = errors.New("the servers have not assigned the volume to this node yet")

// notifyLocked wakes the goroutines that wait for an assignment or a status to change.
func (m *Manager) notifyLocked() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// await waits up to limit until check, which is called with m.mu held, returns nil. It returns the last error.
func (m *Manager) await(ctx context.Context, limit time.Duration, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		m.mu.Lock()
		err, changed := check(), m.changed
		m.mu.Unlock()
		if err == nil {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return err
		}
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
