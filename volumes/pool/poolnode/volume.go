package poolnode

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// assignment is immutable.
type assignment struct {
	api.PoolAssignment
	restore uint64 // restore generation of the cluster
	cluster string // its ID
}

// sameWork reports whether work for one assignment is also useful for the other.
func sameWork(a, b *assignment) bool {
	return a != nil && b != nil && a.restore == b.restore && a.Epoch == b.Epoch && a.Generation == b.Generation &&
		a.PrimaryAddr == b.PrimaryAddr
}

// volume is a volume that the node has data of or an assignment for.
type volume struct {
	m    *Manager
	id   string
	lock chan struct{} // held while the live image is mounted, unmounted, sealed, created or replaced
	wake chan struct{}

	control chan struct{} // held while worker is used, by the volume's goroutine or that of a partner
	worker  *worker

	growing chan struct{} // held while the volume grows; taken after lock

	// Guarded by Manager.mu.
	key        string
	assignment *assignment // nil if there is none
	actedOn    *assignment // the assignment that status refers to
	interrupt  func()      // cancels the work in progress
	status     state.PoolStatus
	restore    uint64             // record.Restore
	cluster    string             // record.Cluster
	namespace  string             // record.Namespace
	loaded     bool               // the worker has published a status
	asOf       time.Time          // start of the transfer whose result the replica holds
	readers    map[string]*reader // the replicas that pull from this node, by node ID
	inherited  bool               // readers includes the snapshots from before the node became the primary
	growth     growth
	reclaimed  []reclaimedSnapshot // not yet in the record

	unit, skipped    []string // see record
	announced        []string // the unit according to the primary's last response
	interruptPartner func()   // cancels the work of the partner that controls the worker
}

// volumeLocked returns a volume, and starts its worker if it is new.
func (m *Manager) volumeLocked(ctx context.Context, id string) *volume {
	v := m.volumes[id]
	if v == nil {
		v = &volume{
			m: m, id: id, lock: make(chan struct{}, 1), wake: make(chan struct{}, 1), interrupt: func() {},
			readers: map[string]*reader{}, control: make(chan struct{}, 1), interruptPartner: func() {},
			growing: make(chan struct{}, 1),
		}
		v.worker = &worker{volume: v, pool: m.pool, log: m.log.With("id", id)}
		m.volumes[id] = v
		m.start(func() { v.run(ctx) })
	}
	return v
}

func (v *volume) wakeUp() { signal(v.wake) }

func (v *volume) locked(ctx context.Context, f func() error) error {
	select {
	case v.lock <- struct{}{}:
		defer func() { <-v.lock }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// assign replaces the assignment. The caller holds Manager.mu.
func (v *volume) assign(a *assignment) {
	if !sameWork(v.assignment, a) {
		v.interrupt()
		v.interruptPartner()
	}
	if a == nil || a.Role != state.PoolPrimary {
		v.readers, v.inherited = map[string]*reader{}, false
	}
	v.assignment = a
	v.assignGrowth(a)
	v.wakeUp()
}

// checkPrimary returns an error unless the node is the volume's confirmed primary. The caller holds Manager.mu.
func (v *volume) checkPrimary() error {
	switch a := v.assignment; {
	case a == nil:
		return errUnassigned
	case a.Role != state.PoolPrimary:
		return errors.New("another node is the volume's primary node")
	case v.m.diskErr != nil:
		return v.m.diskErr
	case !sameWork(a, v.actedOn):
		return errors.New("the node is still preparing the volume")
	case v.status.Missing:
		return errors.New("the volume's data is missing from its primary node")
	case !v.status.Ready:
		return fmt.Errorf("the volume is not ready: %s", v.status.Problem)
	case !a.Created:
		return errors.New("the volume is being created")
	}
	return nil
}

var errRestoring = errors.New("the volume is being restored from a snapshot")

// checkSettled is like checkPrimary, but also fails while the leader replaces the contents.
func (v *volume) checkSettled() error {
	if a := v.assignment; a != nil && a.Restore != 0 {
		return errRestoring
	}
	return v.checkPrimary()
}

// checkWritable is like checkPrimary, but also fails for a sealed volume.
func (v *volume) checkWritable() error {
	if a := v.assignment; a != nil && a.Seal {
		return errors.New("the volume is being moved to another node")
	}
	return v.checkPrimary()
}

// run reconciles the volume until ctx is canceled, or it has neither data nor an assignment.
func (v *volume) run(ctx context.Context) {
	w := v.worker
	backoff := pause.Backoff{Initial: 200 * time.Millisecond, Max: 10 * time.Second}
	var last *assignment
	for ctx.Err() == nil {
		var next time.Duration
		var empty bool
		workCtx, cancel := context.WithCancel(ctx)
		err := v.withPartners(workCtx, cancel, func(a *assignment) error {
			if !sameWork(a, last) {
				backoff.Reset()
			}
			last = a

			err := panics.FromContext(ctx).Do("peer", func() (err error) { // parses deltas from another node
				next, err = w.reconcile(workCtx, a)
				return err
			})
			if workCtx.Err() == nil {
				w.publish(err)
			}
			empty = w.status.Generation == 0
			return err
		})
		interrupted := workCtx.Err() != nil
		cancel()
		if interrupted {
			continue
		}

		if err != nil {
			next = backoff.Next()
		} else {
			backoff.Reset()
		}
		if err == nil && empty && v.forget() {
			return
		}
		v.sleep(ctx, next)
	}
}

// sleep waits until the volume is woken or, unless it is 0, d has passed.
func (v *volume) sleep(ctx context.Context, d time.Duration) {
	var expired <-chan time.Time
	if d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		expired = timer.C
	}
	select {
	case <-ctx.Done():
	case <-v.wake:
	case <-expired:
	}
}

// forget removes a volume without data from the Manager, unless it has an assignment.
func (v *volume) forget() bool {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	if v.assignment != nil || v.actedOn != nil {
		return false
	}
	delete(v.m.volumes, v.id)
	return true
}

// publish makes the worker's status, with the given problem, the one that the node reports.
func (w *worker) publish(problem error) {
	st := w.status
	st.Problem = errorText(problem)
	m := w.m
	m.mu.Lock()
	defer m.mu.Unlock()
	v := w.volume
	if st.Problem != "" && st.Problem != v.status.Problem {
		// No condition: the volume's status has the error.
		w.log.Warn("cannot reconcile a pool volume", "volume", w.record.Key, "error", problem)
	}
	if !reflect.DeepEqual(st, v.status) || !w.asOf.Equal(v.asOf) || v.key != w.record.Key {
		signal(m.news)
	}
	v.status, v.asOf = st, w.asOf
	v.key, v.restore, v.actedOn = w.record.Key, w.record.Restore, w.assignment
	v.cluster, v.namespace, v.loaded = w.record.Cluster, w.record.Namespace, true
	m.notifyLocked()
}
