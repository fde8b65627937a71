package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// exitUnplaced is the exit code of `job run` if an allocation cannot be placed.
const exitUnplaced = cli.ExitCode(2)

// stableAfter is how long an allocation must be running to count: most mistakes in a job file end a task at once.
const stableAfter = time.Second

// runOptions are the flags of `job run`.
type runOptions struct {
	file       FileOptions
	pin        PinOptions
	out        cli.Output
	checkIndex cli.OptionalUint
	monitor    MonitorOptions

	keep      keeping
	printOnly bool // --output
	force     bool
}

// NewRunCommand returns the `job run` command.
func NewRunCommand(a *cli.App) *cobra.Command {
	var o runOptions
	cmd := &cobra.Command{
		Use:   "run <file>",
		Short: "Run or update a job",
		Long: `Run a job from a file, or update it, and monitor its allocations: those of a
service until they are running and their checks pass or, if an older version is
replaced, until they are healthy; those of a batch job until they have completed.
Interrupting the command does not stop the job.

A job that has finished is not run again as long as it is unchanged: the command
says when it finished, and exits as it did then. --force runs it again. One whose
roll-out has failed is tried again.

Exit codes:
  0  all allocations are running (of a batch job: completed); the new version of
     an older job is rolled out, or its canaries wait to be promoted; or --detach
  1  an error, a failed allocation or roll-out, also if an older version was
     restored; checks that do not pass within healthy_deadline; or the timeout
  2  an allocation could not be placed; the reasons are printed`,
		Example: `  drover job run hello.nomad.hcl
  drover job run -var count=3 hello.nomad.hcl
  drover job run --detach - < hello.nomad.hcl`,
		SuggestFor: []string{"start", "apply", "create", "submit", "up"},
		Args:       cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runJob(cmd.Context(), a, &o, args[0])
		},
	}
	o.file.AddFlags(cmd)
	o.file.addJSONFlag(cmd, &o.out)
	o.pin.AddFlags(cmd)
	o.keep.addFlags(cmd)
	o.out.AddJSONFlags(cmd)
	cmd.Flags().Lookup("json").Usage = "register the job, print the response as JSON and exit"
	cmd.Flags().Lookup("template").Usage += "; exits like --json"
	cmd.Flags().Var(&o.checkIndex, "check-index",
		"run only if the job has this modify `index`; 0 means the job must not exist")
	cmd.Flags().BoolVar(&o.printOnly, "output", false, "print the job as JSON without running it")
	cmd.Flags().BoolVar(&o.force, "force", false, "run the job again if it has finished")
	cli.AddIgnoredFlags(cmd.Flags(), "eval-priority", "policy-override", "ui", "consul-token", "consul-namespace",
		"vault-token",
		"vault-namespace")
	o.monitor.AddFlags(cmd)
	return cmd
}

