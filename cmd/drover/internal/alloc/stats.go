package alloc

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newAllocStats(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Timestamp"}
	r := &cli.Query{App: a}
	var since cli.SinceFlag
	cmd := &cobra.Command{
		Use:   "stats <allocation|job>",
		Short: "Show the resource usage of an allocation",
		Long: `Show the current resource usage of an allocation's running tasks, or their usage
history with --since. Nodes retain one hour of history at 10-second resolution and
3 days at 5-minute resolution. Use --json to print every sample.`,
		Example: `  drover alloc stats hello
  drover alloc stats -w 8f3c
  drover alloc stats --since 1h 8f3c
  drover alloc stats -t '{{.ResourceUsage.CpuStats.Percent}}' 8f3c`,
		SuggestFor: []string{"usage", "top", "metrics"},
		Args:       cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return showAllocStats(cmd.Context(), a, s, since, args[0])
		},
		ValidArgsFunction: a.CompleteAllocs,
	}
	s.AddJSONFlags(cmd)
	r.AddWatchFlag(cmd)
	cmd.Flags().Var(&since, "since",
		"show the usage history since a `time` or duration, such as 1h or 2026-01-02T15:04:05")
	return cmd
}

func showAllocStats(ctx context.Context, a *cli.App, s cli.Output, since cli.SinceFlag, ref string) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	x, err := a.ResolveAlloc(ctx, c, ref, false)
	if err != nil {
		return err
	}
	stats, err := c.AllocationStatsSince(ctx, x.ID, since.Duration())
	if err != nil {
		return err
	}
	return s.Print(a.Out, stats, func(w io.Writer) error {
		if stats.History != nil {
			return writeUsageHistory(w, stats.History)
		}
		if len(stats.Tasks) == 0 {
			_, err := fmt.Fprintf(w, "Allocation %s has no running tasks.\n", cli.ShortID(x.ID, false))
			return err
		}
		var rows [][]string
		for _, name := range cli.SortedKeys(stats.Tasks) {
			rows = append(rows, append([]string{name}, usageCells(stats.Tasks[name].ResourceUsage)...))
		}
		if err := cli.WriteTable(w, "Task|CPU|CPU Time|Memory|Of|Cache|Processes|Throttled", rows); err != nil {
			return err
		}
		return writeDisk(w, stats.Disk)
	})
}

// writeDisk prints an allocation's ephemeral disk usage, if the node reports it.
func writeDisk(w io.Writer, d *api.DiskStats) error {
	if d == nil {
		return nil
	}
	text := cli.Bytes(d.Directory + d.WritableLayers)
	if d.Limit > 0 {
		text += " of " + cli.Bytes(d.Limit)
	} else {
		text += ", no limit"
	}
	if d.WritableLayers > 0 {
		text += fmt.Sprintf(" (writable layers: %s)", cli.Bytes(d.WritableLayers))
	}
	_, err := fmt.Fprintf(w, "Ephemeral disk: %s\n", text)
	return err
}

// usageCells returns the table cells for a task's resource usage.
func usageCells(u api.ResourceUsage) []string {
	limit := "-"
	if u.MemoryStats.Limit > 0 {
		limit = cli.Bytes(u.MemoryStats.Limit)
	}
	throttled := "-"
	if u.CpuStats.ThrottledPeriods > 0 {
		throttled = fmt.Sprintf("%d times, %s",
			u.CpuStats.ThrottledPeriods, time.Duration(u.CpuStats.ThrottledTime).Round(time.Millisecond))
	}
	return []string{
		FormatCPU(u.CpuStats), time.Duration(u.CpuStats.TotalNanos).Round(10 * time.Millisecond).String(),
		cli.Bytes(u.MemoryStats.Usage), limit,
		cli.Bytes(u.MemoryStats.Cache), strconv.FormatUint(u.Processes, 10), throttled,
	}
}

// FormatCPU formats CPU usage as a percentage of one core, and in MHz if the clock speed is known.
func FormatCPU(u api.CPUStats) string {
	if u.TotalTicks == 0 && u.Percent > 0 {
		return fmt.Sprintf("%.1f%%", u.Percent)
	}
	return fmt.Sprintf("%.1f%% (%.0f MHz)", u.Percent, u.TotalTicks)
}
