package ingress

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newPrefixCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("prefix", "Manage the prefixes of the service tags that define routes",
		"  drover ingress prefix list\n  drover ingress prefix set traefik-public",
		newPrefixDelete(a),
		newPrefixList(a),
		newPrefixSet(a),
	), "prefixes", "tags")
}

func newPrefixSet(a *cli.App) *cobra.Command {
	var p state.TagPrefix
	cmd := &cobra.Command{
		Use:   "set <prefix>",
		Short: "Add or replace a tag prefix",
		Long: `Read the service tags that start with a prefix like those that start with traefik, or
replace the settings of such a prefix. The routes of running jobs follow immediately.

If the prefix belonged to a Traefik installation on a private network, use --entrypoint
to keep its routes off the public entry points.`,
		Example: "  drover ingress prefix set traefik-public\n" +
			"  drover ingress prefix set traefik --default-rule 'Host(`{{ .Name }}.example.com`)'",
		SuggestFor: []string{"add", "create", "apply"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			p.Name = args[0]
			if _, err := c.SetTagPrefix(ctx, p, api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "Set tag prefix %q.\n", p.Name)
			return err
		}),
		ValidArgsFunction: completePrefixes(a),
	}
	cmd.Flags().StringVar(&p.EntryPoint, "entrypoint", "", "serve all routers only on the entry point with this `name`")
	cmd.Flags().StringVar(&p.DefaultRule, "default-rule", "",
		"`rule` of routers that have none; {{ .Name }} is the service's name")
	return cmd
}

func newPrefixList(a *cli.App) *cobra.Command {
	return cli.NewListCommand(a, cli.ListCommand[state.TagPrefix]{
		Short:        "List the tag prefixes",
		Example:      "  drover ingress prefix list\n  drover ingress prefix list --json",
		SuggestFor:   []string{"ls", "status", "get"},
		ExampleField: "Name",
		Queryable:    true,
		Fetch:        (*api.Client).TagPrefixes,
		Empty:        "No tag prefixes.",
		Name:         func(p state.TagPrefix) string { return p.Name },
		Columns: []cli.Column[state.TagPrefix]{
			{Header: "Prefix", Cell: func(p state.TagPrefix) string { return p.Name }},
			{Header: "Entry Point", Cell: func(p state.TagPrefix) string { return cli.OrDash(p.EntryPoint) }},
			{Header: "Default Rule", Cell: func(p state.TagPrefix) string { return cli.OrDash(p.DefaultRule) }},
		},
	})
}

func newPrefixDelete(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "delete <prefix>",
		Short: "Delete a tag prefix",
		Long: `Stop reading the tags that start with a prefix. The prefix traefik is always read, and
only loses its settings.`,
		Example:    "  drover ingress prefix delete traefik-public",
		SuggestFor: []string{"rm", "remove"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.DeleteTagPrefix(ctx, args[0], api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "Deleted tag prefix %q.\n", args[0])
			return err
		}),
		ValidArgsFunction: completePrefixes(a),
	}
}

func completePrefixes(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) (out []string, err error) {
			found, _, err := c.TagPrefixes(ctx, api.QueryOptions{Stale: true, Prefix: word})
			for _, p := range found {
				out = append(out, p.Name)
			}
			return out, err
		})
	}
}
