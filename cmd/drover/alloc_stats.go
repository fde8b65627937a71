package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

func newAllocStats(a *app) *cobra.Command {
	s := output{example: "Timestamp"}
	r := &query{app: a}
	var since sinceFlag
	cmd := &cobra.Command{
		Use:   "stats <allocation|job>",
		Short: "Show the resource usage of an allocation",
		Long: `Show what the running tasks of an allocation use now or, with --since, what they
have used. Nodes remember an hour in steps of 10 seconds, and 3 days in steps of
5 minutes; --json prints every step.`,
		Example: `  drover alloc stats hello
  drover alloc stats -w 8f3c
  drover alloc stats --since 1h 8f3c
  drover alloc stats -t '{{.ResourceUsage.CpuStats.Percent}}' 8f3c`,
		SuggestFor: []string{"usage", "top", "metrics"},
		Args:       arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return showAllocStats(cmd.Context(), a, s, since, args[0])
		},
		ValidArgsFunction: a.completeAllocs,
	}
	s.addProgramFlags(cmd)
	r.addWatch(cmd)
	cmd.Flags().Var(&since, "since", "what was used since a `time` or duration: 1h or 2026-01-02T15:04:05")
	return cmd
}

func showAllocStats(ctx context.Context, a *app, s output, since sinceFlag, word string) error {
	c, err := a.client()
	if err != nil {
		return err
	}
	x, err := a.pickAlloc(ctx, c, word, false)
	if err != nil {
		return err
	}
	stats, err := c.AllocationStatsSince(ctx, x.ID, since.past())
	if err != nil {
		return err
	}
	return s.print(a.out, stats, func(w io.Writer) error {
		if stats.History != nil {
			return writeUsage(w, stats.History)
		}
		if len(stats.Tasks) == 0 {
			_, err := fmt.Fprintf(w, "Allocation %s has no running tasks.\n", shortID(x.ID, false))
			return err
		}
		var rows [][]string
		for _, name := range sortedKeys(stats.Tasks) {
			rows = append(rows, append([]string{name}, usageCells(stats.Tasks[name].ResourceUsage)...))
		}
		if err := table(w, "Task|CPU|CPU Time|Memory|Of|Cache|Processes|Throttled", rows); err != nil {
			return err
		}
		return writeDisk(w, stats.Disk)
	})
}

// writeDisk shows how much of its ephemeral disk an allocation uses, if the node reports that.
func writeDisk(w io.Writer, d *api.DiskStats) error {
	if d == nil {
		return nil
	}
	text := bytesOf(d.Directory + d.WritableLayers)
	if d.Limit > 0 {
		text += " of " + bytesOf(d.Limit)
	} else {
		text += ", no limit"
	}
	if d.WritableLayers > 0 {
		text += fmt.Sprintf(" (writable layers: %s)", bytesOf(d.WritableLayers))
	}
	_, err := fmt.Fprintf(w, "Ephemeral disk: %s\n", text)
	return err
}

// usageCells are the columns of what is used.
func usageCells(u api.ResourceUsage) []string {
	limit := "-"
	if u.MemoryStats.Limit > 0 {
		limit = bytesOf(u.MemoryStats.Limit)
	}
	throttled := "-"
	if u.CpuStats.ThrottledPeriods > 0 {
		throttled = fmt.Sprintf("%d times, %s",
			u.CpuStats.ThrottledPeriods, time.Duration(u.CpuStats.ThrottledTime).Round(time.Millisecond))
	}
	return []string{
		cpuCell(u.CpuStats), time.Duration(u.CpuStats.TotalNanos).Round(10 * time.Millisecond).String(),
		bytesOf(u.MemoryStats.Usage), limit,
		bytesOf(u.MemoryStats.Cache), strconv.FormatUint(u.Processes, 10), throttled,
	}
}

// cpuCell is the CPU usage in percent of a core, and in MHz if the speed is known.
func cpuCell(u api.CPUStats) string {
	if u.TotalTicks == 0 && u.Percent > 0 {
		return fmt.Sprintf("%.1f%%", u.Percent)
	}
	return fmt.Sprintf("%.1f%% (%.0f MHz)", u.Percent, u.TotalTicks)
}
