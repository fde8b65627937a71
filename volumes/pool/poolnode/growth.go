package poolnode

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

const (
	// spaceInterval is how often the free space of mounted volumes is read, down to minSpaceInterval while one has
	// little left. A simulation has to list their files.
	spaceInterval          = 100 * time.Millisecond
	minSpaceInterval       = 25 * time.Millisecond
	simulatedSpaceInterval = 10 * time.Second
	// maxPaceInterval is the longest time between two checks whose difference counts as a volume's pace.
	maxPaceInterval = 2 * time.Second
	// growthRetry is the delay after an attempt that has left a volume short of space.
	growthRetry = 2 * time.Second
	// remountRetry is the time for which no task is restarted after a remount has failed.
	remountRetry = 10 * time.Minute
	// refusalNews is how long a refusal is reported for a volume whose tasks have ended since.
	refusalNews = 10 * time.Minute
	// fastWithin is how long after a step a volume grows earlier and further.
	fastWithin = time.Minute
	// ceilingWait is the time that an import gives the leader to raise the ceiling.
	ceilingWait = 2 * time.Second
)

// growth is the state of a volume that grows. Manager.mu guards it.
type growth struct {
	allowed   bool
	ceilingMB int64 // 0 for none
	// inUseMB is the ceiling under which the volume is growing, which the leader must not give to another.
	inUseMB   int64
	importing bool

	checked   pool.Space // at the last check
	checkedAt time.Time
	pace      int64 // see pool.Growth

	capacityMB int64 // after the last attempt
	grewAt     time.Time
	due        time.Time  // of the next attempt
	space      pool.Space // at the last attempt
	refusal    error      // of the last attempt

	needsRemount bool // the image is larger than its mounted file system
	restarting   bool // the tasks are being stopped for a remount, and none may start
	remountErr   error
	remountedAt  time.Time
}

func (g *growth) fast() bool { return time.Since(g.grewAt) < fastWithin }

// describe adds what the worker may not have seen yet to a status.
func (g *growth) describe(st *api.PoolVolumeStatus) {
	if !g.allowed {
		return
	}
	trying := time.Since(g.due) < simulatedSpaceInterval+growthRetry // the attempts end with the mount
	st.CeilingMB = max(g.ceilingMB, g.inUseMB)
	st.WantsMore = g.importing || (trying && errors.Is(g.refusal, pool.ErrCeiling))
	if !st.Ready || st.Problem != "" {
		return
	}

	st.CapacityMB = max(st.CapacityMB, g.capacityMB)
	if g.refusal == nil || time.Since(g.due) > refusalNews {
		return
	}

	st.Full, st.NearlyFull = g.space.Full(), g.space.NearlyFull()
	switch {
	case errors.Is(g.refusal, pool.ErrCeiling):
		st.GrowthRefused = state.GrowthRefusedByCeiling
	case errors.Is(g.refusal, pool.ErrNoSpace):
		st.GrowthRefused = state.GrowthRefusedByPool
	default:
		st.GrowthRefused = state.GrowthRefusedByError
		st.Problem = errorText(fmt.Errorf("cannot grow the volume: %w", g.refusal))
	}
}

// assignGrowth applies an assignment, which may be nil. The caller holds Manager.mu.
func (v *volume) assignGrowth(a *assignment) {
	if a != nil {
		v.allowGrowth(a.Grows && a.Role == state.PoolPrimary, a.CeilingMB)
	}
}

// allowGrowth sets whether and how far a volume grows. The caller holds Manager.mu.
func (v *volume) allowGrowth(allowed bool, ceilingMB int64) {
	g := &v.growth
	if !allowed {
		*g = growth{}
	} else if !g.allowed || g.ceilingMB != ceilingMB {
		g.allowed, g.ceilingMB = true, ceilingMB
		if time.Now().Before(g.due) {
			g.due = time.Now()
		}
		signal(v.m.mounted)
	}
}

// Grows reports whether this node grows a volume as it fills.
func (m *Manager) Grows(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.volumes[id] != nil && m.volumes[id].growth.allowed
}

// growingVolume returns the volume whose live image an allocation has mounted, if it grows.
func (m *Manager) growingVolume(request runtime.VolumeUse) *volume {
	u, ok := m.uses.find(request)
	m.mu.Lock()
	defer m.mu.Unlock()
	if v := m.volumes[u.ID]; ok && !u.Snapshot && v != nil && v.growth.allowed {
		return v
	}
	return nil
}

// growLoop grows the mounted volumes until ctx is canceled. It sleeps while there are none.
func (m *Manager) growLoop(ctx context.Context) {
	interval := minSpaceInterval
	for {
		if m.cfg.Pool.Simulated {
			interval = simulatedSpaceInterval
		}
		if pause.For(ctx, interval) != nil {
			return
		}
		if interval = m.checkSpace(ctx); interval > 0 {
			continue
		}

		interval = minSpaceInterval
		select {
		case <-m.mounted:
		case <-ctx.Done():
		}
	}
}

