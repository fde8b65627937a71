package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// StatusOptions selects how much detail is printed about nodes.
type StatusOptions struct {
	verbose, self, short bool
	allocs, os           bool // optional columns of the list
	quiet, stats         bool
}

func newNodeStatus(a *cli.App) *cobra.Command {
	var s cli.Output
	var o StatusOptions
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "status [node]",
		Short: "List nodes, or show the status of one node",
		Example: `  drover node status
  drover node status m2
  drover node status --self --verbose
  drover node status --allocs --os`,
		SuggestFor: []string{"list", "ls", "get", "describe", "inspect"},
		Args:       cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if o.self {
				agent, err := c.AgentSelf(ctx)
				if err != nil {
					return err
				}
				args = []string{agent.NodeID}
			}
			if o.quiet {
				s.Format = cli.FormatName
			}
			if len(args) == 0 {
				return listNodes(ctx, r, c, s, o)
			}
			return ShowStatus(ctx, r, c, args[0], s, o)
		}),
		ValidArgsFunction: a.CompleteNodes,
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddFilterFlags(cmd)
	fs := cmd.Flags()
	fs.BoolVarP(&o.verbose, "verbose", "v", false, "show full IDs and node attributes")
	fs.BoolVar(&o.self, "self", false, "select the node of the connected agent")
	fs.BoolVar(&o.short, "short", false, "omit drivers, resources and allocations")
	fs.BoolVar(&o.allocs, "allocs", false, "show the number of running allocations per node")
	fs.BoolVar(&o.os, "os", false, "show the operating system of each node")
	fs.BoolVar(&o.stats, "stats", false, "show the node's current resource usage")
	fs.BoolVarP(&o.quiet, "quiet", "q", false, "print only IDs, same as -o name")
	return cmd
}

// nodeList returns a printable list of nodes, without items.
func nodeList(o StatusOptions) cli.List[api.NodeListItem] {
	formatUsage := func(used, total int, unit string) string { return fmt.Sprintf("%d/%d %s", used, total, unit) }
	return cli.List[api.NodeListItem]{
		Empty: "No nodes. Start an agent with --client, or client { enabled = true }.",
		Name:  func(n api.NodeListItem) string { return n.ID },
		Columns: []cli.Column[api.NodeListItem]{
			{Header: "ID", Cell: func(n api.NodeListItem) string { return cli.ShortID(n.ID, o.verbose) }},
			{Header: "Node Pool", DropOrder: 2, Cell: func(n api.NodeListItem) string { return n.NodePool }},
			{Header: "DC", DropOrder: 1, Cell: func(n api.NodeListItem) string { return n.Datacenter }},
			{Header: "Name", Cell: func(n api.NodeListItem) string { return n.Name }},
			{Header: "Class", DropOrder: 3, Cell: func(n api.NodeListItem) string {
				return cli.OrDash(n.NodeClass)
			}},
			{Header: "Address", Wide: !o.verbose, Cell: func(n api.NodeListItem) string { return n.Address }},
			{Header: "Version", Wide: !o.verbose, Cell: func(n api.NodeListItem) string {
				return cli.OrDash(n.Version)
			}},
			{Header: "OS", Wide: !o.os, Cell: func(n api.NodeListItem) string { return cli.OrDash(n.OS) }},
			{Header: "Drain", Cell: func(n api.NodeListItem) string { return strconv.FormatBool(n.Drain) }},
			{Header: "Eligibility", Cell: func(n api.NodeListItem) string { return n.SchedulingEligibility }},
			{Header: "Status", Cell: func(n api.NodeListItem) string { return n.Status }},
			{Header: "Running Allocs", Wide: !o.allocs, Cell: func(n api.NodeListItem) string {
				return strconv.Itoa(n.Allocs)
			}},
			{Header: "CPU", Wide: true, Cell: func(n api.NodeListItem) string {
				return formatUsage(n.Allocated.CPU, n.Resources.CPU, "MHz")
			}},
			{Header: "Memory", Wide: true, Cell: func(n api.NodeListItem) string {
				return formatUsage(n.Allocated.MemoryMB, n.Resources.MemoryMB, "MiB")
			}},
		},
	}
}

