package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

// regionRollout is the deployment of a multiregion job in one region.
type regionRollout struct {
	*regionPlan
	registered *api.JobRegisterResponse // nil until the job is registered
	result     string                   // for the summary
	err        error
}

// rollOut deploys a multiregion job in all of its regions.
func (o *runOptions) rollOut(ctx context.Context, a *cli.App, job *state.Job) error {
	if o.monitor.detach || o.out.MachineReadable() || o.checkIndex.Value != nil {
		return fmt.Errorf("job %q is deployed in one region after another, so --detach, --json, --template and "+
			"--check-index require --region", job.ID)
	}
	plans, err := planRegions(ctx, a, job, &o.pin, &o.preserve)
	if err != nil {
		return err
	}

	var regions []*regionRollout
	for _, p := range plans {
		regions = append(regions, &regionRollout{regionPlan: p, result: "not changed"})
	}
	strategy := *cmp.Or(job.Multiregion.Strategy, &state.MultiregionStrategy{})
	reverts := strategy.OnFailure == state.RegionsFailAll &&
		slices.ContainsFunc(job.TaskGroups, func(g state.TaskGroup) bool { return g.Update.AutoRevert })

	failure := o.deployInOrder(ctx, regions, strategy, reverts)
	if failure != nil && reverts {
		revertRegions(ctx, regions, &o.monitor)
	}

	var rows [][]string
	for _, r := range regions {
		rows = append(rows, []string{r.Region, r.result})
	}
	fmt.Fprintln(a.Out)
	err = cli.WriteTable(a.Out, "Region|Result", rows)

	switch {
	case ctx.Err() != nil:
		fmt.Fprintln(a.Err, "Interrupted. Started deployments continue; run the command again to resume the rollout.")
		return cli.ExitCode(cli.ExitInterrupted)
	case errors.Is(failure, exitUnplaced):
		return exitUnplaced
	case failure != nil:
		return cli.ExitCode(cli.ExitFailure)
	}
	return err
}

// deployInOrder deploys in up to MaxParallel regions at a time, and returns the first failure. If reverts is set, a
// failure also ends the wait for the other regions.
func (o *runOptions) deployInOrder(
	ctx context.Context, waiting []*regionRollout, strategy state.MultiregionStrategy, reverts bool,
) (failure error) {
	waitCtx, stopWaiting := context.WithCancel(ctx)
	defer stopWaiting()

	finished := make(chan *regionRollout)
	for running := 0; ; running-- {
		proceeds := ctx.Err() == nil && (failure == nil || strategy.OnFailure == state.RegionsFailLocal)
		for ; proceeds && len(waiting) > 0 && running < max(1, strategy.MaxParallel); running++ {
			r := waiting[0]
			waiting = waiting[1:]
			go func() { // ends before deployInOrder returns
				r.err = r.deploy(ctx, waitCtx, o)
				finished <- r
			}()
		}
		if running == 0 {
			return failure
		}

		r := <-finished
		failure = cmp.Or(failure, r.err)
		if failure != nil && reverts {
			stopWaiting()
		}
	}
}

// deploy registers the region's copy, and waits until it is healthy or waitCtx ends. Registering an unchanged job
// changes nothing, unless its deployment has failed.
func (r *regionRollout) deploy(ctx, waitCtx context.Context, o *runOptions) error {
	started := time.Now()
	resp, err := r.client.RegisterJob(ctx, &api.JobRegisterRequest{
		Job: r.job, EnforceIndex: true, JobModifyIndex: r.JobModifyIndex, Pin: r.pinMode,
		PreserveCounts: o.preserve.counts, Allow: o.preserve.allow,
		Submission: o.file.Submission, Release: o.file.Release(),
	}, o.monitor.Write(r.job.Namespace))
	if err == nil {
		resp.Pins = r.Pins
		resp, err = o.rerunIfForced(ctx, r.client, resp)
	}
	if err != nil {
		r.result = "registration failed"
		return r.report(err)
	}

	r.registered = resp
	for _, w := range o.file.UnreportedWarnings(resp.Warnings) {
		fmt.Fprintln(r.app.Err, "Warning:", w)
	}
	WriteRegistration(r.app.Out, resp)
	if resp.FinishedAt != 0 {
		printAlreadyFinished(r.app, resp)
	}

	status := "registered, not awaited"
	if !state.RunsToEnd(r.job.Type) {
		status, err = r.await(waitCtx, o.monitor.newMonitor(r.app, r.client, resp, started))
	}
	r.result = fmt.Sprintf("version %d: %s", resp.Version, status)
	return err
}

// await waits until all allocations of a version are healthy, and describes the outcome.
func (r *regionRollout) await(ctx context.Context, m *versionMonitor) (status string, err error) {
	m.goal = verdict.Verified
	err = m.run(ctx)
	switch {
	case ctx.Err() != nil:
		return "not awaited", ctx.Err()
	case errors.Is(err, exitUnplaced):
		return "cannot be placed", r.report(err)
	case err != nil && m.revertReason != "":
		return fmt.Sprintf("failed; replaced by version %d", m.version), r.report(err)
	case m.timedOut:
		return "not healthy yet when --timeout expired", r.report(err)
	case err != nil:
		return "failed", r.report(err)
	}

	var idle []string
	for _, name := range cli.SortedKeys(m.final.Groups) {
		if m.final.Groups[name].Wanted == 0 && m.job.Group(name) != nil {
			idle = append(idle, name)
		}
	}
	switch {
	case m.final.Total.Wanted == 0:
		return "not verified, because it has no allocations", nil
	case len(idle) > 0:
		return "healthy; not verified in groups without allocations: " + strings.Join(idle, ", "), nil
	}
	return "healthy", nil
}