// checkSpace starts an attempt for each mounted volume that needs one. That takes one system call each. It returns
// when the next check is due, or 0 if no volume is mounted.
func (m *Manager) checkSpace(ctx context.Context) time.Duration {
	mounted := map[*volume]bool{}
	uses := m.uses.list()
	m.mu.Lock()
	for _, u := range uses {
		if v := m.volumes[u.ID]; v != nil && v.growth.allowed && !u.Snapshot {
			mounted[v] = true
		}
	}
	m.mu.Unlock()
	if len(mounted) == 0 {
		return 0
	}

	next, online := spaceInterval, m.pool.GrowsOnline()
	for v := range mounted {
		space, err := m.pool.Space(v.id)
		if err != nil { // it is being mounted or repaired, and the worker reports a failure
			continue
		}

		m.mu.Lock()
		if online { // a restart cannot keep up with a fast writer anyway
			next = min(next, v.growth.observe(space))
		}
		if v.growth.needsAttempt(space) && m.diskErr == nil {
			v.startAttemptLocked(ctx)
		}
		m.mu.Unlock()
	}
	return next
}

// observe updates the pace of a volume, and returns how long its next check can wait.
func (g *growth) observe(space pool.Space) time.Duration {
	g.pace = 0
	if time.Since(g.checkedAt) < maxPaceInterval {
		g.pace = space.AddedSince(g.checked)
	}
	g.checked, g.checkedAt = space, time.Now()

	if g.refusal != nil { // the next attempt waits for growthRetry
		return spaceInterval
	}
	return max(space.CheckInterval(), minSpaceInterval)
}

func (g *growth) needsAttempt(space pool.Space) bool {
	if g.needsRemount && space.NearlyFull() && !g.space.NearlyFull() {
		return true
	}
	unsettled := space.Low(g.fast()) || space.Outpaced(g.pace) || g.refusal != nil || g.restarting
	return unsettled && !time.Now().Before(g.due)
}

// startAttemptLocked calls makeRoom in the background, so that a frozen volume does not delay the others. It does
// nothing while the volume is growing.
func (v *volume) startAttemptLocked(ctx context.Context) {
	if v.m.closed {
		return
	}
	select {
	case v.growing <- struct{}{}:
		v.m.start(func() {
			defer func() { <-v.growing }()
			v.makeRoom(ctx)
		})
	default:
	}
}

// whileGrowing calls f with v.growing held.
func (v *volume) whileGrowing(ctx context.Context, f func() error) error {
	return holding(ctx, []*volume{v}, func(v *volume) chan struct{} { return v.growing }, f)
}

// limits returns how far a volume may grow, and claims its ceiling until release is called.
func (v *volume) limits() (limits pool.Growth, release func()) {
	m := v.m
	m.mu.Lock()
	defer m.mu.Unlock()
	v.growth.inUseMB = v.growth.ceilingMB

	owed := func(capacities map[string]int64) (sum int64) {
		m.mu.Lock()
		defer m.mu.Unlock()
		for _, o := range m.volumes {
			if o != v && (o.hasRole(state.PoolPrimary) || o.hasRole(state.PoolReplica)) {
				sum += max(0, o.assignment.CapacityMB<<20-capacities[o.id])
			}
		}
		return sum
	}

	limits = pool.Growth{Ceiling: v.growth.ceilingMB << 20, Owed: owed, Fast: v.growth.fast(), Pace: v.growth.pace}
	return limits, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if v.growth.inUseMB > v.growth.ceilingMB {
			signal(m.news)
		}
		v.growth.inUseMB = 0
	}
}

// makeRoom grows a mounted volume if its space is low, and returns the new state. If that needs a remount, it restarts
// the tasks as late as it can, because they may finish or restart by themselves. The caller holds v.growing.
func (v *volume) makeRoom(ctx context.Context) growth {
	limits, release := v.limits()
	defer release()

	before, _ := v.m.pool.Space(v.id) // Expand reports the error
	capacity, err := v.m.pool.Expand(ctx, v.id, limits)
	space, _ := v.m.pool.Space(v.id)

	g := v.recordAttempt(capacity>>20, space, space.Size > before.Size, err)
	if g.restarting {
		for _, u := range v.users() {
			v.m.cfg.Restart(u, fmt.Sprintf("volume %q is nearly full, and grows to %d MiB", u.Name, g.capacityMB))
		}
	}
	return g
}

