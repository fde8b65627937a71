package runtime

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// The tasks of a singleton run only while the node holds a lease for their allocation, see state.LeaseKillAfter. A
// lease lapses state.LeaseStopAfter its last renewal. That stops all tasks without counting as a failure, and they
// start again if the leader grants another lease.

const (
	// leaseCheckInterval is how often leases and the watchdog are checked while the node has singletons.
	leaseCheckInterval = state.LeaseRenewInterval / 4
	// quietLeaseWait is how long a task waits for a lease before it reports that.
	quietLeaseWait = 2 * time.Second
	// fenceTokenFile is the file in a task's secrets directory that holds its fencing token.
	fenceTokenFile = "fence_token"

	leaseLapsedReason = "the node could not renew the singleton's lease with the leader"
)

var errNoLease = errors.New("the singleton has no valid lease")

// Watchdog kills the tasks of allocations whose leases have expired, even if the agent is dead or frozen. The Runner
// calls only Now concurrently.
type Watchdog interface {
	// Now returns the time on the watchdog's clock, which is monotonic and includes time spent suspended.
	Now() time.Duration
	// Leases returns the time of each allocation's last renewal. It includes those of earlier agent processes.
	Leases() map[string]time.Duration
	// Set replaces the leases and returns nil once they are enforced. A lease that is left out stays in force for as
	// long as its allocation has processes.
	Set(renewed map[string]time.Duration) error
	// Check restarts the watchdog if it has died.
	Check() error
}

// LeaseGrant is the leader's response to a renewal of leases.
type LeaseGrant struct {
	Granted    []string // allocation IDs; the leader refuses the others
	Generation uint64   // the cluster's restore generation
	ExtendOnly bool     // leases that have lapsed by now stay lapsed

	Extension time.Duration // how much longer than usual the leases last
}

// lease is the lease of one allocation.
type lease struct {
	a          *alloc
	sent       time.Duration   // when this agent process sent the last successful renewal
	renewed    time.Duration   // the same plus its extension, also for earlier processes; 0 for never
	lapsed     chan struct{}   // closed while the lease is not valid; replaced when it is granted again
	inherited  <-chan struct{} // the first value of lapsed, which applies to runs from before this agent process
	generation uint64          // the restore generation in which it became valid; 0 before this agent process
	refused    bool            // the leader has fenced the allocation or does not know it
}

// leaseHolder holds the leases of a node's singletons.
type leaseHolder struct {
	r       *Runner
	wakeCh  chan struct{} // capacity 1; requests a renewal now
	changed broadcast     // notified when a renewal has finished

	watchdogMu sync.Mutex // serializes calls of the Watchdog; acquired before mu

	mu      sync.Mutex
	leases  map[string]*lease
	failure error // of the latest renewal

	extendAfter time.Duration // renewals that were sent earlier get no extension; guarded by watchdogMu
}

// openLeases adopts the leases that the watchdog enforces for the recorded allocations.
func openLeases(r *Runner) *leaseHolder {
	h := &leaseHolder{r: r, wakeCh: make(chan struct{}, 1), leases: map[string]*lease{}}
	if !h.enabled() {
		return h
	}
	stored := r.cfg.Watchdog.Leases()
	for id, a := range r.allocs {
		if rec := a.record(); rec != nil && rec.Alloc.Singleton && !rec.Ended {
			h.leases[id] = newLease(a, stored[id])
		}
	}
	return h
}

func newLease(a *alloc, renewed time.Duration) *lease {
	l := &lease{a: a, renewed: renewed, lapsed: make(chan struct{})}
	l.inherited = l.lapsed
	if renewed == 0 {
		close(l.lapsed)
	}
	return l
}

func (h *leaseHolder) enabled() bool { return h.r.cfg.Watchdog != nil && h.r.cfg.RenewLeases != nil }

