package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/health"
	"github.com/drover-io/drover/images/imageleader"
	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/nodes"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

const (
	// maxIdle limits the time between scheduling passes while nothing changes. It is a safety net for missed wakeups.
	maxIdle = 10 * time.Second
	// gcInterval is how often garbage is collected, even if the leader is never idle. Allocations that keep failing
	// leave rows behind that slow down every pass over their jobs.
	gcInterval = 10 * time.Second
	// gcIdleFactor is the minimum pause after a garbage scan, as a multiple of the scan's duration.
	gcIdleFactor = 20
)

// schedule runs the leader's scheduling loop. Each pass reads a full snapshot, decides and commits; the loop then waits
// for a change or a requested wakeup time. It is level-triggered and never acts on the content of an event.
func (t *term) schedule(ctx context.Context) error {
	sc := t.scheduler
	defer panics.Wait(&sc.builds.Running)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	for ctx.Err() == nil {
		changed := t.s.store.Watch(state.KeyAll())
		observed := t.detector.Changed()
		start := time.Now()
		busy, wake, err := sc.pass(ctx)
		t.s.counters.passSeconds.Observe(time.Since(start).Seconds())
		switch {
		case err != nil:
		case busy:
			err = sc.backOff(ctx)
		default:
			err = t.idle(ctx, changed, observed, wake)
		}
		changed.Stop()
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// scheduler holds the state that the scheduling loop keeps between passes.
type scheduler struct {
	*term
	loss           nodes.LossOptions
	cursor         sched.Cursor
	launcher       launcher
	builds         imageleader.BuildChecks
	execJobs       execJobs
	variables      sched.VariableCursor
	pods           sched.PodCursor
	guard          nodes.Guard
	mayLaunch      bool          // this pass holds launchMu
	nextGC         int64         // cluster time of the next garbage scan
	rejectedPasses int           // consecutive passes whose plans the plan verifier rejected entirely
	backoff        pause.Backoff // delays after such passes

	nextPoolScan  int64  // cluster time before which the pool volumes are not scanned again
	poolScanNodes uint64 // index of the nodes at the last scan

	lastLossInputs lossInputs // inputs of the last node loss check
	lastLossCheck  int64      // cluster time of that check
	lossWake       int64      // cluster time by which to check again; 0 for never
}

func newScheduler(t *term) *scheduler {
	opts := t.s.schedOptions()
	opts.Algorithm = sched.Algorithm(t.algorithm)
	c := t.s.cfg.Server
	loss := nodes.LossOptions{LostAfter: c.LostAfter, EvictionHold: c.EvictionHold}
	return &scheduler{term: t, loss: loss, cursor: sched.NewCursor(opts),
		launcher: launcher{share: capped.JobShare()},
		backoff:  pause.Backoff{Initial: minRejectBackoff, Max: maxRejectBackoff}}
}

const (
	// minRejectBackoff and maxRejectBackoff limit the delay after passes that the plan verifier rejected entirely. Each
	// such pass costs a log entry, and an immediate retry does not resolve a disagreement between planner and verifier.
	minRejectBackoff = 20 * time.Millisecond
	maxRejectBackoff = 2 * time.Second
)

// backOff waits after rejected passes, longer each time. It returns immediately after a pass that made progress.
func (sc *scheduler) backOff(ctx context.Context) error {
	if wait := sc.nextDelay(); wait > 0 {
		return pause.For(ctx, wait)
	}
	return nil
}

// nextDelay returns the delay after the latest pass. The first rejected pass is retried immediately, because it usually
// just lost a race with another write.
func (sc *scheduler) nextDelay() time.Duration {
	if sc.rejectedPasses < 2 {
		sc.backoff.Reset()
		return 0
	}
	return sc.backoff.Next()
}

// trackProgress updates rejectedPasses from the results of a pass.
func (sc *scheduler) trackProgress(results []any) {
	for _, r := range results {
		if c, ok := r.(state.ChangePoolVolumesResult); ok && c.Rejected != "" {
			continue
		}
		if r == any(state.CollectGarbageResult{}) || r == any(state.LaunchResult{}) {
			continue
		}
		if p, ok := r.(state.PlanResult); !ok || p.Placed+p.Stopped > 0 || len(p.Dropped) == 0 {
			sc.rejectedPasses = 0
			return
		}
	}
	sc.rejectedPasses++
}

// step is one stage of a pass. decide returns the commands to commit and the time to run again, or 0 for never.
type step struct {
	name   string
	decide func(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64)
}

// steps returns the stages of a pass in order.
func (sc *scheduler) steps(ctx context.Context) []step {
	launch := func(snap *state.Snapshot, now int64) ([]state.Command, int64) { return sc.launch(ctx, snap, now) }
	return []step{
		{"handle node loss", sc.nodeLoss},
		{"launch periodic jobs", launch},
		{"convert directories", sched.Conversions},
		{"abort drains", sched.AbortDrains},
		{"tend pool volumes", sc.tendPoolVolumes},
		{"renew pods", sc.renewPods},
		{"delete exec jobs", sc.execJobs.purge},
		{"reconcile jobs", sc.reconcile},
		{"renew variables", sc.renewVariables},
		{"complete drains", sc.endDrains},
		{"collect garbage", sc.collect},
	}
}

// pass runs each step on the state that the previous steps produced. busy is true if something was committed, in which
// case the next pass should follow immediately.
func (sc *scheduler) pass(ctx context.Context) (busy bool, wake int64, err error) {
	if stateTerm := sc.s.store.Snapshot().LeadTerm(); stateTerm != sc.number {
		// A snapshot was restored, and its state has no leader. Restart the term before a command fails because of
		// that.
		return false, 0, fmt.Errorf("the state was replaced and is at term %d: %w", stateTerm, state.ErrStaleTerm)
	}
	if sc.mayLaunch = sc.launchMu.TryLock(); sc.mayLaunch {
		defer sc.launchMu.Unlock()
	}

	var results []any
	for _, s := range sc.steps(ctx) {
		cmds, at := s.decide(sc.s.store.Snapshot(), sc.clock.Now())
		done, err := sc.commitAll(ctx, cmds)
		if err != nil {
			return false, 0, fmt.Errorf("%s: %w", s.name, err)
		}
		results = append(results, done...)
		wake = earliest(wake, at)
	}
	sc.launcher.report(ctx)
	if len(results) > 0 {
		sc.trackProgress(results)
	}
	return len(results) > 0, wake, nil
}

// launch starts periodic jobs, which follow the accepted date rather than cluster time.
func (sc *scheduler) launch(ctx context.Context, snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	if !sc.mayLaunch || sc.launchesHeld.Load() {
		return nil, now + int64(time.Second)
	}

	cmds, wake = sc.launcher.launches(snap, now, snap.AcceptedDate(now, sc.s.cfg.Clock()).UnixNano())
	cmds, checked := sc.builds.Hold(ctx, snap, cmds, now, sc.s.refresher.Load())
	return cmds, earliest(wake, checked)
}

// reconcile places and stops allocations, continuing from the previous pass.
func (sc *scheduler) reconcile(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	cmds, sc.cursor, wake = sched.Reconcile(snap, sc.cursor, now)
	return cmds, wake
}

// renewVariables rolls changed variables out to allocations.
func (sc *scheduler) renewVariables(snap *state.Snapshot, _ int64) (cmds []state.Command, wake int64) {
	cmds, sc.variables = sched.RenewVariables(snap, sc.variables)
	return cmds, 0
}

// renewPods starts deployments for pods whose variables have changed.
func (sc *scheduler) renewPods(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	cmds, sc.pods, wake = sched.RenewPods(snap, sc.pods, now)
	return cmds, wake
}

// endDrains completes the drains of nodes that are empty.
func (sc *scheduler) endDrains(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	return sc.cursor.EndDrains(snap, now), 0
}

// collect removes garbage when a scan is due. Garbage that does not fit into one entry is removed soon after.
func (sc *scheduler) collect(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	if now >= sc.nextGC {
		start := time.Now()
		cmds, wake = sched.Garbage(snap, now)
		more := len(cmds) > 0 && wake == now
		if ids := snap.UnusedSigningKeys(now); len(ids) > 0 {
			cmds = append(cmds, state.RetireSigningKeys{Term: snap.LeadTerm(), IDs: ids, Time: now})
		}
		sc.nextGC = now + int64(gcDelay(time.Since(start), more))
	}
	return cmds, sc.nextGC
}

// gcDelay returns the pause after a garbage scan that took the given time. more is true if the scan removed some
// garbage and left more.
func gcDelay(took time.Duration, more bool) time.Duration {
	if more {
		return gcIdleFactor * took
	}
	return max(gcInterval, gcIdleFactor*took)
}

// lossInputs holds what a node loss check depends on, apart from the time.
type lossInputs struct {
	nodes    uint64          // index at which a node last changed
	allowed  int64           // when an operator last allowed evictions
	observed <-chan struct{} // replaced whenever an observation changes
}

// nodeLoss handles lost nodes. It reads every node, which costs more than most passes, so it only runs if its inputs
// changed, a wakeup is due, or maxIdle has passed.
func (sc *scheduler) nodeLoss(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	inputs := lossInputs{snap.NodesIndex(), snap.EvictionsAllowedAt(), sc.detector.Changed()}
	due := now-sc.lastLossCheck >= int64(maxIdle) || sc.lossWake > 0 && now >= sc.lossWake
	if inputs == sc.lastLossInputs && !due {
		return nil, sc.lossWake
	}
	cmds, guard, wake := nodes.DecideLoss(snap, sc.detector.Observations(), sc.guard, now, sc.loss)
	sc.guard = guard
	sc.lossWake = wake
	sc.lastLossInputs = inputs
	sc.lastLossCheck = now
	sc.detector.SetGuard(guard)
	return cmds, wake
}

// idle waits for a state change, a new observation or the wakeup time.
func (t *term) idle(ctx context.Context, changed *state.Watch, observed <-chan struct{}, wake int64) error {
	wait := maxIdle
	if wake > 0 {
		wait = min(wait, max(0, time.Duration(wake-t.clock.Now())))
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-changed.C():
	case <-observed:
	case <-t.dateMoved:
	case <-timer.C:
	}
	return nil
}

// earliest returns the earlier of two wakeup times, where 0 means never.
func earliest(a, b int64) int64 {
	if a == 0 || (b != 0 && b < a) {
		return b
	}
	return a
}

// commitAll commits commands in order and returns their results. Whatever the plan verifier rejects is logged and
// planned again, because its jobs remain dirty.
func (t *term) commitAll(ctx context.Context, cmds []state.Command) ([]any, error) {
	var results []any
	for _, cmd := range cmds {
		value, _, err := t.s.commit(ctx, cmd)
		switch {
		case errors.Is(err, state.ErrStaleTerm):
			return results, err
		case err != nil && ctx.Err() != nil:
			return results, ctx.Err()
		case err != nil:
			return results, err
		}
		results = append(results, value)
		if r, ok := value.(state.PlanResult); ok {
			t.recordPlan(r)
		}
		if r, ok := value.(state.ChangePoolVolumesResult); ok {
			t.recordPoolChange(cmd.(state.ChangePoolVolumes), r)
		}
	}
	return results, nil
}

// recordPlan counts and logs the result of a plan.
func (t *term) recordPlan(r state.PlanResult) {
	t.s.counters.observePlan(r)
	for _, d := range r.Dropped {
		t.log.Debug("part of a plan was rejected", "record", d.Record, "copy", d.Copy, "reason", d.Reason)
	}
}

// schedOptions returns the scheduler options from this server's configuration.
func (s *Server) schedOptions() sched.Options {
	return sched.Options{Algorithm: sched.Algorithm(s.cfg.Server.Algorithm)}
}

// Decider returns the scheduler's read-only queries, configured with this server's options.
func (s *Server) Decider() apiserver.Decider {
	opts := s.schedOptions()
	return apiserver.Decider{
		Plan: opts.DryRun, Explain: sched.Explain, ExplainAlloc: opts.ExplainAlloc, ExplainNode: sched.ExplainNode,
		Warnings: s.jobWarnings, Caveats: sched.Caveats, Overview: s.overview, Standings: standings,
		Garbage: sched.GarbageNow, Guard: s.evictionsView,
		PlacePoolVolume: sched.PlacePoolVolume, LiveVolume: s.liveVolume, Orphans: s.orphans,
		PlaceVolume: sched.PlaceVolume, PlanApply: opts.DryRunAll, Forecast: opts.Forecast, ExplainTo: sched.ExplainTo,
		DeletedVolumes: s.deletedVolumes,

		Topology: health.Topology, Room: sched.Room, PlanDrain: opts.PlanDrain, PlanRebalance: opts.PlanRebalance,
	}
}

func standings(snap *state.Snapshot, now int64) func(*state.Job) state.Standing {
	return healthInput(snap, now).Standings()
}