// recordAttempt stores the result of Pool.Expand, and returns the new state.
func (v *volume) recordAttempt(capacityMB int64, space pool.Space, grew bool, err error) growth {
	m := v.m
	m.mu.Lock()
	defer m.mu.Unlock()
	g, old := &v.growth, v.growth
	if !g.allowed {
		return *g
	}

	g.capacityMB, g.space, g.due = capacityMB, space, time.Time{}
	g.refusal, g.needsRemount = err, errors.Is(err, pool.ErrNeedsRemount)
	if err != nil {
		g.due = time.Now().Add(growthRetry)
	}
	if grew {
		g.grewAt = time.Now()
		m.log.Info("grew a volume", "volume", v.key, "capacity_mib", capacityMB)
	}

	if !g.needsRemount || time.Since(g.remountedAt) > remountRetry {
		g.remountErr = nil
	}
	if g.needsRemount {
		g.refusal = g.remountErr
	}
	g.restarting = g.needsRemount && g.remountErr == nil && (g.restarting || space.NearlyFull())

	filling := g.refusal != nil && space != old.space
	if g.capacityMB != old.capacityMB || errorText(g.refusal) != errorText(old.refusal) || filling {
		signal(m.news)
		v.wakeUp()
	}
	return *g
}

// users returns the uses by which tasks have the live image mounted.
func (v *volume) users() (all []runtime.VolumeUse) {
	for _, u := range v.m.uses.list() {
		if u.ID == v.id && !u.Snapshot && v.m.cfg.InUse(u.VolumeUse) {
			all = append(all, u.VolumeUse)
		}
	}
	return all
}

// growBeforeStart gives a mounted volume room for a task that is about to start. It fails only if the task has to wait.
func (v *volume) growBeforeStart(ctx context.Context) error {
	return v.whileGrowing(ctx, func() error {
		for { // one step may not be enough
			g := v.makeRoom(ctx)
			if !g.needsRemount || g.remountErr != nil {
				return nil
			}

			if inUse := len(v.users()) > 0; inUse && g.restarting {
				return errors.New("it grows once the other tasks that use it have stopped")
			} else if inUse {
				return nil
			}

			if err := v.remount(ctx); err != nil {
				return err
			}
		}
	})
}

// remount grows a volume that no task is using. It returns an error only if the volume is unusable afterwards.
func (v *volume) remount(ctx context.Context) error {
	err := v.m.pool.Remount(ctx, v.id)
	if ctx.Err() != nil {
		return ctx.Err()
	}

	v.m.mu.Lock()
	v.growth.restarting, v.growth.remountErr, v.growth.remountedAt = false, err, time.Now()
	v.m.mu.Unlock()

	if _, spaceErr := v.m.pool.Space(v.id); spaceErr != nil {
		return errors.Join(err, spaceErr)
	}
	return nil
}

// GrowsAtNextStart reports whether a volume is nearly full, and the next Mount returns it with more room.
func (m *Manager) GrowsAtNextStart(ctx context.Context, request runtime.VolumeUse) (grows bool) {
	if v := m.growingVolume(request); v != nil {
		_ = v.whileGrowing(ctx, func() error { // fails only with ctx
			grows = v.makeRoom(ctx).restarting
			return nil
		})
	}
	return grows
}

// createImage creates the live image in the assigned size or, if it grows, in at least that.
func (w *worker) createImage(ctx context.Context, fill func(root string) error) error {
	capacity := w.assignment.CapacityMB << 20
	if !w.assignment.Grows {
		return w.pool.Create(ctx, w.id, capacity, fill)
	}

	limits, release := w.limits()
	defer release()
	return w.pool.CreateGrowing(ctx, w.id, capacity, limits, fill)
}

// Replace calls Pool.Replace or, if the volume grows, Pool.ReplaceGrowing.
func (m *Manager) Replace(ctx context.Context, id string, size int64, fill func(dir string, capacity int64) error,
	finish func(install func(keepAs string) error) error) error {
	m.mu.Lock()
	v := m.volumes[id]
	m.mu.Unlock()

	if v == nil || !m.Grows(id) {
		disk, err := m.pool.Volume(ctx, id)
		if err != nil {
			return err
		}
		return m.pool.Replace(ctx, id, func(dir string) error { return fill(dir, disk.Capacity) }, finish)
	}

	defer v.setImporting(false)
	if hasCeiling := v.setImporting(true); hasCeiling {
		if err := pause.For(ctx, ceilingWait); err != nil {
			return err
		}
	}

	limits, release := v.limits()
	defer release()
	v.setImporting(false)
	if err := m.pool.ReplaceGrowing(ctx, id, size, limits, fill, finish); err != nil {
		return err
	}

	// The new size has to be reported before the claim ends.
	disk, _ := m.pool.Volume(ctx, id) // the worker reports the error
	v.recordAttempt(disk.Capacity>>20, pool.Space{}, false, nil)
	return nil
}

// setImporting sets whether the volume asks the leader for a higher ceiling, and reports whether it has one.
func (v *volume) setImporting(importing bool) (hasCeiling bool) {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	v.growth.importing = importing
	signal(v.m.news)
	return v.growth.ceilingMB != 0
}
