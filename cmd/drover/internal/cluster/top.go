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
	"github.com/drover-io/drover/state"
)

const (
	// topConcurrency is the number of nodes that are queried concurrently.
	topConcurrency = 16
	// topTimeout limits how long to wait for a node to respond.
	topTimeout = 5 * time.Second
)

// topOptions holds the flags of `top`.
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
		Short: "Show the resource usage of nodes, allocations or jobs",
		Long: `Show the current resource usage of nodes (the default), allocations or jobs, with
the highest usage first. On a terminal, the display refreshes until interrupted
unless you pass --once. Unreachable nodes are listed without metrics.`,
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
			kind := "nodes"
			if len(args) == 1 {
				kind = args[0]
			}
			switch kind {
			case "nodes", "node":
				return topNodes(ctx, r, c, s, o)
			case "allocs", "alloc":
				return topAllocs(ctx, r, c, s, o)
			case "jobs", "job":
				return topJobs(ctx, r, c, s, o)
			}
			return fmt.Errorf("invalid argument %q: must be nodes, allocs or jobs", kind)
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.once, "once", false, "print once and exit")
	cmd.Flags().StringVar(&o.sort, "sort", "cpu", "`column` to sort by: cpu, memory or name")
	cmd.Flags().IntVarP(&o.rows, "rows", "n", 0, "show only the first `N` rows (default all)")
	return cmd
}

// nodeUsage is a row of `top nodes`.
type nodeUsage struct {
	ID        string
	Name      string
	Status    string
	Allocs    int
	HostStats *api.HostStats `json:",omitempty"`
	Error     string         `json:",omitempty"` // why the metrics are missing
}

// workloadUsage is a row of `top allocs` or `top jobs`.
type workloadUsage struct {
	ID        string
	Name      string
	Namespace string
	NodeName  string `json:",omitempty"`
	Copies    int    `json:",omitempty"`
	api.ResourceUsage
}