// hold begins to renew the lease of an allocation, if it is a singleton.
func (h *leaseHolder) hold(a *alloc) {
	if !h.enabled() || !a.record().Alloc.Singleton {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.leases[a.id] == nil {
		h.leases[a.id] = newLease(a, 0)
	}
	select {
	case h.wakeCh <- struct{}{}:
	default:
	}
}

// current returns a copy of an allocation's lease as of now, and the error of the latest renewal.
func (h *leaseHolder) current(a *alloc) (lease, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := h.leases[a.id]
	if l == nil {
		return *newLease(a, 0), errors.New("this node cannot enforce leases")
	}
	l.expire(h.r.cfg.Watchdog.Now())
	return *l, h.failure
}

func (l *lease) valid() bool { return !isClosed(l.lapsed) }

// expire marks the lease as lapsed if the watchdog may have signaled its tasks by now.
func (l *lease) expire(now time.Duration) {
	if l.valid() && now >= l.renewed+state.LeaseStopAfter {
		close(l.lapsed)
	}
}

// run renews the leases until ctx is canceled. Renewals overlap, so that one that hangs does not delay the next.
func (h *leaseHolder) run(ctx context.Context) {
	if !h.enabled() {
		return
	}
	var wg sync.WaitGroup
	defer panics.Wait(&wg)
	var due time.Time
	for lastErr := ""; ctx.Err() == nil; {
		ids, err := h.check()
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "run the watchdog of singletons", err)
		if text := fmt.Sprint(err); err != nil && text != lastErr {
			h.r.log.Error("the watchdog of singletons has failed; their leases are not renewed", "error", err)
		}
		lastErr = fmt.Sprint(err)
		var next <-chan time.Time
		if len(ids) > 0 {
			if !time.Now().Before(due) {
				due = time.Now().Add(state.LeaseRenewInterval)
				wg.Go(func() { h.renew(ctx, ids) })
			}
			next = time.After(min(leaseCheckInterval, time.Until(due)))
		}
		select {
		case <-next:
		case <-h.wakeCh:
			due = time.Time{}
		case <-ctx.Done():
		}
	}
}

// check releases the leases of finished allocations, expires the others and checks the watchdog. It returns the
// allocations that need a lease. A finished one needs it until the leader knows, or else it would be fenced.
func (h *leaseHolder) check() (ids []string, err error) {
	h.watchdogMu.Lock()
	defer h.watchdogMu.Unlock()
	h.mu.Lock()
	all := maps.Clone(h.leases)
	h.mu.Unlock()
	var finished []string
	for id, l := range all {
		if l.a.record().Ended && h.r.isAcked(l.a) {
			finished = append(finished, id)
		} else {
			ids = append(ids, id)
		}
	}
	h.mu.Lock()
	for _, id := range finished {
		delete(h.leases, id)
	}
	for _, l := range h.leases {
		l.expire(h.r.cfg.Watchdog.Now())
	}
	renewed := h.renewals()
	h.mu.Unlock()
	if len(finished) > 0 {
		return ids, h.r.cfg.Watchdog.Set(renewed)
	}
	return ids, h.r.cfg.Watchdog.Check()
}

// renewals returns the argument for Watchdog.Set. The caller must hold h.mu.
func (h *leaseHolder) renewals() map[string]time.Duration {
	renewed := map[string]time.Duration{}
	for id, l := range h.leases {
		if l.renewed != 0 {
			renewed[id] = l.renewed
		}
	}
	return renewed
}

