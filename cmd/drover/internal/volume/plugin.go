package volume

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// NewPluginCommand returns the `plugin` command.
func NewPluginCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("plugin", "Inspect CSI storage plugins",
		"  drover plugin status\n  drover plugin status ebs", newPluginStatus(a)), "plugins", "csi")
}

func newPluginStatus(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "ID"}
	r := &cli.Query{App: a}
	var kind string
	var verbose bool
	cmd := &cobra.Command{
		Use:        "status [plugin]",
		Short:      "List CSI plugins, or show the tasks of one plugin",
		Example:    "  drover plugin status\n  drover plugin status ebs",
		SuggestFor: []string{"list", "ls", "info", "inspect"},
		Args:       cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if kind != state.VolumeTypeCSI {
				return fmt.Errorf("--type must be csi, not %q", kind)
			}
			if len(args) == 0 {
				return listPlugins(ctx, a, c, s, r)
			}
			p, err := cli.FetchOne(ctx, r, api.QueryOptions{}, args[0], c.CSIPlugin)
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, p, p.ID, func(w io.Writer) error { return writePlugin(w, p, verbose) })
		}),
		ValidArgsFunction: completePlugins(a),
	}
	cmd.Flags().StringVar(&kind, "type", state.VolumeTypeCSI, "type of the plugins")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show capabilities and full IDs")
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func listPlugins(ctx context.Context, a *cli.App, c *api.Client, s cli.Output, r *cli.Query) error {
	plugins, err := cli.FetchAll(ctx, r, r.ListOptions(), c.CSIPlugins)
	if err != nil {
		return err
	}
	return cli.PrintList(a.Out, s, cli.List[api.CSIPlugin]{
		Items: plugins, Empty: "No CSI plugins. A plugin is a job whose task has a csi_plugin block.",
		Name: func(p api.CSIPlugin) string { return p.ID },
		Columns: []cli.Column[api.CSIPlugin]{
			{Header: "ID", Cell: func(p api.CSIPlugin) string { return p.ID }},
			{Header: "Provider", Cell: func(p api.CSIPlugin) string { return cli.OrDash(p.Provider) }},
			{Header: "Controllers", Cell: func(p api.CSIPlugin) string { return formatControllers(&p) }},
			{Header: "Nodes", Cell: func(p api.CSIPlugin) string {
				return formatHealthy(p.NodesHealthy, p.NodesExpected)
			}},
			{Header: "Volumes", Cell: func(p api.CSIPlugin) string { return fmt.Sprint(p.Volumes) }},
			{Header: "Namespace", Cell: func(p api.CSIPlugin) string { return p.Namespace }},
		},
	})
}

func formatHealthy(healthy, expected int) string {
	return fmt.Sprintf("%d of %d healthy", healthy, max(healthy, expected))
}

func formatControllers(p *api.CSIPlugin) string {
	if !p.ControllerRequired {
		return "-"
	}
	return formatHealthy(p.ControllersHealthy, p.ControllersExpected)
}

func writePlugin(w io.Writer, p *api.CSIPlugin, verbose bool) error {
	byName := func(a, b api.CSIInfo) int { return cmp.Compare(a.NodeName, b.NodeName) }
	controllers := slices.SortedFunc(maps.Values(p.Controllers), byName)
	nodes := slices.SortedFunc(maps.Values(p.Nodes), byName)
	fields := []string{"ID", p.ID, "Namespace", p.Namespace, "Provider", cli.OrDash(p.Provider),
		"Version", cli.OrDash(p.Version), "Controllers", formatControllers(p),
		"Nodes", formatHealthy(p.NodesHealthy, p.NodesExpected), "Volumes", fmt.Sprint(p.Volumes)}
	if verbose {
		fields = append(fields, "Controller Capabilities", formatCapabilities(controllers),
			"Node Capabilities", formatCapabilities(nodes))
	}
	if err := cli.WriteKeyValues(w, fields...); err != nil || len(controllers)+len(nodes) == 0 {
		return err
	}
	fmt.Fprintln(w, "\nTasks")
	return pluginTasks(slices.Concat(controllers, nodes), verbose).WriteTable(w, false)
}

func formatCapabilities(tasks []api.CSIInfo) string {
	var all []string
	for _, t := range tasks {
		all = append(all, t.Capabilities...)
	}
	slices.Sort(all)
	return cli.OrDash(strings.Join(slices.Compact(all), ", "))
}

func pluginTasks(tasks []api.CSIInfo, verbose bool) cli.List[api.CSIInfo] {
	return cli.List[api.CSIInfo]{
		Items: tasks,
		Columns: []cli.Column[api.CSIInfo]{
			{Header: "Node", Cell: func(t api.CSIInfo) string { return t.NodeName }},
			{Header: "Service", Cell: func(t api.CSIInfo) string {
				if t.NodeInfo == nil {
					return state.CSIPluginController
				}
				return state.CSIPluginNode
			}},
			{Header: "Allocation", Cell: func(t api.CSIInfo) string { return cli.ShortID(t.AllocID, verbose) }},
			{Header: "Topology", Cell: func(t api.CSIInfo) string {
				if t.NodeInfo == nil || t.NodeInfo.AccessibleTopology == nil {
					return "-"
				}
				return t.NodeInfo.AccessibleTopology.String()
			}},
			{Header: "Health", Cell: func(t api.CSIInfo) string {
				if t.Healthy {
					return "healthy"
				}
				return cmp.Or(t.HealthDescription, "unhealthy")
			}},
		},
	}
}

func completePlugins(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, nil, func(ctx context.Context, c *api.Client) (out []string, err error) {
			plugins, _, err := c.CSIPlugins(ctx, api.QueryOptions{Prefix: word, Stale: true, PerPage: 50})
			for _, p := range plugins {
				out = append(out, p.ID+"\t"+p.Provider)
			}
			return out, err
		})
	}
}