func listNodes(ctx context.Context, r *cli.Query, c *api.Client, s cli.Output, o StatusOptions) error {
	nodes, err := cli.FetchAll(ctx, r, r.ListOptions(), c.Nodes)
	if err != nil {
		return err
	}
	l := nodeList(o)
	l.Items = nodes
	if s.MachineReadable() {
		return cli.PrintList(r.App.Out, s, l)
	}

	roles, err := nodeRoles(ctx, c)
	if err != nil {
		return err
	}
	withAddress := !o.verbose && s.IsDefault() // the longer tables have it in the middle
	l.Columns = slices.Concat(l.Columns, roleColumns(roles, withAddress), SiteColumns(nodes, nodeLocation))

	l.Footer = func(w io.Writer) error {
		if !r.Stale { // only the leader runs the eviction guard
			if err := writeGuard(ctx, w, c); err != nil {
				return err
			}
		}
		return writeFullNodes(ctx, w, c, "")
	}
	return cli.PrintList(r.App.Out, s, l)
}

// roleColumns returns the last columns of the node list.
func roleColumns(roles map[string]string, withAddress bool) []cli.Column[api.NodeListItem] {
	columns := []cli.Column[api.NodeListItem]{
		{Header: "Role", Cell: func(n api.NodeListItem) string { return cli.OrDash(roles[n.ID]) }},
		{Header: "Address", Cell: func(n api.NodeListItem) string { return n.Address }},
	}
	if !withAddress {
		return columns[:1]
	}
	return columns
}

// nodeRoles returns "server" or "worker" by node ID, or nothing if the caller may not list the agents.
func nodeRoles(ctx context.Context, c *api.Client) (map[string]string, error) {
	resp, err := c.AgentMembers(ctx)
	if errors.Is(err, api.ErrForbidden) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}

	roles := map[string]string{}
	for _, m := range resp.Members {
		roles[m.ID] = state.RoleWorker
		if m.Server {
			roles[m.ID] = state.RoleServer
		}
	}
	return roles, nil
}

// writeFullNodes prints the nodes whose disks are nearly full. If id is set, it considers only that node.
func writeFullNodes(ctx context.Context, w io.Writer, c *api.Client, id string) error {
	resp, err := c.AgentMembers(ctx)
	if errors.Is(err, api.ErrForbidden) {
		return nil // optional, as in writeGuard
	}
	if err != nil {
		return err
	}
	return WriteFullDisks(w, slices.DeleteFunc(resp.Members, func(m api.Member) bool { return id != "" && m.ID != id }))
}

// writeGuard prints the state of the eviction guard if it is active.
func writeGuard(ctx context.Context, w io.Writer, c *api.Client) error {
	view, err := c.Evictions(ctx)
	if errors.Is(err, api.ErrForbidden) {
		return nil // permission to read nodes does not imply permission to read the guard
	}
	if err != nil {
		return err
	}
	for _, p := range view.Pools {
		if p.Reason != "" {
			fmt.Fprintf(w, "\nEviction guard of pool %q: %s\n", p.NodePool, p.Reason)
		}
	}
	return nil
}

// ShowStatus prints the status of the node that matches prefix.
func ShowStatus(ctx context.Context, r *cli.Query, c *api.Client, prefix string, s cli.Output, o StatusOptions) error {
	found, err := cli.Find(ctx, r, api.QueryOptions{}, prefix, c.FindNode)
	if err != nil {
		return err
	}
	n, err := cli.FetchOne(ctx, r, api.QueryOptions{}, found.ID, c.Node)
	if err != nil {
		return err
	}
	allocs, err := cli.FetchAll(ctx, r, api.QueryOptions{},
		func(ctx context.Context, q api.QueryOptions) ([]api.AllocListItem, api.QueryMeta, error) {
			return c.NodeAllocations(ctx, found.ID, q)
		})
	if err != nil {
		return err
	}
	response := struct {
		*api.NodeView
		Allocations []api.AllocListItem
		HostStats   *api.HostStats `json:",omitempty"`
	}{n, allocs, nil}
	if o.stats {
		if response.HostStats, err = c.HostStats(ctx, api.AgentRef{Node: n.ID}); err != nil {
			return err
		}
	}
	return s.PrintNamed(r.App.Out, response, n.ID, func(w io.Writer) error {
		if err := errors.Join(writeNode(w, n, o), writeFullNodes(ctx, w, c, n.ID)); err != nil {
			return err
		}
		if response.HostStats != nil {
			if err := writeHost(w, response.HostStats); err != nil {
				return err
			}
		}
		if o.short {
			return nil
		}
		if len(allocs) == 0 {
			_, err := fmt.Fprintln(w, "\nNo allocations.")
			return err
		}
		fmt.Fprintln(w, "\nAllocations")
		return alloc.WriteTable(w, allocs, o.verbose, true)
	})
}