// report prints an error, unless it only sets the exit code, and returns it.
func (r *regionRollout) report(err error) error {
	if _, printed := errors.AsType[cli.ExitCode](err); !printed {
		fmt.Fprintln(r.app.Err, "Error:", cli.FormatError(r.app, err))
	} else {
		fmt.Fprintf(r.app.Out, "To inspect these allocations, add --region %s to `drover alloc` commands.\n", r.Region)
	}
	return err
}

// revertRegions reverts the regions that this run has changed. A revert would interrupt a before_deploy command, so a
// region's turn comes when that has ended.
func revertRegions(ctx context.Context, regions []*regionRollout, f *MonitorOptions) {
	for first := true; len(regions) > 0; first = false {
		var busy []*regionRollout
		for _, r := range regions {
			if r.registered == nil || !r.registered.Changed || ctx.Err() != nil {
				continue
			}

			switch runs, err := r.runsBefore(ctx); {
			case err != nil:
				_ = r.report(err)
				r.result += "; the revert failed"
			case !runs:
				r.result += "; " + r.revert(ctx, f)
			default:
				busy = append(busy, r)
				if first {
					fmt.Fprintln(r.app.Out, "The revert waits until the before_deploy command has ended.")
				}
			}
		}

		regions = busy
		if len(busy) > 0 {
			_ = pause.For(ctx, beforePollInterval) // the next round checks ctx
		}
	}
}

// runsBefore reports whether a revert would stop a before_deploy command that has been placed.
func (r *regionRollout) runsBefore(ctx context.Context) (bool, error) {
	if g, _ := r.job.BeforeTask(); g == nil || r.stored == nil || r.stored.Stop {
		return false, nil
	}

	w := newJobWatcher(r.app, r.client, r.job.Namespace, r.job.ID)
	if _, err := w.poll(ctx, 0); err != nil {
		return false, err
	}
	now := w.job.Rollout
	if w.job.Version != r.registered.Version || !now.AwaitsBefore() || now.Ended() || now.Before.JobID == "" {
		return false, nil
	}

	allocs, err := newJobWatcher(r.app, r.client, r.job.Namespace, now.Before.JobID).poll(ctx, 0)
	return len(allocs) > 0, err
}

// revert undoes this run's change of the region, and describes the outcome.
func (r *regionRollout) revert(ctx context.Context, f *MonitorOptions) string {
	to, obstacle, err := r.revertTarget(ctx)
	if obstacle != "" {
		return obstacle
	}

	var resp *api.JobRegisterResponse
	if err == nil {
		w := f.Write(r.job.Namespace)
		resp, err = r.client.RevertJob(ctx, r.job.ID, to.Version, &r.registered.Version, w)
	}
	if err != nil {
		_ = r.report(err)
		return "the revert failed"
	}

	fmt.Fprintf(r.app.Out, "Reverted job %q to version %d; the new version is %d.\n", r.job.ID, to.Version,
		resp.Version)
	m := f.newMonitor(r.app, r.client, resp, time.Now())
	m.promotes = true
	status, _ := r.await(ctx, m) // the rollout has failed in any case
	return fmt.Sprintf("reverted to version %d: %s", to.Version, status)
}

// revertTarget returns the version that ran before this run or, if that never became healthy, the last stable one.
// Otherwise it returns why the region is not reverted.
func (r *regionRollout) revertTarget(ctx context.Context) (to *state.Job, obstacle string, err error) {
	history, _, err := r.client.JobVersions(ctx, r.job.ID, api.QueryOptions{Namespace: r.job.Namespace})
	switch {
	case err != nil:
		return nil, "", err
	case len(history.Versions) == 0 || history.Versions[0].Version != r.registered.Version:
		return nil, "no longer the current version", nil
	case r.stored == nil || r.stored.Stop:
		return nil, "not reverted, because no earlier version was running", nil
	}

	if before := r.stored.Rollout; before == nil || before.Status == state.RolloutSuccessful || before.Proven {
		return r.stored, "", nil
	}
	if to = lastStableVersion(history.Versions, nil); to == nil {
		return nil, "not reverted, because no earlier version is stable", nil
	}
	return to, "", nil
}

// passPromotion keeps a rollout waiting while canaries await promotion. It promotes those of a revert itself.
func (m *versionMonitor) passPromotion(ctx context.Context) error {
	if !m.promotes {
		if !m.firstReport("promotion") {
			return nil
		}
		return errors.Join(m.finishCanaries(ctx), m.printf("Waiting for the promotion.\n"))
	}

	all, _, err := m.client.JobDeployments(ctx, m.id, api.QueryOptions{Namespace: m.namespace})
	for _, d := range all {
		if d.JobVersion == m.version && d.JobCreateIndex == m.createIndex {
			_, err = m.client.PromoteDeployment(ctx, d.ID, nil, api.WriteOptions{Namespace: m.namespace})
		}
	}
	if errors.Is(err, api.ErrConflict) { // the deployment has changed since the last poll
		return nil
	}
	return err
}
