package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewRegionCommand returns the `region` command.
func NewRegionCommand(a *cli.App) *cobra.Command {
	cmd := cli.NewGroupCommand("region", "Pair clusters as regions",
		"  drover region pair eu us\n  drover region list\n  drover --region '*' job list",
		newRegionList(a), newRegionPair(a), newRegionUnpair(a), newRegionRename(a))
	cmd.Long = `Pair clusters as regions. Each region is a cluster with its own CA, tokens and secrets.
Paired regions can only call the services that they export to each other.

You hold a context for each region, and "drover region pair" and "drover login" put them
in a group. --region selects the context of a region in the current context's group.

With --region '*', job list, ps, node list, service list and health show all regions. If
a region is missing, such as after 3 seconds without a response, it is named on standard
error and the exit code is 2. These commands run in every region, and exit with 1 if any
fails: invite --user, acl token create, acl token delete, sso revoke, acl policy apply,
namespace apply, var put and image import.`
	return cli.SuggestFor(cmd, "regions", "federation")
}

// Statuses in `region list` besides those of peers.
const (
	regionLocal    = "local"
	regionUnpaired = "unpaired" // only the user has a context for it
)

// regionItem is a region as one cluster and the user see it.
type regionItem struct {
	Name     string
	Status   string
	Message  string // the error behind Status
	Context  string // "" if the user has none for the region
	URL      string
	Gateways int
	Ready    int // service ports that the local region can fail over to
}

func newRegionList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List this region and its peers",
		Long: `List this region, its peers with their status, and your context for each. A region that
is in your group of contexts but is not a peer is "unpaired".`,
		Example:    "  drover region list\n  drover --region us region list",
		SuggestFor: []string{"status", "peers"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			read := func(q api.QueryOptions) (*api.RegionView, api.QueryMeta, error) { return readRegion(ctx, c, q) }
			v, err := cli.Fetch(r, api.QueryOptions{}, read)
			if err != nil {
				return err
			}
			items, err := regionItems(a, v)
			if err != nil {
				return err
			}
			return cli.PrintList(a.Out, s, regionList(items))
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func readRegion(ctx context.Context, c *api.Client, q api.QueryOptions) (*api.RegionView, api.QueryMeta, error) {
	v, meta, err := c.Region(ctx, q)
	if err == nil && (v == nil || v.Name == "" || v.Name == "*") {
		err = errors.New("the agent does not report its region")
	}
	return v, meta, err
}

// regionItems returns the local region, followed by its peers and the other regions of the group.
func regionItems(a *cli.App, v *api.RegionView) ([]regionItem, error) {
	group, err := a.RegionNames()
	if err != nil {
		return nil, err
	}

	items := []regionItem{{Name: v.Name, Status: regionLocal, URL: v.Pairing.URL}}
	if a.UsesSavedContext() {
		items[0].Context = a.Context.Name
	}
	for _, p := range v.Peers {
		items = append(items, regionItem{
			Name: p.Name, Status: string(p.Status), Message: p.Message, URL: p.URL,
			Gateways: p.Gateways, Ready: p.Ready,
		})
	}

	for _, name := range group {
		c, err := a.RegionContext(name)
		if err != nil {
			return nil, err
		}

		i := slices.IndexFunc(items, func(x regionItem) bool { return x.Name == name })
		if i < 0 {
			i, items = len(items), append(items, regionItem{Name: name, Status: regionUnpaired})
		}
		items[i].Context = c.Name
	}

	slices.SortFunc(items[1:], func(x, y regionItem) int { return strings.Compare(x.Name, y.Name) })
	return items, nil
}

func regionList(items []regionItem) cli.List[regionItem] {
	hasMessage := slices.ContainsFunc(items, func(x regionItem) bool { return x.Message != "" })
	ofPeer := func(x regionItem, n int) string {
		if x.Status == regionLocal || x.Status == regionUnpaired {
			return "-"
		}
		return strconv.Itoa(n)
	}

	return cli.List[regionItem]{
		Items: items, Name: func(x regionItem) string { return x.Name },
		Columns: []cli.Column[regionItem]{
			{Header: "Name", Cell: func(x regionItem) string { return x.Name }},
			{Header: "Status", Cell: func(x regionItem) string { return x.Status }},
			{Header: "Context", Cell: func(x regionItem) string { return cli.OrDash(x.Context) }},
			{Header: "Gateways", DropOrder: 1, Cell: func(x regionItem) string { return ofPeer(x, x.Gateways) }},
			{Header: "Ready Ports", DropOrder: 2, Cell: func(x regionItem) string { return ofPeer(x, x.Ready) }},
			{Header: "URL", Wide: true, Cell: func(x regionItem) string { return cli.OrDash(x.URL) }},
			{Header: "Message", Wide: !hasMessage, Cell: func(x regionItem) string {
				return cli.OrDash(x.Message)
			}},
		},
	}
}

func newRegionUnpair(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "unpair <region>",
		Short: "Stop all traffic from and to a peer",
		Long: `Remove a peer from this region, which stops all traffic between the two. The peer need not
be reachable. It lists this region as "refused" until it is unpaired there too.

Your contexts stay in their group.`,
		Example:    "  drover region unpair us\n  drover --region us region unpair eu",
		SuggestFor: []string{"rm", "remove", "delete", "leave"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.UnpairRegion(ctx, args[0], api.WriteOptions{}); cli.IsNotFound(err) {
				return fmt.Errorf("region %q is not a peer of this region\n  List the peers with `drover region "+
					"list`, or select the other side with --region", args[0])
			} else if err != nil {
				return err
			}

			_, err := fmt.Fprintf(a.Out, "Unpaired region %q. It lists this region until it is unpaired there too.\n",
				args[0])
			if peer, missing := a.RegionContext(args[0]); missing == nil && a.UsesSavedContext() {
				fmt.Fprintf(a.Out, "Commands with --region '*' still include it. To exclude it, run: drover context "+
					"set %s --group ''\n", peer.Name)
			}
			return err
		}),
	}
}

