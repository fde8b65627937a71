package stack

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/jobchange"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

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
			release, err := job.CurrentRelease(ctx, c, stack.Namespace, j.ID)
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

// printUnreverted names the variables whose values differ from those that the pods of a stack version had.
func printUnreverted(ctx context.Context, w io.Writer, c *api.Client, stack *api.StackView, version uint64) error {
	i := slices.IndexFunc(stack.Versions, func(v state.StackVersion) bool { return v.Version == version })
	if i < 0 {
		return nil
	}

	paths := map[string]bool{}
	for _, member := range stack.Versions[i].Jobs {
		versions, _, err := c.JobVersions(ctx, member.ID, api.QueryOptions{Namespace: stack.Namespace})
		if err != nil {
			return err
		}
		for _, v := range versions.Versions {
			if v.Version == member.Version {
				addChangedPaths(paths, v, versions.Versions[0])
			}
		}
	}

	for _, path := range cli.SortedKeys(paths) {
		fmt.Fprintf(w, "Variable %s has changed since, and is not reverted. To restore it, see %s and %s.\n", path,
			wording.InlineCommand("var history", stack.Namespace, path),
			wording.InlineCommand("var revert", stack.Namespace, path))
	}
	return nil
}

func addChangedPaths(paths map[string]bool, before, after *state.Job) {
	for group, all := range before.PodVariables {
		for _, had := range all {
			if has := after.PodVariable(group, had.Path); has != nil && has.Revision != had.Revision {
				paths[had.Path] = true
			}
		}
	}
}
