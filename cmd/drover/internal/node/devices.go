package node

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/values"
)

// resourceRows returns a table row with the allocated and total amount of each resource of a node.
func resourceRows(n *api.NodeView) [][]string {
	r, u := n.Resources, n.Allocated
	rows := [][]string{
		{"CPU", fmt.Sprintf("%d MHz", u.CPU), fmt.Sprintf("%d MHz", r.CPU)},
		{"Memory", fmt.Sprintf("%d MiB", u.MemoryMB), fmt.Sprintf("%d MiB", r.MemoryMB)},
		{"Disk", fmt.Sprintf("%d MiB", u.DiskMB), fmt.Sprintf("%d MiB", r.DiskMB)},
	}
	if len(r.Cores) > 0 {
		rows = append(rows, []string{"Cores", cli.OrDash(values.FormatCPUList(u.Cores)),
			fmt.Sprintf("%s at %d MHz", values.FormatCPUList(r.Cores), r.MHzPerCore)})
	}
	return rows
}

// writeDevices prints the devices of a node.
func writeDevices(w io.Writer, n *api.NodeView, verbose bool) error {
	if len(n.Resources.Devices) == 0 {
		return nil
	}
	fmt.Fprintln(w, "\nDevices")
	var rows [][]string
	for i := range n.Resources.Devices {
		d := &n.Resources.Devices[i]
		var allocated, unhealthy, all []string
		for _, instance := range d.Instances {
			all = append(all, instance.ID)
			if !instance.Healthy {
				unhealthy = append(unhealthy, strings.TrimSpace(instance.ID+" "+instance.HealthDescription))
			}
		}
		for _, u := range n.Allocated.Devices {
			if u.ID() == d.ID() {
				allocated = append(allocated, u.IDs...)
			}
		}
		slices.Sort(allocated)
		total := fmt.Sprintf("%d", len(all))
		if d.Shared {
			total = "shared"
		}
		row := []string{d.ID(), fmt.Sprintf("%d", len(allocated)), total,
			cli.OrDash(strings.Join(unhealthy, "; "))}
		if verbose {
			row = append(row, strings.Join(all, " "), cli.OrDash(joinPairs(d.Attributes)))
		}
		rows = append(rows, row)
	}
	header := "Device|Allocated|Of|Unhealthy"
	if verbose {
		header += "|Instances|Attributes"
	}
	return cli.WriteTable(w, header, rows)
}

func joinPairs(m map[string]string) string {
	var out []string
	for _, k := range cli.SortedKeys(m) {
		out = append(out, k+"="+m[k])
	}
	return strings.Join(out, " ")
}
