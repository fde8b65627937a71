package alloc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// actionOptions holds the flags of `job action`.
type actionOptions struct {
	execOptions
	jobID, group, allocID string
}

// NewActionCommand returns the `job action` command.
func NewActionCommand(a *cli.App) *cobra.Command {
	var o actionOptions
	cmd := &cobra.Command{
		Use:   "action <action>",
		Short: "Run an action of a job in one of its tasks",
		Long: `Run the command of an action block in a running task, like alloc exec and with
the same permission. The action comes from the job's current version. Without
--alloc, the newest running allocation of the task's group is used. --group and
--task are needed only if several tasks have an action of that name.

Exit codes:
  126  the command could not be started
  127  the command was not found
  Any other exit code is the exit code of the command.`,
		Example: `  drover job action --job cache flush
  drover job action --alloc 8f3c --task redis flush`,
		Args: cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.jobID == "" && o.allocID == "" {
				return errors.New("specify the job with --job, or an allocation with --alloc")
			}
			o.defaultTTY(cmd, a)
			return o.run(cmd.Context(), a, args[0])
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&o.jobID, "job", "", "`job` that defines the action")
	fs.StringVar(&o.group, "group", "", "`group` of the task")
	fs.StringVar(&o.task, "task", "", "`task` that defines the action")
	fs.StringVar(&o.allocID, "alloc", "", "`allocation` to run the action in")
	o.addStreamFlags(cmd)
	return cmd
}

func (o actionOptions) run(ctx context.Context, a *cli.App, name string) error {
	escape, err := o.escapeChar()
	if err != nil {
		return err
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	var target api.AllocListItem
	if o.allocID != "" {
		target, err = o.namedAlloc(ctx, c)
		o.group = target.TaskGroup
	} else {
		var found api.JobListItem
		found, err = a.ResolveJobForWrite(ctx, c, o.jobID)
		target.Namespace, target.JobID = found.Namespace, found.ID
	}
	if err != nil {
		return err
	}
	job, _, err := c.Job(ctx, target.JobID, api.QueryOptions{Namespace: target.Namespace})
	if err != nil {
		return err
	}
	action, err := o.find(job.Job, name)
	if err == nil && o.allocID == "" {
		target, err = runningAlloc(ctx, c, job.Job, action)
	}
	if err != nil {
		return err
	}
	req := api.ExecRequest{AllocID: target.ID, Task: action.Task, Command: action.Command, TTY: o.tty}
	return explainNotRunning(attach(ctx, a, c, req, o.stdin, escape), target.ID)
}

// namedAlloc returns the allocation of --alloc, which must match --job and --group.
func (o actionOptions) namedAlloc(ctx context.Context, c *api.Client) (api.AllocListItem, error) {
	x, err := c.FindAllocation(ctx, o.allocID, api.QueryOptions{})
	if err == nil && (o.jobID != "" && o.jobID != x.JobID || o.group != "" && o.group != x.TaskGroup) {
		err = fmt.Errorf("allocation %s belongs to group %q of job %q; correct or omit --job and --group",
			cli.ShortID(x.ID, false), x.TaskGroup, x.JobID)
	}
	return x, err
}

// Action is an action of a job, with the task that defines it.
type Action struct {
	Name, Group, Task string
	Command           []string // the program and its arguments
}

// Actions returns the actions of a job in the order of its file.
func Actions(job *state.Job) (all []Action) {
	for _, g := range job.TaskGroups {
		for _, t := range g.Tasks {
			for _, a := range t.Actions {
				all = append(all, Action{a.Name, g.Name, t.Name, append([]string{a.Command}, a.Args...)})
			}
		}
	}
	return all
}

// find returns the only action of that name that matches the flags.
func (o actionOptions) find(job *state.Job, name string) (Action, error) {
	all := Actions(job)
	found := slices.DeleteFunc(slices.Clone(all), func(a Action) bool {
		return a.Name != name || o.group != "" && a.Group != o.group || o.task != "" && a.Task != o.task
	})
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return Action{}, fmt.Errorf("several tasks of job %q have the action %q; choose one:%s", job.ID, name,
			listActions(found))
	case len(all) == 0:
		return Action{}, fmt.Errorf("job %q has no actions; add an action block to one of its tasks", job.ID)
	}
	return Action{}, fmt.Errorf("job %q has no matching action %q; its actions are:%s", job.ID, name, listActions(all))
}

// listActions returns one line per action, with the arguments that select it.
func listActions(all []Action) string {
	var b strings.Builder
	for _, a := range all {
		fmt.Fprintf(&b, "\n  --group %s --task %s %s", cli.ShellQuote(a.Group), cli.ShellQuote(a.Task),
			cli.ShellQuote(a.Name))
	}
	return b.String()
}

// runningAlloc returns the newest allocation in which the action's task is running and is not about to stop.
func runningAlloc(ctx context.Context, c *api.Client, job *state.Job, action Action) (api.AllocListItem, error) {
	allocs, _, err := api.All(ctx, cli.JobAllocs(c, job.ID), api.QueryOptions{Namespace: job.Namespace})
	var newest api.AllocListItem
	for _, x := range allocs {
		running := x.ClientStatus == state.ClientRunning && x.TaskStates[action.Task].State == state.TaskRunning
		if x.TaskGroup == action.Group && running && x.DesiredStatus == state.DesiredRun &&
			x.CreateIndex >= newest.CreateIndex {
			newest = x
		}
	}
	if err == nil && newest.ID == "" {
		err = fmt.Errorf("task %q of group %q is not running in any allocation; see `%s`",
			action.Task, action.Group, wording.Command("job status", job.Namespace, job.ID))
	}
	return newest, err
}