func newRegionRename(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "rename <name>",
		Short: "Rename this region",
		Long: `Set the name of the cluster's region. A paired region cannot be renamed.

The subjects of workload identities and the limits of quotas contain the name. Running
tasks keep the old value of ${node.region} until they restart.`,
		Example:    "  drover region rename eu",
		SuggestFor: []string{"name", "set"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			return renameRegion(ctx, a, c, args[0])
		}),
	}
}

func renameRegion(ctx context.Context, a *cli.App, c *api.Client, name string) error {
	old, _, err := readRegion(ctx, c, api.QueryOptions{})
	if err != nil {
		return err
	}

	renamed := a.Context
	renamed.Region = name
	ownsContext := a.Context.Region == old.Name && a.UsesSavedContext()
	if ownsContext {
		if err := checkGroup(a, renamed); err != nil {
			return err
		}
	}

	if _, err := c.RenameRegion(ctx, &api.RenameRegionRequest{Name: name}, api.WriteOptions{}); err != nil {
		return err
	}
	if old.Name == name {
		_, err := fmt.Fprintf(a.Out, "The region is already named %q.\n", name)
		return err
	}

	fmt.Fprintf(a.Out, "Renamed region %q to %q.\n", old.Name, name)
	fmt.Fprintln(a.Err, "Warning: the subjects of workload identities and the limits of quotas depend on the name.\n"+
		"  Update the systems that trust those subjects, your quota files, and contexts that name the region.\n"+
		"  Running tasks keep the old value of ${node.region} until they restart.")
	if !ownsContext {
		return nil
	}

	if err := a.UpdateContext(renamed.Name, func(c *cli.SavedContext) { c.Region = name }); err != nil {
		return fmt.Errorf("update context %s: %w\n  Run: drover context set %[1]s --region=%[3]s",
			renamed.Name, err, name)
	}
	return nil
}