func runJob(ctx context.Context, a *cli.App, o *runOptions, path string) error {
	job, err := o.file.Parse(a, path)
	if err != nil {
		return err
	}
	if o.printOnly {
		return cli.WriteJSON(a.Out, map[string]any{"Job": job})
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	if err := o.keep.apply(ctx, c, job); err != nil {
		return err
	}
	started := time.Now()
	req := &api.JobRegisterRequest{
		Job: job, EnforceIndex: o.checkIndex.Value != nil, JobModifyIndex: o.checkIndex.Or(0),
		PreserveCounts: o.keep.counts, Submission: o.file.Submission,
	}
	resp, err := o.register(ctx, a, c, req)
	if err != nil {
		return err
	}
	for _, w := range o.file.UnreportedWarnings(resp.Warnings) {
		fmt.Fprintln(a.Err, "Warning:", w)
	}
	if o.out.MachineReadable() {
		return o.out.Print(a.Out, resp, nil)
	}
	WriteRegistration(a.Out, resp)
	return o.monitor.Monitor(ctx, a, c, resp, started)
}

// register registers a job, and with --force runs it again if it has finished.
func (o *runOptions) register(
	ctx context.Context, a *cli.App, c *api.Client, req *api.JobRegisterRequest,
) (*api.JobRegisterResponse, error) {
	resp, err := o.pin.register(ctx, a, c, req)
	if err != nil || resp.FinishedAt == 0 || !o.force {
		return resp, err
	}
	again, err := c.RunJobAgain(ctx, resp.ID, api.WriteOptions{Namespace: resp.Namespace})
	if err != nil {
		return nil, err
	}
	again.Changed = resp.Changed
	again.Warnings = resp.Warnings
	again.Pins = resp.Pins
	return again, nil
}

// WriteRegistration prints the result of registering a job.
func WriteRegistration(w io.Writer, resp *api.JobRegisterResponse) {
	writePins(w, resp.Pins)
	switch {
	case !resp.Changed:
		fmt.Fprintf(w, "Job %q is unchanged, version %d.\n", resp.ID, resp.Version)
	case resp.Version == 0:
		fmt.Fprintf(w, "Registered job %q.\n", resp.ID)
	case resp.Reason != "":
		fmt.Fprintf(w, "Updated job %q to version %d: %s.\n", resp.ID, resp.Version, resp.Reason)
	default:
		fmt.Fprintf(w, "Updated job %q to version %d.\n", resp.ID, resp.Version)
	}
}

// rollout monitors the allocations of one version of a job until they are running.
type rollout struct {
	*follower
	version   uint64
	work      map[uint64]*state.Job // older versions that allocations belong to
	finished  bool                  // before this change, and it does not run again
	patient   bool                  // the roll-out's own deadline is enough
	restoreBy time.Time             // until then the leader may restore an older version
	paused    bool                  // and the user was told
	failed    string                // why an earlier version failed that this one was registered for
	awaited   string                // what was said of others that have to be there before
}

// follow prints what happens until the rollout has an outcome.
func (l *rollout) follow(ctx context.Context) error {
	var wait time.Duration
	for {
		allocs, err := l.look(ctx, wait)
		if err != nil {
			return l.leave(ctx, err, l.meanwhile())
		}
		if (l.job.Stop || l.job.Version != l.version) && !l.restored(ctx) {
			return l.superseded()
		}
		if err := l.learn(ctx, allocs); err != nil {
			return l.leave(ctx, err, l.meanwhile())
		}
		l.many = totalCount(l.job) > cli.ManyAllocs || l.every != nil && len(allocs) > cli.ManyAllocs
		l.printAllocs(allocs)
		l.sayAwaited()
		l.tellPause()
		l.outlastDeadlines()
		now := time.Now()
		seen := l.observation(now)
		seen.overdue = func(x api.AllocListItem) bool { return l.overdue(x, now) }
		groups := seen.count()
		total := sum(groups)
		l.progress(total.bar(20) + " " + total.words())
		var result outcome
		if result, wait = l.judge(ctx, groups, total); result != going {
			return l.finish(ctx, result, total)
		}
	}
}

// sayAwaited says once which other work the job waits for. Nothing is wrong with that, so following goes on.
func (l *rollout) sayAwaited() {
	b := l.job.Blocked
	if b == nil || b.Reason == l.awaited {
		return
	}
	for _, unplaced := range b.Groups {
		if unplaced > 0 {
			return
		}
	}
	l.awaited = b.Reason
	l.clear()
	fmt.Fprintf(l.app.Out, "Not started yet: %s. See: %s\n", b.Reason, l.command("why"))
}

// judge is what following has come to, and after which time to look again although nothing changes.
func (l *rollout) judge(ctx context.Context, groups []counts, total counts) (result outcome, wait time.Duration) {
	if total.batch && total.Starting+total.Missing-total.Queued+total.Old == 0 {
		l.deadline = time.Time{} // all that may run have started, and may take as long as they need
	}
	if total.Proving > 0 {
		wait = stableAfter / 4
	} else if l.every != nil {
		wait = stableAfter // nodes come and go
	}
	result = l.steered(outcomeOf(groups))
	if result == failing && (total.batch && l.triedAgain(ctx, total.failed) || l.mayBeRestored()) ||
		result == ready && !l.confirmed(ctx, total) {
		return going, stableAfter
	}
	return result, wait
}

// observation is what the last look saw.
func (l *rollout) observation(now time.Time) observation {
	for _, x := range l.allocs {
		if key := runKey(x); x.ClientStatus == state.ClientRunning && l.running[key].IsZero() {
			l.running[key] = now
		}
	}
	return observation{
		job: l.job, allocs: l.allocs, every: l.every,
		same: func(version uint64, group string) bool {
			then := l.work[version]
			return then != nil && upToDate(then, l.job, group)
		},
		proven: func(x api.AllocListItem) bool {
			return x.CreateIndex < l.since || now.Sub(l.running[runKey(x)]) >= stableAfter
		},
	}
}

// runKey identifies an allocation between two restarts.
func runKey(x api.AllocListItem) string {
	restarts := 0
	for _, t := range x.TaskStates {
		restarts += t.Restarts
	}
	return fmt.Sprintf("%s %d", x.ID, restarts)
}

// learn reads the older versions of the job that allocations belong to.
func (l *rollout) learn(ctx context.Context, allocs []api.AllocListItem) error {
	missing := false
	for _, x := range allocs {
		_, known := l.work[x.JobVersion]
		missing = missing || x.JobVersion != l.version && !known
	}
	if !missing {
		return nil
	}
	resp, _, err := l.c.JobVersions(ctx, l.id, api.QueryOptions{Namespace: l.namespace})
	if err != nil && ctx.Err() != nil {
		return err
	}
	if err == nil { // else the next look tries again
		for _, j := range resp.Versions {
			l.work[j.Version] = j
		}
	}
	for _, x := range allocs {
		if _, known := l.work[x.JobVersion]; err == nil && !known {
			l.work[x.JobVersion] = nil // no longer stored: its allocations are replaced
		}
	}
	return nil
}

// confirmed asks the scheduler whether allocations of older versions may stay: only it knows whether their nodes
// still fit.
func (l *rollout) confirmed(ctx context.Context, t counts) bool {
	if t.Kept == 0 {
		return true
	}
	view, err := l.c.PlanJobAs(ctx, &api.JobPlanRequest{Job: l.job, Pin: api.PinOff},
		api.QueryOptions{Namespace: l.namespace})
	return err == nil && !view.Changes()
}

// triedAgain reports whether a failed allocation of a batch job will soon be rescheduled.
func (l *rollout) triedAgain(ctx context.Context, failed []api.AllocListItem) bool {
	for _, x := range failed {
		g := l.job.Group(x.TaskGroup)
		if g == nil || g.ReschedulePolicy.Unlimited {
			continue // it never ends, so nobody should wait for it
		}
		row, _, err := l.c.Allocation(ctx, x.ID, api.QueryOptions{Namespace: l.namespace})
		if err != nil || !g.ReschedulePolicy.Exhausted(row.Alloc) {
			return true
		}
	}
	return false
}

// forEver reports whether failed allocations are rescheduled without an end.
func (l *rollout) forEver(failed []api.AllocListItem) bool {
	return slices.ContainsFunc(failed, func(x api.AllocListItem) bool {
		g := l.job.Group(x.TaskGroup)
		return g != nil && g.ReschedulePolicy.Unlimited
	})
}

func (l *rollout) superseded() error {
	what := fmt.Sprintf("replaced by version %d", l.job.Version)
	if l.job.Stop {
		what = "stopped"
	}
	if err := l.say("Meanwhile, the job was %s. See: %s\n", what, l.command("status")); err != nil {
		return err
	}
	return cli.ExitCode(cli.ExitFailure)
}

// finish reports the outcome.
func (l *rollout) finish(ctx context.Context, result outcome, t counts) error {
	l.clear()
	switch {
	case l.failed != "" || l.rollsOut() && result == failing && (t.Overdue == 0 || l.job.Rollout.Failed()):
		return l.finishRollout(ctx, t)
	case result == blocked:
		return l.finishBlocked(ctx, t)
	case result == failing && t.Failed == 0:
		return l.finishNotReady(ctx, t)
	case result == failing:
		return l.finishFailed(ctx, t)
	case result == awaiting:
		return l.finishCanaries()
	}
	return l.finishReady(t)
}

// cutShort adds how many of the complete allocations were stopped because their time was over.
func (l *rollout) cutShort(t counts) string {
	n := 0
	for _, s := range slotsOf(l.allocs) {
		if strings.HasPrefix(s.best.ClientDescription, state.ExceededRunDuration) {
			n++
		}
	}
	switch {
	case n == 0:
		return ""
	case t.Wanted == 1:
		return "; it was stopped, because its max_run_duration was over"
	}
	return fmt.Sprintf("; %d of them were stopped, because their max_run_duration was over", n)
}

// someOf is how many of the allocations.
func someOf(n, all int) string {
	if all == 1 {
		return "The allocation"
	}
	return fmt.Sprintf("%d of %d allocations", n, all)
}

func (l *rollout) finishBlocked(ctx context.Context, t counts) error {
	if err := l.say("%s cannot be placed:\n", someOf(t.Unplaced, t.Wanted)); err != nil {
		return err
	}
	e, _, err := l.c.ExplainJob(ctx, l.id, api.QueryOptions{Namespace: l.namespace})
	if err != nil {
		return cli.ExitError{Err: err, Code: int(exitUnplaced)}
	}
	if err := alloc.WriteExplanation(l.app.Out, e); err != nil {
		return err
	}
	l.writeFailed(ctx, t.failed)
	var more []string
	if n := t.Old + min(t.Kept, t.Unplaced); n > 0 {
		more = append(more, fmt.Sprintf("Until then, %s of an older version may keep running.",
			humanize.Plural(n, "allocation")))
	}
	more = append(more, "They will be placed as soon as they fit. See: "+l.command("why"))
	if err := l.say("%s\n", strings.Join(more, " ")); err != nil {
		return err
	}
	return exitUnplaced
}

// writeFailed lists why allocations failed, and the last output of the newest if available.
func (l *rollout) writeFailed(ctx context.Context, failed []api.AllocListItem) {
	last, err := alloc.ReadCrash(failed, func(id string) (*api.AllocView, error) {
		row, _, err := l.c.Allocation(ctx, id, api.QueryOptions{Namespace: l.namespace})
		return row, err
	})
	if err != nil {
		last = nil // the reason is shown without it
	}
	failed = slices.Clone(failed)
	for i := range failed {
		failed[i].ClientDescription = l.said.Abbreviate(failed[i].ClientDescription)
	}
	writeFailed(l.app.Out, failed, last)
}

func (l *rollout) finishFailed(ctx context.Context, t counts) error {
	if l.finished {
		err := l.say("%s had failed.\n", someOf(t.Failed, t.Wanted))
		l.writeFailed(ctx, t.failed)
		return errors.Join(cli.ExitCode(cli.ExitFailure), err)
	}
	what := someOf(t.Failed, t.Wanted) + " failed"
	if t.batch && t.Wanted > 1 {
		what = fmt.Sprintf("%s completed, %d failed", someOf(t.Complete, t.Wanted), t.Failed)
	}
	if err := l.say("%s after %.1f s.\n", what, l.took()); err != nil {
		return err
	}
	l.writeFailed(ctx, t.failed)
	if t.Old > 0 {
		fmt.Fprintf(l.app.Out, "%s of an older version still running; the update continues once the failed ones run.\n",
			humanize.Plural(t.Old, "allocation"))
	}
	next := "Failed allocations are rescheduled as the job allows."
	if t.batch && !l.forEver(t.failed) {
		next = "They are not tried again: the reschedule policy allows no more attempts."
	}
	fmt.Fprintf(l.app.Out, "%s See: %s\n", next, l.command("status"))
	return cli.ExitCode(cli.ExitFailure)
}
