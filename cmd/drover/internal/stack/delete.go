package stack

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
)

// stopPoll is the time between two attempts to delete a stack whose allocations are stopping.
const stopPoll = 500 * time.Millisecond

// deleteOptions holds the flags of `stack delete`.
type deleteOptions struct {
	volumes, yes bool
	timeout      time.Duration
}

func newStackDelete(a *cli.App) *cobra.Command {
	var o deleteOptions
	cmd := &cobra.Command{
		Use:   "delete <stack>",
		Short: "Delete the jobs, secrets and builds of a stack",
		Long: `List the jobs of a stack, the secrets that its Compose project and env files have
stored, and its builds, and delete them after a prompt. Volumes are deleted only
with --volumes, and "drover volume adopt" can undo that for seven days. The secrets
do not return, so keep your own copy of the passwords to the volumes' data.

The command keeps what the stack did not create, such as external volumes, and what
a stored version of another job uses. It also keeps volumes that hold a mounted
directory. It checks your permissions first, and you can repeat it after an
interruption.`,
		Example:    "  drover stack delete shop\n  drover stack delete --volumes --yes shop",
		SuggestFor: []string{"rm", "remove", "purge", "down", "destroy", "uninstall"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			return o.run(ctx, a, c, args[0])
		}),
		ValidArgsFunction: completeStacks(a),
	}
	cmd.Flags().BoolVar(&o.volumes, "volumes", false, "also delete the volumes that the stack has created")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not prompt")
	cmd.Flags().DurationVar(&o.timeout, "timeout", 5*time.Minute, "maximum time to wait for the allocations to stop")
	return cmd
}

func (o *deleteOptions) run(ctx context.Context, a *cli.App, c *api.Client, name string) error {
	plan, err := c.DeleteStack(ctx, name, &api.StackDeleteRequest{DryRun: true, Volumes: o.volumes}, api.WriteOptions{})
	if err != nil {
		return fmt.Errorf("nothing was deleted: %w", err)
	}

	writeItems(a.Out, "To delete:", plan.Items, false)
	if !o.yes {
		writeItems(a.Out, "To keep:", plan.Items, true)
		if err := a.Confirm(fmt.Sprintf("Delete stack %q?", name)); err != nil {
			return fmt.Errorf("%w; nothing was deleted", err)
		}
	}

	done, err := o.await(ctx, a, c, name, &api.StackDeleteRequest{Volumes: o.volumes, Confirmed: plan.Items})
	if err != nil {
		fmt.Fprintln(a.Err, "The deletion is incomplete. To continue it, run the command again.")
		return err
	}

	fmt.Fprintf(a.Out, "Deleted stack %q.\n", name)
	writeItems(a.Out, "Kept:", done.Items, true)
	if slices.ContainsFunc(done.Items, func(x api.StackItem) bool { return x.Kind == "volume" && x.Kept != "" }) {
		fmt.Fprintln(a.Out, "To delete a volume and its data, run:",
			wording.Command("volume delete", a.CurrentNamespace(), "NAME"))
	}
	if len(done.Unconfirmed) > 0 {
		fmt.Fprintf(a.Out, "Allocations may still be running on unreachable nodes, and will stop on reconnection: %s\n",
			strings.Join(done.Unconfirmed, ", "))
	}
	return nil
}

// await repeats the request until the allocations have stopped.
func (o *deleteOptions) await(
	ctx context.Context, a *cli.App, c *api.Client, name string, req *api.StackDeleteRequest,
) (*api.StackDeleteResponse, error) {
	deadline := time.Now().Add(o.timeout)
	for first := true; ; first = false {
		resp, err := c.DeleteStack(ctx, name, req, api.WriteOptions{})
		if err != nil || resp.Stopping == 0 {
			return resp, err
		}

		if first {
			fmt.Fprintln(a.Out, "Waiting for the allocations to stop.")
		}
		if o.timeout > 0 && time.Now().After(deadline) {
			return nil, fmt.Errorf("%s did not stop within %s", cli.Plural(resp.Stopping, "allocation"), o.timeout)
		}
		if err := pause.For(ctx, stopPoll); err != nil {
			return nil, err
		}
	}
}

// writeItems lists the items that are kept, or the others. It prints nothing if there are none.
func writeItems(w io.Writer, heading string, items []api.StackItem, kept bool) {
	for _, item := range items {
		if (item.Kept != "") != kept {
			continue
		}

		if heading != "" {
			fmt.Fprintln(w, heading)
			heading = ""
		}
		if kept {
			item.Name += ", because " + item.Kept
		}
		fmt.Fprintf(w, "  %s %s\n", item.Kind, item.Name)
	}
}
