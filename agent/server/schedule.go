package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	apiserver "github.com/drover-io/drover/api/server"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

const (
	// maxIdle bounds how long the leader waits before it looks again although nothing changed: a net under every missed
	// wake.
	maxIdle = 10 * time.Second
	// garbageEvery is how often garbage is looked for, also by a leader that is never done: a fleet whose copies fail
	// and are replaced all the time leaves rows behind that each look at its jobs reads.
	garbageEvery = 10 * time.Second
	// garbageRests is how many times as long as a look took the next one waits at least.
	garbageRests = 20
)

// decide is the leader's loop: observe a whole picture, decide, commit, wait until something changed or a time asked
// for. No event's content is ever acted upon.
func (t *term) decide(ctx context.Context) error {
	d := t.decider
	for ctx.Err() == nil {
		changed := t.s.store.Watch(state.KeyAll())
		seen := t.watch.Changed()
		start := time.Now()
		busy, wake, err := d.pass(ctx)
		t.s.counters.passSeconds.Observe(time.Since(start).Seconds())
		switch {
		case err != nil:
		case busy:
			err = d.rest(ctx)
		default:
			err = t.idle(ctx, changed, seen, wake)
		}
		changed.Stop()
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// decider is what the leader's loop remembers from one pass to the next.
type decider struct {
	*term
	opts   sched.Options
	cursor sched.Cursor
	dates  sched.Calendar
	reads  sched.VariableCursor
	guard  sched.Guard
	sweep  int64 // cluster time of the next look for garbage
	vain   int   // passes in a row of which the referee dropped everything

	lossSeen   lossSeen // at the last look for lost nodes
	lossLooked int64    // cluster time of it
	lossWake   int64    // cluster time at which to look again at the latest; 0 for never
}

func newDecider(t *term) *decider {
	opts := t.s.schedOptions()
	return &decider{term: t, opts: opts, cursor: sched.NewCursor(opts)}
}

const (
	// vainRest and maxVainRest bound the pause behind passes of which the referee dropped everything: each of them is
	// an entry in the log, and what planner and referee see differently does not change by asking again at once.
	vainRest    = 20 * time.Millisecond
	maxVainRest = 2 * time.Second
)

// rest waits after passes in vain, longer each time; after one that did something it does not wait.
func (d *decider) rest(ctx context.Context) error {
	if wait := restAfter(d.vain); wait > 0 {
		return pause.For(ctx, wait)
	}
	return nil
}

// restAfter is the pause behind so many passes in vain. The first is forgiven: somebody was faster.
func restAfter(vain int) time.Duration {
	if vain < 2 {
		return 0
	}
	return min(vainRest<<min(vain-2, 10), maxVainRest)
}

// count notes whether a pass did anything: all that it committed may have had no effect.
func (d *decider) count(results []any) {
	for _, r := range results {
		if r == any(state.CollectGarbageResult{}) || r == any(state.LaunchResult{}) {
			continue
		}
		if p, ok := r.(state.PlanResult); !ok || p.Placed+p.Stopped > 0 || len(p.Dropped) == 0 {
			d.vain = 0
			return
		}
	}
	d.vain++
}

// step is a decider as a pass runs it: it returns the commands to commit, and when to look again, 0 for never.
type step struct {
	doing  string
	decide func(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64)
}

// steps are the deciders in the order in which a pass runs them.
func (d *decider) steps() []step {
	return []step{
		{"judge nodes", d.nodeLoss},
		{"start runs", d.launch},
		{"place work", d.reconcile},
		{"renew variables", d.renewVariables},
		{"end drains", d.endDrains},
		{"collect garbage", d.collect},
	}
}

// pass runs the deciders, each on the result of those before. busy is true when something was committed: look again at
// once.
func (d *decider) pass(ctx context.Context) (busy bool, wake int64, err error) {
	if led := d.s.store.Snapshot().LeadTerm(); led != d.number {
		// A backup was restored: it knows no leader. The term begins again, before anybody's command fails for that.
		return false, 0, fmt.Errorf("the state was replaced, it knows term %d: %w", led, state.ErrStaleTerm)
	}
	var results []any
	for _, s := range d.steps() {
		cmds, at := s.decide(d.s.store.Snapshot(), d.clock.Now())
		done, err := d.commitAll(ctx, cmds)
		if err != nil {
			return false, 0, fmt.Errorf("%s: %w", s.doing, err)
		}
		results = append(results, done...)
		wake = earliest(wake, at)
	}
	if len(results) > 0 {
		d.count(results)
	}
	return len(results) > 0, wake, nil
}

// launch starts the runs of periodic jobs, which go by the date and not by cluster time.
func (d *decider) launch(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	return d.dates.Launches(snap, now, time.Now().UnixNano())
}

// reconcile places work, from where the last pass ended.
func (d *decider) reconcile(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	cmds, d.cursor, wake = sched.Reconcile(snap, d.cursor, now)
	return cmds, wake
}

// renewVariables has allocations take over changed variables.
func (d *decider) renewVariables(snap *state.Snapshot, _ int64) (cmds []state.Command, wake int64) {
	cmds, d.reads = sched.RenewVariables(snap, d.reads)
	return cmds, 0
}

// endDrains notes which nodes have been emptied.
func (d *decider) endDrains(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	return d.cursor.EndDrains(snap, now), 0
}

// collect removes garbage when it is time to look for some. What is more than fits into one entry goes soon after.
func (d *decider) collect(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	if now >= d.sweep {
		start := time.Now()
		cmds, wake = sched.Garbage(snap, now)
		d.sweep = now + int64(restAfterLook(time.Since(start), len(cmds) > 0 && wake == now))
	}
	return cmds, d.sweep
}

// restAfterLook is how long no garbage is looked for after a look that took so long. more: it found more than one entry
// removes, and the entry removed some.
func restAfterLook(took time.Duration, more bool) time.Duration {
	if more {
		return garbageRests * took
	}
	return max(garbageEvery, garbageRests*took)
}

// lossSeen is what a look for lost nodes depends on, beside the time.
type lossSeen struct {
	nodes   uint64          // index at which a node last changed
	allowed int64           // when an operator let the guard go
	watched <-chan struct{} // replaced with every observation that is news
}

// nodeLoss looks for lost nodes, when there is news of nodes, it is time, or it was not looked for a while: it reads
// every node, which is more than most passes are about.
func (d *decider) nodeLoss(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	seen := lossSeen{snap.NodesIndex(), snap.EvictionsAllowedAt(), d.watch.Changed()}
	due := now-d.lossLooked >= int64(maxIdle) || d.lossWake > 0 && now >= d.lossWake
	if seen == d.lossSeen && !due {
		return nil, d.lossWake
	}
	cmds, guard, wake := sched.NodeLoss(snap, d.watch.Observations(), d.guard, now, d.opts)
	d.guard = guard
	d.lossWake = wake
	d.lossSeen = seen
	d.lossLooked = now
	d.watch.SetGuard(guard)
	return cmds, wake
}

// idle waits for a change, an observation or a time asked for.
func (t *term) idle(ctx context.Context, changed *state.Watch, seen <-chan struct{}, wake int64) error {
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
	case <-seen:
	case <-timer.C:
	}
	return nil
}

// earliest is the sooner of two times to look again, 0 meaning never.
func earliest(a, b int64) int64 {
	if a == 0 || (b != 0 && b < a) {
		return b
	}
	return a
}

// commitAll commits a decider's commands in order, and returns what applying each answered. What the referee drops is
// logged and decided again: its jobs are dirty.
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
			t.planned(r)
		}
	}
	return results, nil
}

