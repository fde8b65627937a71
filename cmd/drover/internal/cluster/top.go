package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

const (
	// topAtOnce is how many nodes are asked at a time.
	topAtOnce = 16
	// topWait bounds how long a node may take to answer.
	topWait = 5 * time.Second
)

// topOptions are the flags of `top`.
type topOptions struct {
	once bool
	sort string
	rows int
}

// NewTopCommand returns the `top` command.
func NewTopCommand(a *cli.App) *cobra.Command {
	var s cli.Output
	var o topOptions
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "top [nodes|allocs|jobs]",
		Short: "Show the current resource usage",
		Long: `Show the current resource usage of nodes (the default), allocations or jobs, the
busiest first. On a terminal the display refreshes until interrupted, unless you
pass --once. Nodes that do not answer are listed without figures.`,
		Example:    "  drover top\n  drover top allocs\n  drover top jobs --sort memory --once",
		SuggestFor: []string{"stats", "usage"},
		ValidArgs:  []string{"nodes", "allocs", "jobs"},
		Args:       cli.RangeArgs(0, 1),
		PreRunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains([]string{"cpu", "memory", "name"}, o.sort) {
				return fmt.Errorf("--sort must be cpu, memory or name, not %q", o.sort)
			}
			if !cmd.Flags().Changed("watch") {
				r.Watching = !o.once && !s.MachineReadable() && a.IsTerminal()
			}
			return nil
		},
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			what := "nodes"
			if len(args) == 1 {
				what = args[0]
			}
			switch what {
			case "nodes", "node":
				return topNodes(ctx, r, c, s, o)
			case "allocs", "alloc":
				return topAllocs(ctx, r, c, s, o)
			case "jobs", "job":
				return topJobs(ctx, r, c, s, o)
			}
			return fmt.Errorf("invalid argument %q: must be nodes, allocs or jobs", what)
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.once, "once", false, "print once and exit")
	cmd.Flags().StringVar(&o.sort, "sort", "cpu", "`column` to sort by: cpu, memory or name")
	cmd.Flags().IntVarP(&o.rows, "rows", "n", 0, "only the first `N` rows (default all)")
	return cmd
}

// nodeUsage is a row of `top nodes`.
type nodeUsage struct {
	ID        string
	Name      string
	Status    string
	Allocs    int
	HostStats *api.HostStats `json:",omitempty"`
	Error     string         `json:",omitempty"` // why there are no figures
}

// usedBy is a row of `top allocs` and `top jobs`.
type usedBy struct {
	ID        string
	Name      string
	Namespace string
	NodeName  string `json:",omitempty"`
	Copies    int    `json:",omitempty"`
	api.ResourceUsage
}

// asked asks every node that is not down.
func asked(ctx context.Context, nodes []api.NodeListItem, ask func(ctx context.Context, i int, n api.NodeListItem)) {
	var g errgroup.Group
	g.SetLimit(topAtOnce)
	for i, n := range nodes {
		if n.Status == state.NodeStatusDown {
			continue
		}
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, topWait)
			defer cancel()
			ask(ctx, i, n)
			return nil
		})
	}
	_ = g.Wait() // they return none
}