// renew makes one attempt to renew the leases of the given allocations.
func (h *leaseHolder) renew(ctx context.Context, ids []string) {
	defer h.changed.notify()
	sent := h.r.cfg.Watchdog.Now()
	ctx, cancel := context.WithTimeout(ctx, state.LeaseStopAfter/2)
	defer cancel()
	grant, err := h.r.cfg.RenewLeases(ctx, ids)
	if err == nil {
		err = h.extend(ids, grant, sent)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failure = err
}

// extend applies the response to a renewal that was sent at the given time. A lease counts as extended only once the
// watchdog enforces the new deadline.
func (h *leaseHolder) extend(ids []string, grant LeaseGrant, sent time.Duration) error {
	h.watchdogMu.Lock()
	defer h.watchdogMu.Unlock()
	w := h.r.cfg.Watchdog
	h.mu.Lock()
	renewed, until := h.renewals(), sent
	if sent > h.extendAfter {
		until += grant.Extension
	}
	var extended []*lease
	for _, id := range ids {
		l := h.leases[id]
		if l == nil || sent <= l.sent {
			continue
		}
		l.expire(w.Now())
		l.refused = !slices.Contains(grant.Granted, id)
		if !l.refused && (l.valid() || !grant.ExtendOnly) {
			renewed[id], extended = until, append(extended, l)
		}
	}
	h.mu.Unlock()
	if len(extended) == 0 {
		return nil
	}
	if err := w.Set(renewed); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range extended {
		l.expire(w.Now()) // the watchdog may have acted on the old deadline until Set returned
		l.sent, l.renewed = sent, until
		if !l.valid() {
			l.lapsed, l.generation = make(chan struct{}), grant.Generation
		}
	}
	return nil
}

// LeasesExtended reports whether a singleton's lease lasts longer than usual. With end, renewals that are in flight get
// no extension, so that the result stays false unless the leader extends leases again.
func (r *Runner) LeasesExtended(end bool) bool {
	h := r.leases
	if !h.enabled() {
		return false
	}

	h.watchdogMu.Lock()
	defer h.watchdogMu.Unlock()
	now := r.cfg.Watchdog.Now()
	if end {
		h.extendAfter = now
	}

	for _, renewed := range r.cfg.Watchdog.Leases() {
		if renewed > now {
			return true
		}
	}
	return false
}

// checkLease returns an error if the allocation is a singleton without a valid lease. No process may start in it then.
func (a *alloc) checkLease() error {
	if !a.record().Alloc.Singleton {
		return nil
	}
	if l, _ := a.r.leases.current(a); !l.valid() {
		return errNoLease
	}
	return nil
}

// inheritLease ties a run from before this agent process to the lease that the process found.
func (t *task) inheritLease() {
	if t.a.record().Alloc.Singleton {
		l, _ := t.a.r.leases.current(t.a)
		t.lapsed = l.inherited
	}
}

// bindLease ties the task's current run to the current lease, and reports whether it may run.
func (t *task) bindLease() bool {
	if !t.a.record().Alloc.Singleton {
		return true
	}
	l, _ := t.a.r.leases.current(t.a)
	t.lapsed = l.lapsed
	return l.valid()
}

// leaseLapsed reports whether the lease has lapsed during the task's current run, even if it is valid again.
func (t *task) leaseLapsed() bool {
	return t.lapsed != nil && (t.a.checkLease() != nil || isClosed(t.lapsed))
}

// awaitLease waits until the allocation has a valid lease or the task is killed. A poststop task is killed if the
// leader refuses the lease, because nothing else would end its wait.
func (t *task) awaitLease() {
	if !t.a.record().Alloc.Singleton {
		return
	}
	start, reported := time.Now(), false
	for t.killCtx.Err() == nil {
		changed := t.a.r.leases.changed.wait()
		l, failure := t.a.r.leases.current(t.a)
		switch {
		case l.valid():
			if l.generation > t.a.record().Generation {
				t.a.saveBestEffort(func(rec *record) { rec.Generation = l.generation })
			}
			return
		case l.refused && t.isPoststop():
			t.cancel(&killReason{message: "the singleton has lost its lease"})
		case !reported && time.Since(start) >= quietLeaseWait:
			reported = true
			t.a.saveBestEffort(t.change(nil, newEvent(EventWaiting, "%s", describeLeaseWait(failure))))
		}
		awaitSignal(t.killCtx, changed, quietLeaseWait)
	}
}

func describeLeaseWait(failure error) string {
	if failure != nil {
		return fmt.Sprintf("waiting for the singleton's lease: %v", failure)
	}
	return "waiting for the leader to grant the singleton's lease"
}

// awaitSignal waits until c is closed, d has passed or ctx is canceled.
func awaitSignal(ctx context.Context, c <-chan struct{}, d time.Duration) {
	select {
	case <-c:
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// stopForLease stops a running task whose lease has lapsed. Unless the lease is renewed, the watchdog cuts its kill
// timeout short.
func (t *task) stopForLease(ctx context.Context, result <-chan waitResult) {
	if x, ok := t.terminate(ctx, result, leaseLapsedReason); ok {
		t.recordExit(ctx, x, t.killed(), "")
	}
}

// fenceTokenSteps returns the steps that write a singleton's fencing token before each start of a task.
func (a *alloc) fenceTokenSteps(rec *record) (steps []Step) {
	if !rec.Alloc.Singleton {
		return nil
	}
	for _, t := range rec.group().Tasks {
		steps = append(steps, Step{Name: "fencing token", Task: t.Name, Ensure: func(context.Context) error {
			path := filepath.Join(t.Name, secretsName, fenceTokenFile)
			f, err := safefs.Open(a.dir, path, unix.O_CREAT|unix.O_WRONLY|unix.O_TRUNC, 0o644)
			if err != nil {
				return err
			}
			_, err = f.WriteString(state.FenceToken(rec.Generation, rec.Alloc) + "\n")
			return errors.Join(err, f.Chmod(0o644), f.Close())
		}})
	}
	return steps
}