// planned counts what became of a plan.
func (t *term) planned(r state.PlanResult) {
	t.s.counters.planned(r)
	for _, d := range r.Dropped {
		t.log.Debug("part of a plan refused", "record", d.Record, "copy", d.Copy, "reason", d.Reason)
	}
}

// schedOptions are the deciders' settings of this server's configuration.
func (s *Server) schedOptions() sched.Options {
	c := s.cfg.Server
	return sched.Options{Algorithm: sched.Algorithm(c.Algorithm), LostAfter: c.LostAfter, EvictionHold: c.EvictionHold}
}

// Decider is the deciding part's answers that change nothing, with this server's settings.
func (s *Server) Decider() apiserver.Decider {
	opts := s.schedOptions()
	return apiserver.Decider{
		Plan: opts.DryRun, Explain: sched.Explain, ExplainAlloc: opts.ExplainAlloc, ExplainNode: sched.ExplainNode,
		Warnings: sched.Warnings, Overview: sched.Overview, Standings: sched.Standings,
		Garbage: sched.GarbageNow, Guard: s.guard,
		PlaceVolume: sched.PlaceVolume, PlanApply: opts.DryRunAll,
		Topology: sched.Topology, Room: sched.Room, PlanDrain: opts.PlanDrain,
	}
}
