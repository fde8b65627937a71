package stack

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/state"
)

func memberVersion(v state.StackVersion, id string) (version uint64, found bool) {
	i := slices.IndexFunc(v.Jobs, func(j state.StackJob) bool { return j.ID == id })
	if i < 0 {
		return 0, false
	}
	return v.Jobs[i].Version, true
}

// writeStackChanges prints what each apply of a stack has changed.
func writeStackChanges(ctx context.Context, w io.Writer, c *api.Client, stack *api.StackView) error {
	for i, previous := range stack.Versions[1:] {
		v := stack.Versions[i]
		fmt.Fprintf(w, "\nChanges in version %d\n", v.Version)
		for _, j := range previous.Jobs {
			if _, stays := memberVersion(v, j.ID); !stays {
				fmt.Fprintf(w, "- job %s\n", j.ID)
			}
		}

		for _, j := range v.Jobs {
			if from, existed := memberVersion(previous, j.ID); !existed {
				fmt.Fprintf(w, "+ job %s\n", j.ID)
			} else if from != j.Version {
				d, err := job.Compare(ctx, c, stack.Namespace, j.ID, from, j.Version)
				if err != nil {
					return err
				}
				fmt.Fprintf(w, "~ job %s\n", j.ID)
				d.Write(w, "  ")
			}
		}
	}
	return nil
}

// confirmRevert lists what reverting a stack changes besides images, and prompts on a terminal.
func confirmRevert(
	ctx context.Context, a *cli.App, c *api.Client, stack *api.StackView, to uint64, yes, withData bool,
) error {
	i := slices.IndexFunc(stack.Versions, func(v state.StackVersion) bool { return v.Version == to })
	if i < 0 { // the revert reports it
		return nil
	}

	listed := false
	for _, j := range stack.Jobs {
		version, stays := memberVersion(stack.Versions[i], j.ID)
		_, wasApplied := memberVersion(stack.Versions[0], j.ID)
		if !stays && wasApplied && !j.Stop {
			fmt.Fprintf(a.Out, "Version %d does not have job %q, so reverting stops it.\n", to, j.ID)
			listed = true
		}
		if !stays || version == j.Version {
			continue
		}

		if d, err := job.Compare(ctx, c, stack.Namespace, j.ID, j.Version, version); err != nil {
			fmt.Fprintf(a.Err, "Warning: cannot list the changes of job %q: %v\n", j.ID, err)
			listed = true
		} else if !d.IsKubernetesJob() {
			d.To = to // the number that the user knows
			listed = d.WriteRevert(a.Out) || listed
			if !withData {
				d.WarnOfNewerData(a.Err)
			}
		}
	}
	if !listed || yes {
		return nil
	}

	prompted, err := job.ConfirmRevert(a, "stack", stack.Name, to)
	if err != nil || !prompted {
		return err
	}
	now, _, err := c.Stack(ctx, stack.Name, api.QueryOptions{Namespace: stack.Namespace})
	if err == nil && now.ModifyIndex != stack.ModifyIndex {
		return fmt.Errorf("nothing was reverted because stack %q has changed since the prompt", stack.Name)
	}
	return err
}
