package alloc

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func newAllocStatus(a *cli.App) *cobra.Command {
	var s cli.Output
	var verbose, short bool
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "status [allocation|job]",
		Short:      "List allocations, or show the status of an allocation",
		Example:    "  drover alloc status\n  drover alloc status 8f3c\n  drover alloc status -t '{{.NodeName}}' hello",
		SuggestFor: []string{"list", "ls", "ps", "get", "describe", "inspect"},
		Args:       cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if len(args) == 0 {
				return listAllocs(ctx, r, c, s, verbose)
			}
			return ShowStatus(ctx, r, c, args[0], s, StatusOptions{verbose: verbose, short: short})
		}),
		ValidArgsFunction: a.CompleteAllocs,
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddFilterFlags(cmd)
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show full IDs")
	cmd.Flags().BoolVar(&short, "short", false, "omit the tasks and their events")
	cli.AddIgnoredFlags(cmd.Flags(), "stats")
	return cmd
}

// usageTimeout limits how long to wait for a node to report an allocation's resource usage.
const usageTimeout = 2 * time.Second

// StatusOptions selects how much detail ShowStatus prints.
type StatusOptions struct {
	verbose, short bool
	usage          *api.AllocStats // set for a running allocation
}

func listAllocs(ctx context.Context, r *cli.Query, c *api.Client, s cli.Output, verbose bool) error {
	allocs, err := cli.FetchAll(ctx, r, r.ListOptions(), c.Allocations)
	if err != nil {
		return err
	}
	l := NewList(allocs, verbose, true)
	l.Empty = "No allocations found. Use `drover job status` to list jobs."
	return cli.PrintList(r.App.Out, s, l)
}

// ShowStatus prints the status of the allocation that matches prefix.
func ShowStatus(ctx context.Context, r *cli.Query, c *api.Client, prefix string, s cli.Output, o StatusOptions) error {
	found, err := cli.Find(ctx, r, api.QueryOptions{}, prefix, cli.AllocFinder(c))
	if err != nil {
		return err
	}
	q := api.QueryOptions{Namespace: found.Namespace}
	x, err := cli.FetchOne(ctx, r, q, found.ID, c.Allocation)
	if err != nil {
		return err
	}
	return s.PrintNamed(r.App.Out, x, x.ID, func(w io.Writer) error {
		if x.ClientStatus == state.ClientRunning && !o.short {
			ctx, cancel := context.WithTimeout(ctx, usageTimeout)
			defer cancel()
			if o.usage, err = c.AllocationStats(ctx, x.ID); err != nil {
				o.usage = &api.AllocStats{} // the node did not respond; list the tasks without metrics
			}
		}
		return writeAlloc(w, x, o)
	})
}

func allocFields(x *api.AllocView, o StatusOptions) []string {
	pairs := []string{
		"ID", cli.ShortID(x.ID, o.verbose), "Name", x.Name,
		"Node ID", cli.ShortID(x.NodeID, o.verbose), "Node Name", x.NodeName,
		"Job ID", x.JobID, "Job Version", strconv.FormatUint(x.JobVersion, 10),
		"Client Status", x.ClientStatus,
		"Client Description", cli.OrDash(SimplifyCheckNames(x.ClientDescription)),
		"Desired Status", x.DesiredStatus,
		"Desired Description", cli.OrDash(SimplifyCheckNames(x.DesiredDescription)),
		"Resources", FormatResources(&x.Resources),
		"Created", cli.Time(x.CreateTime), "Modified", cli.Time(x.ModifyTime),
	}
	pairs = append(pairs, readinessFields(x)...)
	if x.Resizing() && x.IsToRun() {
		pairs = append(pairs, "Resizing", cmp.Or(x.ResizeError(), "in progress"))
	}
	for _, optional := range [][2]string{{"Address", x.Address},
		{"Replaces", cli.ShortID(x.PreviousAllocation, o.verbose)},
		{"Replaced By", cli.ShortID(x.NextAllocation, o.verbose)}} {
		if optional[1] != "" {
			pairs = append(pairs, optional[:]...)
		}
	}
	if p := x.Preemption; p != nil && len(p.PreemptedAllocations) > 0 {
		pairs = append(pairs, "Preempted", FormatIDs(p.PreemptedAllocations, o.verbose))
	}
	if by := x.PreemptedFor(); by != "" {
		pairs = append(pairs, "Preempted By", cli.ShortID(by, o.verbose))
	}
	return pairs
}

func writeAlloc(w io.Writer, x *api.AllocView, o StatusOptions) error {
	if err := cli.WriteKeyValues(w, allocFields(x, o)...); err != nil {
		return err
	}
	if len(x.Ports) > 0 {
		var rows [][]string
		for _, p := range x.Ports {
			rows = append(rows, []string{
				p.Label, net.JoinHostPort(p.HostIP, strconv.Itoa(p.HostPort)), strconv.Itoa(p.To),
			})
		}
		fmt.Fprintln(w)
		if err := cli.WriteTable(w, "Port|Address|To", rows); err != nil {
			return err
		}
	}
	if o.short {
		return nil
	}
	if o.usage != nil {
		if err := writeTaskUsage(w, x, o.usage); err != nil {
			return err
		}
	}
	for _, name := range tasksInStartOrder(x) {
		if err := writeTask(w, name, taskOf(x, name), x.TaskStates[name]); err != nil {
			return err
		}
		if err := writeChecks(w, x.TaskStates[name].Checks); err != nil {
			return err
		}
		writeCrash(w, name, x.TaskStates[name].Crash)
	}
	if len(x.TaskStates) == 0 {
		_, err := fmt.Fprintln(w, "\nThe node has not reported the status of this allocation yet.")
		return err
	}
	if x.ClientStatus == state.ClientFailed {
		_, err := fmt.Fprintf(w, "\nLogs: %s\n",
			wording.Command("alloc logs --stderr", x.Namespace, cli.ShortID(x.ID, false)))
		return err
	}
	return nil
}