// queryNodes calls query concurrently for every node that is not down, and waits for the calls to return.
func queryNodes(ctx context.Context, nodes []api.NodeListItem, query func(ctx context.Context, i int,
	n api.NodeListItem)) {
	var g errgroup.Group
	g.SetLimit(topConcurrency)
	for i, n := range nodes {
		if n.Status == state.NodeStatusDown {
			continue
		}
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, topTimeout)
			defer cancel()
			query(ctx, i, n)
			return nil
		})
	}
	_ = g.Wait() // the goroutines never return an error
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
	queryNodes(ctx, nodes, func(ctx context.Context, i int, n api.NodeListItem) {
		stats, err := c.HostStats(ctx, api.AgentRef{Node: n.ID})
		if err != nil {
			rows[i].Error = cli.BriefError(err)
			return
		}
		rows[i].HostStats = stats
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	sortKeys := func(n nodeUsage) (cpu, memory float64, name string) {
		if n.HostStats == nil {
			return -1, -1, n.Name
		}
		return n.HostStats.CPUPercent, float64(n.HostStats.MemUsed), n.Name
	}
	r.Index = 0 // usage is not part of the Raft state, so --watch must poll
	return cli.PrintList(r.App.Out, s, cli.List[nodeUsage]{
		Items: sortAndLimit(o, rows, sortKeys), Empty: "No nodes found.", Name: func(n nodeUsage) string {
			return n.ID
		},
		Columns: nodeUsageColumns(),
	})
}

func nodeUsageColumns() []cli.Column[nodeUsage] {
	statsCell := func(f func(h *api.HostStats) string) func(nodeUsage) string {
		return func(n nodeUsage) string {
			if n.HostStats == nil {
				return "-"
			}
			return f(n.HostStats)
		}
	}
	return []cli.Column[nodeUsage]{
		{Header: "Node ID", Cell: func(n nodeUsage) string { return cli.ShortID(n.ID, false) }},
		{Header: "Name", Cell: func(n nodeUsage) string { return n.Name }},
		{Header: "Status", Cell: func(n nodeUsage) string { return n.Status }},
		{Header: "CPU", Cell: statsCell(func(h *api.HostStats) string { return fmt.Sprintf("%.1f%%", h.CPUPercent) })},
		{Header: "Load", Cell: statsCell(func(h *api.HostStats) string { return fmt.Sprintf("%.2f", h.Load1) })},
		{Header: "Memory", Cell: statsCell(func(h *api.HostStats) string { return cli.Bytes(h.MemUsed) })},
		{Header: "Of", Title: "Total",
			Cell: statsCell(func(h *api.HostStats) string { return cli.Bytes(h.MemTotal) })},
		{Header: "Disk", Cell: statsCell(func(h *api.HostStats) string { return cli.Bytes(h.DiskUsed) })},
		{Header: "Of Disk", Wide: true, Cell: statsCell(func(h *api.HostStats) string {
			return cli.Bytes(h.DiskTotal)
		})},
		{Header: "Allocs", Cell: func(n nodeUsage) string { return strconv.Itoa(n.Allocs) }},
		{Header: "Error", Wide: true, Cell: func(n nodeUsage) string { return cli.OrDash(n.Error) }},
	}
}

// sortAndLimit sorts rows according to --sort and returns at most --rows of them.
func sortAndLimit[T any](o topOptions, rows []T, sortKeys func(T) (cpu, memory float64, name string)) []T {
	slices.SortStableFunc(rows, func(x, y T) int {
		xc, xm, xn := sortKeys(x)
		yc, ym, yn := sortKeys(y)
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

// allocUsage queries all nodes for the resource usage of their allocations. It also returns the job ID of each
// allocation and the names of the nodes that did not respond.
func allocUsage(
	ctx context.Context, r *cli.Query, c *api.Client,
) (usages []workloadUsage, jobs map[string]string, unreachable []string, err error) {
	nodes, err := cli.FetchAll(ctx, r, api.QueryOptions{}, c.Nodes)
	if err != nil {
		return nil, nil, nil, err
	}
	var mu sync.Mutex
	used := map[string]api.AllocStats{}
	queryNodes(ctx, nodes, func(ctx context.Context, i int, n api.NodeListItem) {
		stats, err := c.MachineStats(ctx, api.AgentRef{Node: n.ID})
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			unreachable = append(unreachable, n.Name)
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
	r.Index = 0 // usage is not part of the Raft state, so --watch must poll
	jobs = map[string]string{}
	for _, x := range allocs {
		if u, ok := used[x.ID]; ok {
			usages = append(usages, workloadUsage{ID: x.ID, Name: x.Name, Namespace: x.Namespace, NodeName: x.NodeName,
				ResourceUsage: u.ResourceUsage})
			jobs[x.ID] = x.JobID
		}
	}
	slices.Sort(unreachable)
	return usages, jobs, unreachable, nil
}

func workloadSortKeys(u workloadUsage) (cpu, memory float64, name string) {
	return u.CpuStats.Percent, float64(u.MemoryStats.Usage), u.Name
}

// unreachableFooter returns a table footer that lists the nodes that did not respond, or nil if there are none.
func unreachableFooter(unreachable []string) func(io.Writer) error {
	if len(unreachable) == 0 {
		return nil
	}
	return func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "\nNo response from %s: %s\n", cli.Plural(len(unreachable), "node"),
			strings.Join(unreachable, ", "))
		return err
	}
}

func topAllocs(ctx context.Context, r *cli.Query, c *api.Client, s cli.Output, o topOptions) error {
	usages, _, unreachable, err := allocUsage(ctx, r, c)
	if err != nil {
		return err
	}
	return cli.PrintList(r.App.Out, s, cli.List[workloadUsage]{
		Items: sortAndLimit(o, usages, workloadSortKeys), Empty: "No running allocations.",
		Footer: unreachableFooter(unreachable),
		Name:   func(u workloadUsage) string { return u.ID },
		Columns: append([]cli.Column[workloadUsage]{
			{Header: "ID", Cell: func(u workloadUsage) string { return cli.ShortID(u.ID, false) }},
			{Header: "Name", Cell: func(u workloadUsage) string { return u.Name }},
			{Header: "Node", Cell: func(u workloadUsage) string { return u.NodeName }},
		}, workloadColumns()...),
	})
}

func topJobs(ctx context.Context, r *cli.Query, c *api.Client, s cli.Output, o topOptions) error {
	usages, jobs, unreachable, err := allocUsage(ctx, r, c)
	if err != nil {
		return err
	}
	sums := map[state.JobKey]*workloadUsage{}
	var order []*workloadUsage
	for _, u := range usages {
		key := state.JobKey{Namespace: u.Namespace, ID: jobs[u.ID]}
		sum := sums[key]
		if sum == nil {
			sum = &workloadUsage{ID: key.ID, Name: key.ID, Namespace: key.Namespace}
			sums[key] = sum
			order = append(order, sum)
		}
		sum.Copies++
		sum.ResourceUsage.Add(u.ResourceUsage)
	}
	rows := make([]workloadUsage, len(order))
	for i, sum := range order {
		rows[i] = *sum
	}
	return cli.PrintList(r.App.Out, s, cli.List[workloadUsage]{
		Items: sortAndLimit(o, rows, workloadSortKeys), Empty: "No running allocations.",
		Footer: unreachableFooter(unreachable),
		Name:   func(u workloadUsage) string { return u.ID },
		Columns: append([]cli.Column[workloadUsage]{
			{Header: "Job ID", Cell: func(u workloadUsage) string { return u.ID }},
			{Header: "Copies", Cell: func(u workloadUsage) string { return strconv.Itoa(u.Copies) }},
		}, workloadColumns()...),
	})
}

func workloadColumns() []cli.Column[workloadUsage] {
	return []cli.Column[workloadUsage]{
		{Header: "CPU", Cell: func(u workloadUsage) string { return alloc.FormatCPU(u.CpuStats) }},
		{Header: "Memory", Cell: func(u workloadUsage) string { return cli.Bytes(u.MemoryStats.Usage) }},
		{Header: "Of", Title: "Limit", Cell: func(u workloadUsage) string {
			if u.MemoryStats.Limit == 0 {
				return "-"
			}
			return cli.Bytes(u.MemoryStats.Limit)
		}},
		{Header: "Processes", Cell: func(u workloadUsage) string { return strconv.FormatUint(u.Processes, 10) }},
	}
}
