package poolnode

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

// errUnitChanged means that a transfer must start again with other volumes.
var errUnitChanged = errors.New("the volumes that are written together have changed")

// partner is another replica of the same unit. A worker controls the workers of its partners while it reconciles.
type partner struct {
	worker     *worker
	assignment *assignment
}

// sharesPrimary reports whether both volumes are replicas of one node. The caller holds Manager.mu.
func (v *volume) sharesPrimary(o *volume) bool {
	return v.hasRole(state.PoolReplica) && o.hasRole(state.PoolReplica) &&
		v.assignment.PrimaryID == o.assignment.PrimaryID
}

// withPartners calls f with control of the volume's worker and those of its partners. A new assignment for any of them
// calls cancel.
func (v *volume) withPartners(ctx context.Context, cancel func(), f func(*assignment) error) error {
	m := v.m
	m.mu.Lock()
	v.interrupt = cancel
	ids := slices.Concat(v.unit, v.announced, []string{v.id})
	slices.Sort(ids)
	var all []*volume
	for _, id := range slices.Compact(ids) {
		if id == v.id || v.sharesPrimary(m.volumes[id]) {
			all = append(all, m.volumes[id])
		}
	}
	m.mu.Unlock()

	return holding(ctx, all, func(o *volume) chan struct{} { return o.control }, func() error {
		m.mu.Lock()
		a, partners := v.assignment, map[string]partner{}
		for _, o := range all {
			if o != v && v.sharesPrimary(o) {
				o.interruptPartner, partners[o.id] = cancel, partner{o.worker, o.assignment}
			}
		}
		m.mu.Unlock()

		v.worker.partners = partners
		return f(a)
	})
}

// transfer brings the replicas of a unit on this node to a newer instant, all of them or none.
type transfer struct {
	first  *worker // whose transfer was due
	start  time.Time
	joined []*worker // the partners that take part
	staged []stagedReplica
}

type stagedReplica struct {
	*pool.Staged
	worker *worker
	unit   []string
}

// admitInitialPull waits until the volume's namespace may start another transfer of a whole volume.
func (m *Manager) admitInitialPull(ctx context.Context, a *assignment) (release func(), err error) {
	namespace, _ := state.SplitVolumeKey(a.Key)
	return m.initialPulls.Acquire(ctx, cmp.Or(a.Namespace, namespace), maxInitialPulls)
}

func (w *worker) replicate(ctx context.Context) (err error) {
	if _, incremental := w.disk.Replicated(); !incremental {
		release, err := w.m.admitInitialPull(ctx, w.assignment)
		if err != nil {
			return ctx.Err()
		}
		defer release()
	}

	t := &transfer{first: w, start: time.Now()}
	defer func() { t.publish(ctx, err) }()
	if err := t.pull(ctx); err != nil {
		return err
	}

	for _, s := range t.staged {
		s.worker.asOf = t.start
	}
	for _, s := range t.staged {
		err = errors.Join(err, s.worker.finishTransfer(ctx, s.Pulled))
	}
	return err
}

func (t *transfer) pull(ctx context.Context) error {
	defer t.discardFrom(0)
	if err := t.stageUnit(ctx, t.first); err != nil {
		return err
	}

	// Volumes that have left the unit take part once more, so that they have all that was written together. One that
	// fails must not hold the others back, and its own worker reports the error.
	for _, id := range slices.Sorted(maps.Keys(t.first.partners)) {
		if t.has(id) {
			continue
		}
		staged, joined := len(t.staged), len(t.joined)
		if w, err := t.join(ctx, id); err != nil || t.stageUnit(ctx, w) != nil {
			t.discardFrom(staged)
			t.staged, t.joined = t.staged[:staged], t.joined[:joined]
		}
	}

	if err := errors.Join(ctx.Err(), t.keepIfRepaired(ctx)); err != nil {
		return err
	}
	return t.commit(ctx)
}

func (t *transfer) has(id string) bool {
	return slices.ContainsFunc(t.staged, func(s stagedReplica) bool { return s.worker.id == id })
}

func (t *transfer) discardFrom(i int) {
	for _, s := range t.staged[i:] {
		s.Close()
	}
}