// FormatIDs formats a list of IDs, which are shortened unless verbose is set.
func FormatIDs(ids []string, verbose bool) string {
	var out []string
	for _, id := range ids {
		out = append(out, cli.ShortID(id, verbose))
	}
	return strings.Join(out, ", ")
}

// writeTaskUsage prints the uptime and current resource usage of the running tasks.
func writeTaskUsage(w io.Writer, x *api.AllocView, stats *api.AllocStats) error {
	now := stats.Timestamp // use the node's clock, which also set StartedAt
	if now == 0 {
		now = time.Now().UnixNano()
	}
	var rows [][]string
	for _, name := range cli.SortedKeys(x.TaskStates) {
		t := x.TaskStates[name]
		if t.State != state.TaskRunning {
			continue
		}
		row := []string{name, time.Duration(max(0, now-t.StartedAt)).Round(time.Second).String(), "-", "-", "-"}
		if u, known := stats.Tasks[name]; known {
			cells := usageCells(u.ResourceUsage)
			row[2] = cells[0]
			row[3] = cells[2]
			row[4] = cells[3]
		}
		rows = append(rows, row)
	}
	fmt.Fprintln(w)
	if err := cli.WriteTable(w, "Task|Uptime|CPU|Memory|Of", rows); err != nil {
		return err
	}
	return writeDisk(w, stats.Disk)
}

// taskOf returns the specification of an allocation's task, or an empty task if it is not available.
func taskOf(x *api.AllocView, name string) *state.Task {
	if x.Job != nil {
		if g := x.Job.Group(x.TaskGroup); g != nil {
			if i := slices.IndexFunc(g.Tasks, func(t state.Task) bool { return t.Name == name }); i >= 0 {
				return &g.Tasks[i]
			}
		}
	}
	return &state.Task{}
}

// tasksInStartOrder returns the names of an allocation's tasks in lifecycle order.
func tasksInStartOrder(x *api.AllocView) []string {
	hooks := []string{state.HookPrestart, "", state.HookPoststart, state.HookPoststop}
	rank := func(name string) int { return slices.Index(hooks, taskOf(x, name).Hook()) }
	names := cli.SortedKeys(x.TaskStates)
	slices.SortStableFunc(names, func(a, b string) int { return rank(a) - rank(b) })
	return names
}

// writeTask prints the state of a task and its events, newest first.
func writeTask(w io.Writer, name string, spec *state.Task, t state.TaskState) error {
	hook := ""
	switch {
	case spec.Sidecar():
		hook = fmt.Sprintf(" (%s sidecar)", spec.Hook())
	case spec.OneShot():
		hook = fmt.Sprintf(" (%s)", spec.Hook())
	}
	status := t.State
	if t.Failed {
		status += " (failed)"
	}
	if t.Restarts > 0 {
		status += ", restarted " + cli.Plural(t.Restarts, "time")
	}
	fmt.Fprintf(w, "\nTask %q%s is %s\n", name, hook, status)
	var rows [][]string
	deduper := MessageDeduper{}
	for i := len(t.Events) - 1; i >= 0; i-- {
		e := t.Events[i]
		rows = append(rows, []string{cli.Time(e.Time), e.Type, deduper.Event(e)})
	}
	return cli.WriteTable(w, "Time|Type|Description", rows)
}

// MaxReasons limits how many failure reasons are listed.
const MaxReasons = 10

// IsTerminal reports whether an allocation has finished running.
func IsTerminal(x api.AllocListItem) bool {
	return x.ClientStatus == state.ClientComplete || x.ClientStatus == state.ClientFailed ||
		x.ClientStatus == state.ClientLost
}

// FormatResources formats the resources that an allocation holds.
func FormatResources(r *state.AllocResources) string {
	text := fmt.Sprintf("%d MHz, %d MiB memory", r.CPU, r.MemoryMB)
	switch {
	case r.MemoryMaxMB >= state.AllMemoryMB:
		text += " (up to all of the node's memory)"
	case r.MemoryMaxMB > 0:
		text += fmt.Sprintf(" (up to %d)", r.MemoryMaxMB)
	}
	text += fmt.Sprintf(", %d MiB disk", r.DiskMB)
	if len(r.Cores) > 0 {
		text += ", cores " + values.FormatCPUList(r.Cores)
	}
	for i := range r.Devices {
		text += ", " + r.Devices[i].ID() + " " + strings.Join(r.Devices[i].IDs, " ")
	}
	return text
}
