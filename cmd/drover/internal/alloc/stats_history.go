package alloc

import (
	"fmt"
	"io"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// historyRows is the maximum number of rows per task in the usage history, chosen to fit on one screen.
const historyRows = 20

// writeUsageHistory prints the resource usage history of each task, aggregating several samples per row.
func writeUsageHistory(w io.Writer, h *api.UsageHistory) error {
	var rows [][]string
	for _, task := range cli.SortedKeys(h.Series) {
		points := h.Series[task]
		perRow := max(1, (len(points)+historyRows-1)/historyRows)
		for len(points) > 0 {
			n := min(perRow, len(points))
			rows = append(rows, append([]string{task}, historyCells(h, points[:n])...))
			points = points[n:]
		}
	}
	if len(rows) == 0 {
		_, err := fmt.Fprintln(w,
			"No usage data is available. Usage is sampled every 10 seconds while tasks are running.")
		return err
	}
	return cli.WriteTable(w, "Task|From|CPU|Highest|Memory|Highest|Network|Disk", rows)
}

// historyCells returns the table cells with the averages and peaks of points.
func historyCells(h *api.UsageHistory, points []api.UsagePoint) []string {
	var cpu, memory, net, disk, peakCPU, peakMemory uint64
	for _, p := range points {
		cpu += p.CPU
		memory += p.Memory
		net += p.NetIn + p.NetOut
		disk += p.DiskRead + p.DiskWritten
		peakCPU = max(peakCPU, p.CPUMax)
		peakMemory = max(peakMemory, p.MemoryMax)
	}
	n := uint64(len(points))
	formatCPU := func(thousandths uint64) string {
		percent := float64(thousandths) / 10
		return FormatCPU(api.CPUStats{Percent: percent, TotalTicks: percent / 100 * float64(h.MHz)})
	}
	return []string{
		cli.Time(points[0].Time * 1e9), formatCPU(cpu / n), formatCPU(peakCPU), cli.Bytes(memory / n << 10),
		cli.Bytes(peakMemory << 10),
		cli.Bytes(net/n) + "/s", cli.Bytes(disk/n) + "/s",
	}
}