func topNodes(ctx context.Context, r *cli.Query, c *api.Client, s cli.Output, o topOptions) error {
	nodes, err := cli.FetchAll(ctx, r, api.QueryOptions{}, c.Nodes)
	if err != nil {
		return err
	}
	rows := make([]nodeUsage, len(nodes))
	for i, n := range nodes {
		rows[i] = nodeUsage{ID: n.ID, Name: n.Name, Status: n.Status, Allocs: n.Allocs}
	}
	asked(ctx, nodes, func(ctx context.Context, i int, n api.NodeListItem) {
		stats, err := c.HostStats(ctx, api.AgentRef{Node: n.ID})
		if err != nil {
			rows[i].Error = humanize.BriefError(err)
			return
		}
		rows[i].HostStats = stats
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	figure := func(n nodeUsage) (cpu, memory float64, name string) {
		if n.HostStats == nil {
			return -1, -1, n.Name
		}
		return n.HostStats.CPUPercent, float64(n.HostStats.MemUsed), n.Name
	}
	r.Index = 0 // usage changes without the state, so --watch must poll
	return cli.PrintList(r.App.Out, s, cli.List[nodeUsage]{
		Items: ordered(o, rows, figure), Empty: "No nodes.", Name: func(n nodeUsage) string { return n.ID },
		Columns: nodeUsageColumns(),
	})
}

func nodeUsageColumns() []cli.Column[nodeUsage] {
	figure := func(f func(h *api.HostStats) string) func(nodeUsage) string {
		return func(n nodeUsage) string {
			if n.HostStats == nil {
				return "-"
			}
			return f(n.HostStats)
		}
	}
	return []cli.Column[nodeUsage]{
		{Header: "Node ID", Cell: func(n nodeUsage) string { return humanize.ShortID(n.ID, false) }},
		{Header: "Name", Cell: func(n nodeUsage) string { return n.Name }},
		{Header: "Status", Cell: func(n nodeUsage) string { return n.Status }},
		{Header: "CPU", Cell: figure(func(h *api.HostStats) string { return fmt.Sprintf("%.1f%%", h.CPUPercent) })},
		{Header: "Load", Cell: figure(func(h *api.HostStats) string { return fmt.Sprintf("%.2f", h.Load1) })},
		{Header: "Memory", Cell: figure(func(h *api.HostStats) string { return humanize.Bytes(h.MemUsed) })},
		{Header: "Of", Cell: figure(func(h *api.HostStats) string { return humanize.Bytes(h.MemTotal) })},
		{Header: "Disk", Cell: figure(func(h *api.HostStats) string { return humanize.Bytes(h.DiskUsed) })},
		{Header: "Of Disk", Wide: true, Cell: figure(func(h *api.HostStats) string {
			return humanize.Bytes(h.DiskTotal)
		})},
		{Header: "Allocs", Cell: func(n nodeUsage) string { return strconv.Itoa(n.Allocs) }},
		{Header: "Error", Wide: true, Cell: func(n nodeUsage) string { return humanize.OrDash(n.Error) }},
	}
}

// ordered sorts the rows and keeps the first ones.
func ordered[T any](o topOptions, rows []T, figure func(T) (cpu, memory float64, name string)) []T {
	slices.SortStableFunc(rows, func(x, y T) int {
		xc, xm, xn := figure(x)
		yc, ym, yn := figure(y)
		switch o.sort {
		case "cpu":
			return cmp.Or(cmp.Compare(yc, xc), cmp.Compare(xn, yn))
		case "memory":
			return cmp.Or(cmp.Compare(ym, xm), cmp.Compare(xn, yn))
		}
		return cmp.Compare(xn, yn)
	})
	if o.rows > 0 && len(rows) > o.rows {
		rows = rows[:o.rows]
	}
	return rows
}

// allocUsage asks all nodes for the usage of their allocations. silent names those that did not answer.
func allocUsage(
	ctx context.Context, r *cli.Query, c *api.Client,
) (copies []usedBy, jobs map[string]string, silent []string, err error) {
	nodes, err := cli.FetchAll(ctx, r, api.QueryOptions{}, c.Nodes)
	if err != nil {
		return nil, nil, nil, err
	}
	var mu sync.Mutex
	used := map[string]api.AllocStats{}
	asked(ctx, nodes, func(ctx context.Context, i int, n api.NodeListItem) {
		stats, err := c.MachineStats(ctx, api.AgentRef{Node: n.ID})
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			silent = append(silent, n.Name)
			return
		}
		for id, u := range stats.Allocs {
			used[id] = u
		}
	})
	if ctx.Err() != nil {
		return nil, nil, nil, ctx.Err()
	}
	allocs, err := cli.FetchAll(ctx, r, api.QueryOptions{}, c.Allocations)
	if err != nil {
		return nil, nil, nil, err
	}
	r.Index = 0 // usage changes without the state, so --watch must poll
	jobs = map[string]string{}
	for _, x := range allocs {
		if u, ok := used[x.ID]; ok {
			copies = append(copies, usedBy{ID: x.ID, Name: x.Name, Namespace: x.Namespace, NodeName: x.NodeName,
				ResourceUsage: u.ResourceUsage})
			jobs[x.ID] = x.JobID
		}
	}
	slices.Sort(silent)
	return copies, jobs, silent, nil
}

func usedFigure(u usedBy) (cpu, memory float64, name string) {
	return u.CpuStats.Percent, float64(u.MemoryStats.Usage), u.Name
}

// unansweredNote names the nodes that did not answer.
func unansweredNote(silent []string) func(io.Writer) error {
	if len(silent) == 0 {
		return nil
	}
	return func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "\nNo answer from %s: %s\n", humanize.Plural(len(silent), "node"),
			strings.Join(silent, ", "))
		return err
	}
}

