package alloc

import (
	"fmt"
	"io"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

// historyRows is about how many rows the history of a task has: as many as a screen.
const historyRows = 20

// writeUsage prints what tasks have used, several steps a row.
func writeUsage(w io.Writer, h *api.UsageHistory) error {
	var rows [][]string
	for _, task := range cli.SortedKeys(h.Series) {
		points := h.Series[task]
		each := max(1, (len(points)+historyRows-1)/historyRows)
		for len(points) > 0 {
			n := min(each, len(points))
			rows = append(rows, append([]string{task}, historyCells(h, points[:n])...))
			points = points[n:]
		}
	}
	if len(rows) == 0 {
		_, err := fmt.Fprintln(w, "Nothing was measured: there is a value every 10 seconds while tasks run.")
		return err
	}
	return cli.WriteTable(w, "Task|From|CPU|Highest|Memory|Highest|Network|Disk", rows)
}

// historyCells sums some steps up.
func historyCells(h *api.UsageHistory, points []api.UsagePoint) []string {
	var cpu, memory, net, disk, topCPU, topMemory uint64
	for _, p := range points {
		cpu, memory = cpu+p.CPU, memory+p.Memory
		net = net + p.NetIn + p.NetOut
		disk = disk + p.DiskRead + p.DiskWritten
		topCPU = max(topCPU, p.CPUMax)
		topMemory = max(topMemory, p.MemoryMax)
	}
	n := uint64(len(points))
	share := func(thousandths uint64) string {
		percent := float64(thousandths) / 10
		return FormatCPU(api.CPUStats{Percent: percent, TotalTicks: percent / 100 * float64(h.MHz)})
	}
	return []string{
		humanize.Time(points[0].Time * 1e9), share(cpu / n), share(topCPU), humanize.Bytes(memory / n << 10),
		humanize.Bytes(topMemory << 10),
		humanize.Bytes(net/n) + "/s", humanize.Bytes(disk/n) + "/s",
	}
}