func writeNode(w io.Writer, n *api.NodeView, o StatusOptions) error {
	status := n.Status
	if n.StatusDescription != "" {
		status += " (" + n.StatusDescription + ")"
	}
	fields := []string{
		"ID", cli.ShortID(n.ID, o.verbose), "Name", n.Name, "Node Pool", n.NodePool, "Class",
		cli.OrDash(n.NodeClass),
		"DC", n.Datacenter, "Drain", formatDrain(n.Node.Drain), "Eligibility", n.Eligibility, "Status", status,
		"Address", n.HostIP, "API", n.HTTPAddr,
	}
	if err := cli.WriteKeyValues(w, append(fields, siteFields(n.Node)...)...); err != nil || o.short {
		return err
	}
	if reason := n.Attributes[state.AttrNoPods]; reason != "" {
		fmt.Fprintf(w, "\nAllocations do not get their own IP addresses on this node: %s.\n", reason)
	} else if reason := n.Attributes[state.AttrPodsFault]; reason != "" {
		fmt.Fprintf(w, "\nThe pod network of this node has a problem: %s.\n", reason)
	}
	if reason := n.Attributes[state.AttrNoNames]; reason != "" {
		fmt.Fprintf(w, "\nDNS is not fully available to containers on this node: %s.\n", reason)
	}
	if reason := n.Attributes[state.AttrNoIngress]; reason != "" {
		fmt.Fprintf(w, "\nIngress is not fully available on this node: %s.\n", reason)
	}
	if reason := n.Attributes[state.AttrCatalogProblem]; reason != "" {
		fmt.Fprintf(w, "\nThe Consul catalog is not fully available on this node: %s.\n", reason)
	}
	fmt.Fprintln(w, "\nDrivers")
	var rows [][]string
	for _, name := range cli.SortedKeys(n.Drivers) {
		d := n.Drivers[name]
		rows = append(rows, []string{name, strconv.FormatBool(d.Detected), strconv.FormatBool(d.Healthy),
			cli.OrDash(d.HealthDescription)})
	}
	if err := cli.WriteTable(w, "Driver|Detected|Healthy|Message", rows); err != nil {
		return err
	}
	fmt.Fprintln(w, "\nResources")
	if err := cli.WriteTable(w, "Resource|Allocated|Of", resourceRows(n)); err != nil {
		return err
	}
	if err := writeDevices(w, n, o.verbose); err != nil {
		return err
	}
	if !o.verbose {
		return nil
	}
	fmt.Fprintln(w, "\nAttributes")
	for _, name := range cli.SortedKeys(n.Attributes) {
		fmt.Fprintf(w, "%s = %s\n", name, cli.OneLine(n.Attributes[name]))
	}
	return nil
}

func writeHost(w io.Writer, h *api.HostStats) error {
	fmt.Fprintln(w, "\nHost")
	return cli.WriteKeyValues(w,
		"CPU", fmt.Sprintf("%.1f %% of %s", h.CPUPercent, cli.Plural(h.Cores, "core")),
		"Load", fmt.Sprintf("%.2f %.2f %.2f", h.Load1, h.Load5, h.Load15),
		"Memory", mebibytes(h.MemUsed, h.MemTotal),
		"Disk", mebibytes(h.DiskUsed, h.DiskTotal)+" at "+h.DiskPath,
		"Up", (time.Duration(h.Uptime) * time.Second).String(),
		"Agent", fmt.Sprintf("%d MiB, %s", h.AgentRSS>>20, cli.Plural(h.Goroutines, "goroutine")),
	)
}

func mebibytes(used, total uint64) string { return fmt.Sprintf("%d of %d MiB", used>>20, total>>20) }

// WriteFullDisks prints the agents whose disks are nearly full.
func WriteFullDisks(w io.Writer, members []api.Member) error {
	for _, m := range members {
		if m.Full == "" {
			continue
		}
		_, err := fmt.Fprintf(w, "\nThe disk of %s on %s is nearly full: free up disk space.\n", m.Full, m.Name)
		if err != nil {
			return err
		}
	}
	return nil
}