func topAllocs(ctx context.Context, r *cli.Query, c *api.Client, s cli.Output, o topOptions) error {
	copies, _, silent, err := allocUsage(ctx, r, c)
	if err != nil {
		return err
	}
	return cli.PrintList(r.App.Out, s, cli.List[usedBy]{
		Items: ordered(o, copies, usedFigure), Empty: "No running allocations.", Footer: unansweredNote(silent),
		Name: func(u usedBy) string { return u.ID },
		Columns: append([]cli.Column[usedBy]{
			{Header: "ID", Cell: func(u usedBy) string { return humanize.ShortID(u.ID, false) }},
			{Header: "Name", Cell: func(u usedBy) string { return u.Name }},
			{Header: "Node", Cell: func(u usedBy) string { return u.NodeName }},
		}, usedColumns()...),
	})
}

func topJobs(ctx context.Context, r *cli.Query, c *api.Client, s cli.Output, o topOptions) error {
	copies, jobs, silent, err := allocUsage(ctx, r, c)
	if err != nil {
		return err
	}
	sums := map[state.JobKey]*usedBy{}
	var order []*usedBy
	for _, u := range copies {
		key := state.JobKey{Namespace: u.Namespace, ID: jobs[u.ID]}
		sum := sums[key]
		if sum == nil {
			sum = &usedBy{ID: key.ID, Name: key.ID, Namespace: key.Namespace}
			sums[key], order = sum, append(order, sum)
		}
		sum.Copies++
		sum.ResourceUsage.Add(u.ResourceUsage)
	}
	rows := make([]usedBy, len(order))
	for i, sum := range order {
		rows[i] = *sum
	}
	return cli.PrintList(r.App.Out, s, cli.List[usedBy]{
		Items: ordered(o, rows, usedFigure), Empty: "No running allocations.", Footer: unansweredNote(silent),
		Name: func(u usedBy) string { return u.ID },
		Columns: append([]cli.Column[usedBy]{
			{Header: "Job ID", Cell: func(u usedBy) string { return u.ID }},
			{Header: "Copies", Cell: func(u usedBy) string { return strconv.Itoa(u.Copies) }},
		}, usedColumns()...),
	})
}

func usedColumns() []cli.Column[usedBy] {
	return []cli.Column[usedBy]{
		{Header: "CPU", Cell: func(u usedBy) string { return alloc.FormatCPU(u.CpuStats) }},
		{Header: "Memory", Cell: func(u usedBy) string { return humanize.Bytes(u.MemoryStats.Usage) }},
		{Header: "Of", Cell: func(u usedBy) string {
			if u.MemoryStats.Limit == 0 {
				return "-"
			}
			return humanize.Bytes(u.MemoryStats.Limit)
		}},
		{Header: "Processes", Cell: func(u usedBy) string { return strconv.FormatUint(u.Processes, 10) }},
	}
}
