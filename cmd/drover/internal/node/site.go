package node

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// NewSiteCommand returns the `site` command.
func NewSiteCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("site", "Inspect the sites of the cluster", "  drover site list",
		newSiteList(a),
	), "sites")
}

func newSiteList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List sites and the paths between them",
		Long: `List the sites of the cluster. A site is a set of nodes that reach each other at
their own addresses, and is chosen with --site when a machine joins.

Nodes counts the ready nodes and all nodes. The round trip is measured from the leader.
Path shows how other sites connect: to a public address, or not at all if the site is
outbound-only. A second table shows how pod traffic travels between each pair of sites.`,
		Example:    "  drover site list\n  drover site list --json",
		SuggestFor: []string{"ls", "status", "get"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			m, err := cli.Fetch(r, api.QueryOptions{}, func(q api.QueryOptions) (*state.SiteMap, api.QueryMeta, error) {
				return c.Sites(ctx, q)
			})
			if err != nil {
				return err
			}
			return cli.PrintList(a.Out, s, siteList(m))
		}),
	}
	s.AddFlags(cmd)
	r.AddStaleFlag(cmd)
	return cmd
}

func siteList(m *state.SiteMap) cli.List[state.Site] {
	return cli.List[state.Site]{
		Items: m.Sites, Response: m,
		Name:   func(s state.Site) string { return s.Name },
		Footer: func(w io.Writer) error { return writeSiteDetails(w, m) },
		Columns: []cli.Column[state.Site]{
			{Header: "Name", Cell: func(s state.Site) string { return s.Name }},
			{Header: "Nodes", Cell: func(s state.Site) string { return fmt.Sprintf("%d/%d", s.Ready, s.Nodes) }},
			{Header: "Voters", Cell: func(s state.Site) string { return strconv.Itoa(s.Voters) }},
			{Header: "Round Trip", Cell: formatRoundTrip},
			{Header: "Path", Cell: func(s state.Site) string { return formatSiteAccess(s, len(m.Sites)) }},
			{Header: "Status", Cell: func(s state.Site) string { return string(s.Status) }},
		},
	}
}

func formatRoundTrip(s state.Site) string {
	if s.RoundTrip == 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f ms", s.RoundTrip.Seconds()*1000)
}

func formatSiteAccess(s state.Site, sites int) string {
	switch {
	case s.Public == s.Nodes:
		return "public"
	case s.Public > 0:
		return fmt.Sprintf("%d public, %d outbound-only", s.Public, s.Nodes-s.Public)
	case sites == 1:
		return "local"
	}
	return "outbound-only"
}

// writeSiteDetails prints the paths between the sites, and the site that holds the quorum.
func writeSiteDetails(w io.Writer, m *state.SiteMap) error {
	var rows [][]string
	for _, p := range m.Paths {
		status := string(p.Status)
		if p.Fault != "" {
			status += " (" + strings.NewReplacer("_", " ", "wireguard", "WireGuard").Replace(string(p.Fault)) + ")"
		}
		rows = append(rows, []string{p.A + ", " + p.B, cli.OrDash(p.Relay), status})
	}
	if len(rows) > 0 {
		fmt.Fprintln(w, "\nPod Network")
		if err := cli.WriteTable(w, "Sites|Relay|Status", rows); err != nil {
			return err
		}
	}

	for _, s := range m.Sites {
		if s.HoldsQuorum && len(m.Sites) > 1 {
			fmt.Fprintf(w, "\nSite %s holds the quorum: while it is unreachable, the other sites have no leader.\n",
				cli.OneLine(s.Name))
		}
	}
	return nil
}

// SiteColumns returns the columns for the locations of items, or none if no item has a site or a public address.
func SiteColumns[T any](items []T, location func(T) site.Location) []cli.Column[T] {
	if !slices.ContainsFunc(items, func(x T) bool { return !location(x).IsZero() }) {
		return nil
	}
	return []cli.Column[T]{
		{Header: "Site", Cell: func(x T) string { return site.Name(location(x).Site) }},
		{Header: "Public Address", DropOrder: 1, Cell: func(x T) string {
			return cli.OrDash(location(x).PublicAddress)
		}},
	}
}

func nodeLocation(n api.NodeListItem) site.Location {
	return site.Location{Site: n.Site, PublicAddress: n.PublicAddress}
}

// siteFields returns the names and values that describe a node's location, if it has one.
func siteFields(n *state.Node) []string {
	if n.Location().IsZero() {
		return nil
	}

	fields := []string{"Site", site.Name(n.Site), "Public Address", cli.OrDash(n.PublicAddress)}
	if n.Relay {
		fields = append(fields, "Relay", "approved")
	}
	return fields
}
