package alloc

import (
	"io"
	"net"
	"sort"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewList returns a list of allocations, newest first. Set jobs if they may belong to several jobs.
func NewList(allocs []api.AllocListItem, verbose, jobs bool) cli.List[api.AllocListItem] {
	sort.SliceStable(allocs, func(i, j int) bool {
		if allocs[i].CreateIndex != allocs[j].CreateIndex {
			return allocs[i].CreateIndex > allocs[j].CreateIndex
		}
		return allocs[i].Index < allocs[j].Index
	})
	l := cli.List[api.AllocListItem]{Items: allocs, Name: func(x api.AllocListItem) string { return x.ID }}
	add := func(header string, dropOrder int, cell func(api.AllocListItem) string) {
		l.Columns = append(l.Columns, cli.Column[api.AllocListItem]{Header: header, DropOrder: dropOrder, Cell: cell})
	}
	addWide := func(header string, cell func(api.AllocListItem) string) {
		l.Columns = append(l.Columns, cli.Column[api.AllocListItem]{Header: header, Wide: true, Cell: cell})
	}
	add("ID", 0, func(x api.AllocListItem) string { return cli.ShortID(x.ID, verbose) })
	addWide("Name", func(x api.AllocListItem) string { return x.Name })
	add("Node ID", 7, func(x api.AllocListItem) string { return cli.ShortID(x.NodeID, verbose) })
	add("Node", 0, func(x api.AllocListItem) string { return x.NodeName })
	if jobs {
		addWide("Namespace", func(x api.AllocListItem) string { return x.Namespace })
		add("Job ID", 0, func(x api.AllocListItem) string { return x.JobID })
	}
	add("Task Group", 1, func(x api.AllocListItem) string { return x.TaskGroup })
	add("Version", 4, func(x api.AllocListItem) string { return strconv.FormatUint(x.JobVersion, 10) })
	add("Desired", 5, func(x api.AllocListItem) string { return x.DesiredStatus })
	add("Status", 0, func(x api.AllocListItem) string { return x.ClientStatus })
	addTime := func(header string, dropOrder int, at func(api.AllocListItem) int64) {
		l.Columns = append(l.Columns, cli.Column[api.AllocListItem]{Header: header, DropOrder: dropOrder, Time: at})
	}
	addTime("Created", 2, func(x api.AllocListItem) int64 { return x.CreateTime })
	addTime("Modified", 6, func(x api.AllocListItem) int64 { return x.ModifyTime })
	addWide("Address", func(x api.AllocListItem) string { return cli.OrDash(x.Address) })
	addWide("Ports", formatPorts)
	addWide("Description", func(x api.AllocListItem) string {
		return cli.OrDash(SimplifyCheckNames(x.ClientDescription))
	})
	add("Restarts", 3, func(x api.AllocListItem) string { return strconv.Itoa(restartCount(x)) })
	return l
}

// restartCount returns the total number of task restarts in an allocation.
func restartCount(x api.AllocListItem) int {
	n := 0
	for _, t := range x.TaskStates {
		n += t.Restarts
	}
	return n
}

// formatPorts returns the ports of an allocation, such as "http=10.0.0.1:20312".
func formatPorts(x api.AllocListItem) string {
	var out []string
	for _, p := range x.Ports {
		out = append(out, p.Label+"="+net.JoinHostPort(p.HostIP, strconv.Itoa(p.HostPort)))
	}
	return cli.OrDash(strings.Join(out, " "))
}

// WriteTable prints a table of allocations as part of a status page.
func WriteTable(w io.Writer, allocs []api.AllocListItem, verbose, jobs bool) error {
	return NewList(allocs, verbose, jobs).WriteTable(w, false)
}
