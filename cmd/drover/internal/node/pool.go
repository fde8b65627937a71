package node

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
)

func newNodePool(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("pool", "Manage node pools",
		"  drover node pool list\n  drover node pool apply gpu.hcl",
		newPoolList(a),
		newPoolInfo(a),
		newPoolNodes(a),
		newPoolJobs(a),
		newPoolInit(a),
		newPoolApply(a),
		newPoolDelete(a),
	), "pools")
}

func newPoolList(a *cli.App) *cobra.Command {
	return cli.NewListCommand(a, cli.ListCommand[api.NodePoolView]{
		Short:        "List node pools",
		Example:      "  drover node pool list\n  drover node pool list -o name",
		SuggestFor:   []string{"ls", "status", "get"},
		ExampleField: "Name",
		Queryable:    true,
		Fetch:        (*api.Client).NodePools,
		Name:         func(p api.NodePoolView) string { return p.Name },
		Columns: []cli.Column[api.NodePoolView]{
			{Header: "Name", Cell: func(p api.NodePoolView) string { return p.Name }},
			{Header: "Nodes", Cell: func(p api.NodePoolView) string { return strconv.Itoa(p.Nodes) }},
			{Header: "Jobs", Cell: func(p api.NodePoolView) string { return strconv.Itoa(p.Jobs) }},
			{Header: "Description", Cell: func(p api.NodePoolView) string { return cli.OrDash(p.Description) }},
		},
	})
}

func newPoolInfo(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "info <pool>",
		Short:      "Show a node pool",
		Example:    "  drover node pool info gpu",
		SuggestFor: []string{"describe", "inspect", "show"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			p, err := cli.FetchOne(ctx, r, api.QueryOptions{}, args[0], c.NodePool)
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, p, p.Name, func(w io.Writer) error { return writePool(w, p) })
		}),
		ValidArgsFunction: completePools(a),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func writePool(w io.Writer, p *api.NodePoolView) error {
	algorithm, memory := "cluster default", "cluster default"
	if c := p.SchedulerConfiguration; c != nil {
		if c.SchedulerAlgorithm != "" {
			algorithm = c.SchedulerAlgorithm
		}
		if c.MemoryOversubscriptionEnabled != nil {
			memory = strconv.FormatBool(*c.MemoryOversubscriptionEnabled)
		}
	}
	if err := cli.WriteKeyValues(w,
		"Name", p.Name, "Description", cli.OrDash(p.Description), "Nodes", strconv.Itoa(p.Nodes),
		"Jobs", strconv.Itoa(p.Jobs), "Scheduler Algorithm", algorithm, "Memory Oversubscription", memory,
	); err != nil || len(p.Meta) == 0 {
		return err
	}
	fmt.Fprintln(w, "\nMeta")
	for _, name := range cli.SortedKeys(p.Meta) {
		fmt.Fprintf(w, "%s = %s\n", name, cli.OneLine(p.Meta[name]))
	}
	return nil
}

func newPoolNodes(a *cli.App) *cobra.Command {
	var s cli.Output
	var o StatusOptions
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:     "nodes <pool>",
		Short:   "List the nodes of a node pool",
		Example: "  drover node pool nodes gpu",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			nodes, err := cli.FetchAll(ctx, r, r.ListOptions(),
				func(ctx context.Context, q api.QueryOptions) ([]api.NodeListItem, api.QueryMeta, error) {
					return c.NodePoolNodes(ctx, args[0], q)
				})
			if err != nil {
				return err
			}
			l := nodeList(o)
			l.Items, l.Columns = nodes, append(l.Columns, SiteColumns(nodes, nodeLocation)...)
			l.Empty = "Node pool " + args[0] + " has no nodes."
			return cli.PrintList(a.Out, s, l)
		}),
		ValidArgsFunction: completePools(a),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddFilterFlags(cmd)
	cmd.Flags().BoolVarP(&o.verbose, "verbose", "v", false, "show full IDs")
	return cmd
}

func newPoolJobs(a *cli.App) *cobra.Command {
	var s cli.Output
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:     "jobs <pool>",
		Short:   "List the jobs of a node pool",
		Long:    "List the jobs of a node pool, from all namespaces unless you pass --namespace.",
		Example: "  drover node pool jobs gpu\n  drover node pool jobs gpu --namespace default",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			jobs, err := cli.FetchAll(ctx, r, r.ListOptions(),
				func(ctx context.Context, q api.QueryOptions) ([]api.JobListItem, api.QueryMeta, error) {
					return c.NodePoolJobs(ctx, args[0], q)
				})
			if err != nil {
				return err
			}
			return cli.PrintList(a.Out, s, cli.List[api.JobListItem]{
				Items: jobs, Empty: "Node pool " + args[0] + " has no jobs.", Name: func(j api.JobListItem) string {
					return j.ID
				},
				Columns: []cli.Column[api.JobListItem]{
					{Header: "ID", Cell: func(j api.JobListItem) string { return j.ID }},
					{Header: "Namespace", Cell: func(j api.JobListItem) string { return j.Namespace }},
					{Header: "Type", Cell: func(j api.JobListItem) string { return j.Type }},
					{Header: "Priority", Cell: func(j api.JobListItem) string { return strconv.Itoa(j.Priority) }},
					{Header: "Status", Cell: func(j api.JobListItem) string { return j.Status }},
				},
			})
		}),
		ValidArgsFunction: completePools(a),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddFilterFlags(cmd)
	return cmd
}

func newPoolApply(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply <file>",
		Short: "Create or update a node pool",
		Long: `Create or update a node pool from an HCL or JSON file, or from standard input (-).
A node's pool is set in its agent configuration. A pool that does not exist yet is
created automatically when its first node registers.`,
		Example: "  drover node pool init\n  drover node pool apply pool.nomad.hcl",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			pool, err := readPool(a, args[0])
			if err != nil {
				return err
			}
			if _, err := c.PutNodePool(ctx, pool, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Saved node pool %q.\n", pool.Name)
			return nil
		}),
	}
	return cmd
}

func newPoolInit(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:         "init [file]",
		Short:       "Write an example node pool file",
		Example:     "  drover node pool init\n  drover node pool init gpu.nomad.hcl",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			path := "pool.nomad.hcl"
			if len(args) == 1 {
				path = args[0]
			}
			f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
			if os.IsExist(err) {
				return fmt.Errorf("%s already exists; choose another name: drover node pool init gpu.nomad.hcl", path)
			}
			if err != nil {
				return err
			}
			_, err = f.WriteString(poolExample)
			closeErr := f.Close()
			if err == nil {
				err = closeErr
			}
			if err != nil {
				return fmt.Errorf("write %s: %w", path, err)
			}
			fmt.Fprintf(a.Out, "Wrote %s. Apply it with:\n  %s\n", path, wording.Command("node pool apply", "", path))
			return nil
		},
	}
}

func newPoolDelete(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "delete <pool>",
		Short:             "Delete a node pool that has no nodes or jobs",
		Example:           "  drover node pool delete gpu",
		SuggestFor:        []string{"rm", "remove"},
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: completePools(a),
		RunE:              a.RunDelete("node pool", (*api.Client).DeleteNodePool, ""),
	}
}

func completePools(a *cli.App) cobra.CompletionFunc {
	return cli.CompleteList(a, (*api.Client).NodePools, func(p api.NodePoolView) string {
		return p.Name + "\t" + p.Description
	})
}
