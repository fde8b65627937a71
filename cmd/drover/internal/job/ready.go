package job

import (
	"context"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// reportSlack is how long the default timeout outlasts a healthy_deadline, so that the deadline decides the outcome.
const reportSlack = 30 * time.Second

// passesChecks reports whether an allocation has no checks to wait for. One that is healthy by its checks without being
// ready fails only those with on_update = "ignore".
func passesChecks(job *state.Job, x api.AllocListItem) bool {
	g := job.Group(x.TaskGroup)
	return alloc.IsReady(x) || !waitsForChecks(job, g) || alloc.IsHealthy(x) &&
		g.Update.HealthCheck == state.HealthChecks
}

// waitsForChecks reports whether monitoring a job waits until the checks of a group pass.
func waitsForChecks(job *state.Job, g *state.TaskGroup) bool {
	return g != nil && !state.RunsToEnd(job.Type) && len(g.Checks()) > 0
}

// overdue reports whether an allocation with checks has not become ready within its group's healthy_deadline.
func (l *rollout) overdue(x api.AllocListItem, now time.Time) bool {
	if passesChecks(l.job, x) {
		delete(l.unready, x.ID)
		return false
	}
	if l.unready[x.ID].IsZero() {
		l.unready[x.ID] = now
	}
	deadline := l.job.Group(x.TaskGroup).Update.HealthyDeadline
	return x.Health == state.HealthUnhealthy || deadline > 0 && now.Sub(l.unready[x.ID]) >= deadline
}

// outlastDeadlines extends the default timeout for a job whose checks may take longer to pass.
func (l *rollout) outlastDeadlines() {
	if !l.patient || l.deadline.IsZero() {
		return
	}
	for i := range l.job.TaskGroups {
		g := &l.job.TaskGroups[i]
		if until := l.started.Add(g.Update.HealthyDeadline + reportSlack); until.After(l.deadline) &&
			waitsForChecks(l.job, g) {
			l.deadline = until
		}
	}
}

// finishNotReady reports allocations that did not become ready.
func (l *rollout) finishNotReady(ctx context.Context, t counts) error {
	if err := l.say("%s did not become ready after %.1f s.\n", someOf(t.Overdue, t.Wanted), l.took()); err != nil {
		return err
	}
	alloc.WriteNotReady(l.app.Out, l.allocs)
	l.writeLastWords(ctx)
	fmt.Fprintf(l.app.Out, "The job keeps running. See: %s\n", l.command("status"))
	return cli.ExitCode(cli.ExitFailure)
}

// finishReady reports that all allocations are as wanted.
func (l *rollout) finishReady(t counts) error {
	switch {
	case l.finished: // that was said already
		return nil
	case t.Wanted == 0 && l.every != nil:
		return l.say("No node suits the job now; it will run on those that do. See: %s\n", l.command("why"))
	case t.Wanted == 0:
		return l.say("The job has a count of 0; no allocations are running.\n")
	case t.batch && t.Wanted == 1:
		return l.say("The allocation completed after %.1f s%s.\n", l.took(), l.cutShort(t))
	case t.batch:
		return l.say("All %d allocations completed after %.1f s%s.\n", t.Wanted, l.took(), l.cutShort(t))
	case t.Wanted == 1:
		return l.say("The allocation is running after %.1f s.\n", l.took())
	}
	return l.say("All %d allocations are running after %.1f s.\n", t.Wanted, l.took())
}
