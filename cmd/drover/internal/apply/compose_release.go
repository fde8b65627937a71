package apply

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/jobchange"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// printSchedules names the periodic jobs of the project's scheduled services.
func (o *applyOptions) printSchedules(w io.Writer) {
	j, when := o.projectJob, ", once the deployment has succeeded"
	if j == nil {
		return
	}
	if o.wait {
		when = ""
	}

	for _, g := range j.TaskGroups {
		if g.Schedule != nil {
			fmt.Fprintf(w, "Service %q runs as the periodic job %q%s.\n", g.Name, j.ScheduleID(g.Name), when)
		}
	}
}

// explainFailedRelease tells what the cluster does next, if the deployment of this apply has failed.
func (o *applyOptions) explainFailedRelease(ctx context.Context, a *cli.App, c *api.Client) {
	if o.storedProject == nil || !o.project.Extended {
		return
	}

	j, _, err := c.Job(ctx, o.projectJob.ID, api.QueryOptions{Namespace: o.projectJob.Namespace})
	if err != nil || j.Version == o.storedProject.Version { // the apply's own error is the one to report
		return
	}
	if len(snaprestore.Advice(j.Job, a.CommandLine)) > 0 {
		return // the monitor has printed the choices
	}
	if r := j.Rollout; r.Failed() && !r.Fresh && !r.AwaitsBefore() && !r.AwaitsSnapshots() {
		fmt.Fprintln(a.Out, "Services without data return to the previous release, if there is one. To return all "+
			"services, run:", a.CommandLine("stack revert", j.Namespace, o.stack))
	}
}

// checkDefaultRevert refuses to choose a version if the newest one is an automatic update. The user may not know of it,
// and mean the release before it. With data, an update that has failed is the exception, because its report recommends
// that command.
func checkDefaultRevert(ctx context.Context, c *api.Client, stack *api.StackView, data bool) error {
	versions := sinceLastChange(stack)
	if len(versions) < 2 || versions[0].Reason == "" {
		return nil
	}

	newest, previous := versions[0], versions[1]
	for _, member := range newest.Jobs {
		exists := slices.ContainsFunc(stack.Jobs, func(j api.JobListItem) bool { return j.ID == member.ID })
		if !exists || slices.Contains(previous.Jobs, member) {
			continue
		}

		history, _, err := c.JobVersions(ctx, member.ID, api.QueryOptions{Namespace: stack.Namespace})
		if err != nil {
			return err
		}
		for _, v := range history.Versions {
			recommended := data && v.Rollout.Failed() && !v.Rollout.Undone
			if v.Version == member.Version && v.SubmittedBy == images.UpdateActor && !recommended {
				return fmt.Errorf("cannot choose a version of stack %q: version %d is an automatic update (%s)\n"+
					"  To undo only that update, pass --to %d. An earlier version undoes it too; list them with %s",
					stack.Name, newest.Version, cli.OneLine(newest.Reason), previous.Version,
					wording.InlineCommand("stack status", stack.Namespace, stack.Name))
			}
		}
	}
	return nil
}

// previousVersion returns the version that a stack is reverted to by default. It skips the releases and the
// automatic updates that did not succeed, and the versions that a confined token has only applied again.
func previousVersion(ctx context.Context, c *api.Client, stack *api.StackView) (*uint64, error) {
	versions := sinceLastChange(stack)
	if len(versions) < 2 {
		return nil, fmt.Errorf("cannot revert stack %q: version %d is its only version", stack.Name,
			versions[0].Version)
	}

	jobs, mustSucceed := map[state.StackJob]*state.Job{}, map[string]bool{}
	for _, j := range stack.Jobs {
		history, _, err := c.JobVersions(ctx, j.ID, api.QueryOptions{Namespace: stack.Namespace})
		if err != nil {
			return nil, err
		}
		for _, v := range history.Versions {
			jobs[state.StackJob{ID: v.ID, Version: v.Version}] = v
		}
		if j.Type == state.JobTypeService && slices.ContainsFunc(history.Versions, isUnreleased) {
			release, err := readRelease(ctx, c, stack.Namespace, j.ID)
			if err != nil {
				return nil, err
			}
			mustSucceed[j.ID] = release.Extended
		}
	}

	failed := func(j state.StackJob) bool {
		return isUnreleased(jobs[j]) && (mustSucceed[j.ID] || jobs[j].UpdatesImages())
	}
	same := func(a, b state.StackJob) bool { return a == b || differsOnlyInConfinement(jobs[a], jobs[b]) }
	newest := versions[0].Jobs
	for _, v := range versions[1:] {
		appliedAgain := !slices.Equal(v.Jobs, newest) && slices.EqualFunc(v.Jobs, newest, same)
		if !appliedAgain && !slices.ContainsFunc(v.Jobs, failed) {
			return &v.Version, nil
		}
	}
	return nil, fmt.Errorf("cannot revert stack %q: no earlier release has succeeded\n  To deploy one anyway, name "+
		"its version with --to", stack.Name)
}

// differsOnlyInConfinement is false if either job is nil.
func differsOnlyInConfinement(a, b *state.Job) bool {
	if a == nil || b == nil || a.SpecEqual(b) {
		return false
	}
	return jobchange.WithoutConfinement(a).SpecEqual(jobchange.WithoutConfinement(b))
}

// isUnreleased reports whether a job, which may be nil, is a service whose deployment has not succeeded.
func isUnreleased(j *state.Job) bool {
	if j == nil || j.Type != state.JobTypeService || j.Rollout == nil {
		return false
	}
	return j.Rollout.Status != state.RolloutSuccessful && !j.Rollout.Proven
}

// sinceLastChange returns the versions of a stack without the rollbacks and renewals that follow its last change, which
// is the one that a user wants to undo.
func sinceLastChange(stack *api.StackView) []state.StackVersion {
	i := slices.IndexFunc(stack.Versions, func(v state.StackVersion) bool { return !v.Derived })
	return stack.Versions[max(i, 0):]
}

// withScheduledRunning returns a request in which each scheduled group has an allocation, so that its plan has a node
// for their volumes.
func withScheduledRunning(req api.ApplyRequest) *api.ApplyRequest {
	req.Jobs = slices.Clone(req.Jobs)
	for i := range req.Jobs {
		j := *req.Jobs[i].Job
		j.TaskGroups = slices.Clone(j.TaskGroups)
		for k := range j.TaskGroups {
			if g := &j.TaskGroups[k]; g.Schedule != nil {
				g.Count, g.Schedule = 1, nil
			}
		}
		req.Jobs[i].Job = &j
	}
	return &req
}
