package resource

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/cmd/drover/internal/job"
)

// NewVolumeCommand returns the `volume` command.
func NewVolumeCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("volume", "Manage volumes: directories of nodes that outlive allocations",
		"  drover volume create data --node m1\n  drover volume move data --to m2",
		newVolumeCreate(a),
		newVolumeList(a),
		newVolumeStatus(a),
		newVolumeMove(a),
		newVolumeShare(a),
		newVolumeAssign(a),
		newVolumeDelete(a),
	), "volumes", "vol")
}

func newVolumeList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "list",
		Short:      "List volumes",
		Example:    "  drover volume list\n  drover volume list -o name",
		SuggestFor: []string{"ls", "get"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			return listVolumes(ctx, a, c, s, r)
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddFilterFlags(cmd)
	return cmd
}

func listVolumes(ctx context.Context, a *cli.App, c *api.Client, s cli.Output, r *cli.Query) error {
	volumes, err := cli.FetchAll(ctx, r, r.ListOptions(), c.Volumes)
	if err != nil {
		return err
	}
	return cli.PrintList(a.Out, s, cli.List[api.VolumeView]{
		Items: volumes, Empty: "There are no volumes. Create one: drover volume create data",
		Name: func(v api.VolumeView) string { return v.Name },
		Columns: []cli.Column[api.VolumeView]{
			{Header: "Name", Cell: func(v api.VolumeView) string { return v.Name }},
			{Header: "Node", Cell: func(v api.VolumeView) string { return nodesOf(&v) }},
			{Header: "Status", Cell: func(v api.VolumeView) string { return v.Status }},
			{Header: "Used By", Cell: func(v api.VolumeView) string {
				return humanize.OrDash(strings.Join(usersOf(&v), ", "))
			}},
			{Header: "Namespace", Cell: func(v api.VolumeView) string { return ownerOf(&v) }},
			{Header: "Type", Cell: func(v api.VolumeView) string { return humanize.OrDash(v.Type) }},
		},
	})
}

func nodesOf(v *api.VolumeView) string {
	return humanize.OrDash(cmp.Or(v.NodeName, strings.Join(v.NodeNames, ", ")))
}

func ownerOf(v *api.VolumeView) string {
	switch {
	case v.Unclaimed:
		return humanize.OrDash(v.Namespace) + " (unclaimed)"
	case len(v.SharedWith) > 0:
		return v.Namespace + " (shared with " + strings.Join(v.SharedWith, ", ") + ")"
	}
	return humanize.OrDash(v.Namespace)
}

func usersOf(v *api.VolumeView) (names []string) {
	for _, u := range v.Allocations {
		if job.IsUnconfirmed(u.ClientStatus) {
			u.Name += " (" + u.ClientStatus + ")"
		}
		names = append(names, u.Name)
	}
	return names
}

func newVolumeStatus(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "status [volume]",
		Short:      "Show a volume, or list all",
		Example:    "  drover volume status\n  drover volume status data",
		SuggestFor: []string{"info", "describe", "inspect", "show"},
		Args:       cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if len(args) == 0 {
				return listVolumes(ctx, a, c, s, r)
			}
			v, err := cli.Fetch(r, api.QueryOptions{},
				func(q api.QueryOptions) (*api.VolumeView, api.QueryMeta, error) {
					return c.Volume(ctx, args[0], q)
				})
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, v, v.Name, func(w io.Writer) error { return writeVolume(w, v) })
		}),
		ValidArgsFunction: completeVolumes(a),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func writeVolume(w io.Writer, v *api.VolumeView) error {
	capacity := "-"
	requested := "-"
	status := v.Status
	if mb := v.RequestedMB(); mb > 0 {
		requested = humanize.Bytes(mb<<20) + ", not enforced on disk"
	}
	if v.Capacity > 0 {
		capacity = humanize.Bytes(v.Capacity) + ", shared with all on its file system"
	}
	if v.Status == api.VolumeMoving {
		status += " to " + v.MovingTo + progressOf(v)
	}
	if err := cli.WriteKeyValues(w,
		"Name", v.Name, "Namespace", ownerOf(v), "Type", humanize.OrDash(v.Type), "Status", status, "Node", nodesOf(v),
		"Path", humanize.OrDash(v.Path), "Capacity", capacity, "Requested", requested,
		"Access Modes", humanize.OrDash(strings.Join(v.AccessModes, ", ")), "Used By",
		humanize.OrDash(strings.Join(usersOf(v), ", ")),
	); err != nil || v.Problem == "" {
		return err
	}
	_, err := fmt.Fprintf(w, "\nThe last copy was given up: %s\n", v.Problem)
	return err
}

// progressOf is how much of a volume is copied.
func progressOf(v *api.VolumeView) string {
	if v.Copy == nil || v.Copy.Total == 0 {
		return ""
	}
	return fmt.Sprintf(": %s of %s", humanize.Bytes(v.Copy.Copied), humanize.Bytes(v.Copy.Total))
}

func newVolumeDelete(a *cli.App) *cobra.Command {
	var force, yes bool
	cmd := &cobra.Command{
		Use:   "delete <volume>",
		Short: "Delete a volume with its data",
		Long: `Delete a volume with its data. No allocation may use it. A volume that containers have
created by name is deleted on every node that has it.

If its node is gone for good, use --force: should the node return, the data is still
there, in the directory that "drover volume status" shows now.`,
		Example:    "  drover volume delete data\n  drover volume delete --force data",
		SuggestFor: []string{"rm", "remove"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if !yes && cli.IsTerminal(a.In) {
				if err := a.Confirm(fmt.Sprintf("Delete volume %q with its data?", args[0])); err != nil {
					return err
				}
			}
			if _, err := c.DeleteVolume(ctx, args[0], force, api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "Deleted volume %q.\n", args[0])
			return err
		}),
		ValidArgsFunction: completeVolumes(a),
	}
	cmd.Flags().BoolVar(&force, "force", false, "its node is gone for good")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return cmd
}

func completeVolumes(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
			volumes, _, err := c.Volumes(ctx, api.QueryOptions{Prefix: word, Stale: true, PerPage: 50})
			var out []string
			for _, v := range volumes {
				out = append(out, v.Name+"\t"+v.NodeName+" "+v.Status)
			}
			return out, err
		})
	}
}
