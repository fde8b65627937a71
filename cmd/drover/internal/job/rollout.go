package job

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// restoreWithin is how long the leader is given to restore an older version; there may be none that differs.
const restoreWithin = 5 * time.Second

// rollsOut reports whether a roll-out replaces an older version.
func (l *rollout) rollsOut() bool { return l.job.Rollout != nil && !l.job.Rollout.Fresh }

// steered is the outcome when a roll-out decides it: it goes on although allocations fail, and is over only when it
// says so.
func (l *rollout) steered(seen outcome) outcome {
	if !l.rollsOut() {
		return seen
	}
	if l.patient {
		l.deadline = time.Time{}
	}
	r := l.job.Rollout
	switch {
	case r.Failed():
		return failing
	case r.Ended() || seen == blocked:
		return seen
	case r.Status == state.RolloutRunning && awaitsUser(r):
		return awaiting
	}
	return going
}

// meanwhile is what goes on when nobody follows any more.
func (l *rollout) meanwhile() string {
	if l.job != nil && l.rollsOut() && l.job.Rollout.Status == state.RolloutRunning {
		return "The roll-out goes on."
	}
	return "The job keeps running."
}

// tellPause says once that nothing moves until a user resumes the roll-out.
func (l *rollout) tellPause() {
	was := l.paused
	l.paused = l.rollsOut() && l.job.Rollout.Status == state.RolloutPaused
	if l.paused && !was {
		_ = l.say("The roll-out is paused. Resume it: drover deployment resume %s\n", l.id)
	}
}

func awaitsUser(r *state.Rollout) bool {
	waits := false
	for _, g := range r.Groups {
		if g.Canarying() && !g.Ready {
			return false
		}
		waits = waits || g.Ready
	}
	return waits
}

// mayBeRestored reports whether the leader is about to register an older version for a failed one.
func (l *rollout) mayBeRestored() bool {
	reverts := func(g state.TaskGroup) bool { return g.Update.AutoRevert }
	if !l.rollsOut() || !l.job.Rollout.Failed() || l.failed != "" || !slices.ContainsFunc(l.job.TaskGroups, reverts) {
		return false
	}
	if l.restoreBy.IsZero() {
		l.restoreBy = time.Now().Add(restoreWithin)
	}
	return time.Now().Before(l.restoreBy)
}

// restored reports whether the version failed and the leader has registered an older one again, which is followed from
// then on.
func (l *rollout) restored(ctx context.Context) bool {
	if l.job.Stop || l.failed != "" {
		return false
	}
	all, _, err := l.c.JobDeployments(ctx, l.id, api.QueryOptions{Namespace: l.namespace})
	if err != nil {
		return false
	}
	for _, d := range all {
		if d.JobVersion == l.version && d.Status == state.RolloutFailed {
			l.failed = d.StatusDescription
			_ = l.say("Version %d failed: %s\n", l.version, l.failed)
			l.writeLastWords(ctx)
			_ = l.say("Registered version %d: %s.\n", l.job.Version, l.job.Reason)
			l.version = l.job.Version
			return true
		}
	}
	return false
}

// writeLastWords shows the last output of the newest allocation of the version that crashed, where one did.
func (l *rollout) writeLastWords(ctx context.Context) {
	for _, x := range l.allocs {
		if x.JobVersion != l.version || !slices.ContainsFunc(slices.Collect(maps.Values(x.TaskStates)), crashed) {
			continue
		}
		row, _, err := l.c.Allocation(ctx, x.ID, api.QueryOptions{Namespace: l.namespace})
		if err != nil {
			return // the reason is shown without it
		}
		last := &alloc.Crash{Name: x.Name, Tasks: map[string]*state.CrashTail{}}
		for name, ts := range row.TaskStates {
			if ts.Crash != nil {
				last.Tasks[name] = ts.Crash
			}
		}
		last.Print(l.app.Out)
		return
	}
}

// crashed reports whether a task has failed, also if it was started again.
func crashed(t state.TaskState) bool { return t.Failed || t.Restarts > 0 }

// finishRollout says why a roll-out failed and what serves now.
func (l *rollout) finishRollout(ctx context.Context, t counts) error {
	if l.failed == "" {
		why := l.job.Rollout.Description
		if err := l.say("Version %d failed after %.1f s: %s\n", l.version, l.took(), why); err != nil {
			return err
		}
		l.writeFailed(ctx, t.failed)
		if len(t.failed) == 0 {
			l.writeLastWords(ctx) // of one that is started again
		}
	}
	serving, total := l.healthyNow()
	words := ""
	for _, v := range slices.Sorted(maps.Keys(serving)) {
		if words != "" {
			words += ", "
		}
		words += fmt.Sprintf("%d of version %d", serving[v], v)
	}
	if words == "" {
		words = "none"
	}
	if err := l.say("%s now: %s. See: drover deployment status %s\n", humanize.Plural(total, "healthy allocation"),
		words,
		l.id); err != nil {
		return err
	}
	return cli.ExitCode(cli.ExitFailure)
}

// healthyNow counts the allocations that serve, by the version whose work they do.
func (l *rollout) healthyNow() (serving map[uint64]int, total int) {
	serving = map[uint64]int{}
	for _, x := range l.allocs {
		if alloc.IsHealthy(x) && !x.Canary {
			v := x.JobVersion
			if then := l.work[v]; then != nil && upToDate(then, l.job, x.TaskGroup) {
				v = l.job.Version // which does not replace it
			}
			serving[v]++
			total++
		}
	}
	return serving, total
}

// finishCanaries says how to go on.
func (l *rollout) finishCanaries() error {
	return l.say("The canaries of version %d are healthy after %.1f s. The older version serves until they are "+
		"promoted:\n  drover job promote %s\n", l.version, l.took(), l.id)
}

// upToDate reports whether a deployment of the job leaves the group's allocations of an older version as they are.
func upToDate(older, job *state.Job, group string) bool {
	return state.SameWork(older, job, group) && state.SameChecks(older, job, group)
}