// join prepares the worker of a partner.
func (t *transfer) join(ctx context.Context, id string) (*worker, error) {
	p := t.first.partners[id]
	if err := p.worker.accept(ctx, p.assignment); err != nil {
		return nil, err
	}
	t.joined = append(t.joined, p.worker)
	return p.worker, p.worker.demote(ctx)
}

// stageUnit fetches the present state of a volume, and the snapshots of the same instant that the primary announces.
func (t *transfer) stageUnit(ctx context.Context, w *worker) error {
	var unit map[string]string
	stage := func(w *worker, opts pool.PullOptions) error {
		opts.Progress, w.primaryAddr = w.progress(), t.first.assignment.PrimaryAddr
		s, err := w.pool.Stage(ctx, w.id, w.source, opts)
		if err == nil {
			t.staged = append(t.staged, stagedReplica{s, w, slices.Sorted(maps.Keys(unit))})
		}
		return err
	}

	err := stage(w, pool.PullOptions{Unit: func(announced map[string]string) error {
		unit = announced
		return t.checkUnit(w, slices.Sorted(maps.Keys(unit)))
	}})
	if err != nil {
		return err
	}

	for _, id := range slices.Sorted(maps.Keys(unit)) {
		p, ok := t.first.partners[id]
		if !ok || id == w.id {
			continue
		}
		other, err := t.join(ctx, id)
		if err == nil {
			err = stage(other, pool.PullOptions{Snapshot: unit[id]})
		}
		if err != nil {
			return fmt.Errorf("volume %q: %w", p.assignment.Key, err)
		}
	}
	return nil
}

// checkUnit returns errUnitChanged unless the transfer can include all replicas that the node has of w's unit.
func (t *transfer) checkUnit(w *worker, unit []string) error {
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	w.announced = unit
	for _, id := range unit {
		_, controlled := t.first.partners[id]
		if id != w.id && w.sharesPrimary(w.m.volumes[id]) && (!controlled || t.has(id)) {
			return errUnitChanged
		}
	}
	return nil
}

// keepIfRepaired saves the replicas if the primary has repaired a file system since the last transfer. A repair may
// remove files, which then exist only here.
func (t *transfer) keepIfRepaired(ctx context.Context) (err error) {
	var name string
	for _, s := range t.staged {
		known := slices.Concat(s.worker.record.History, snapshotIDs(s.worker.disk.Snapshots))
		for _, theirs := range s.History {
			if theirs.Damaged && !slices.Contains(known, theirs.ID) {
				name = "before-" + theirs.Name
			}
		}
	}
	if name == "" {
		return nil
	}

	for _, s := range t.staged {
		err = errors.Join(err, s.worker.pool.KeepReplica(ctx, s.worker.id, name))
	}
	return err
}

func (t *transfer) commit(ctx context.Context) (err error) {
	var all []*pool.Staged
	for _, s := range t.staged {
		r := s.worker.record
		r.Generation, r.Lost, r.Created = s.worker.assignment.Generation, "", true
		r.Unit, r.Skipped = s.unit, slices.DeleteFunc(slices.Clone(s.unit), t.has)
		if r.Compared.IsZero() {
			r.Compared = t.start
		}
		if s.Record, err = json.Marshal(r); err != nil {
			return err
		}
		all = append(all, s.Staged)
	}

	err = t.first.pool.Commit(ctx, all...)
	for _, s := range t.staged {
		err = errors.Join(err, s.worker.load(ctx))
	}
	return err
}

// publish reports the outcome for the partners. After a failure, they are due too.
func (t *transfer) publish(ctx context.Context, err error) {
	for _, w := range t.joined {
		w.replica.started, w.replica.due = true, t.start
		if err == nil {
			w.replica.due = t.start.Add(w.assignment.Policy.Interval())
		}
		if ctx.Err() == nil {
			w.describeReplica()
			w.describe()
			w.publish(replicationError(err))
		}
	}
}

// leftBehind reports whether the other replicas of the unit have advanced while this one was not being replicated.
func (w *worker) leftBehind() bool {
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	for _, o := range w.m.volumes {
		if slices.Contains(o.skipped, w.id) && w.sharesPrimary(o) {
			return true
		}
	}
	return false
}
