package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

func newVolume(a *app) *cobra.Command {
	return suggestFor(noun("volume", "Manage volumes: directories of nodes that outlive allocations",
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

func newVolumeList(a *app) *cobra.Command {
	s := output{example: "Name"}
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:        "list",
		Short:      "List volumes",
		Example:    "  drover volume list\n  drover volume list -o name",
		SuggestFor: []string{"ls", "get"},
		Args:       arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			return listVolumes(ctx, a, c, s, r)
		}),
	}
	s.addFlags(cmd)
	r.addFlags(cmd)
	r.addFilter(cmd)
	return cmd
}

func listVolumes(ctx context.Context, a *app, c *api.Client, s output, r *query) error {
	volumes, err := fetchAll(ctx, r, r.listed(), c.Volumes)
	if err != nil {
		return err
	}
	return printList(a.out, s, list[api.VolumeView]{
		items: volumes, empty: "There are no volumes. Create one: drover volume create data",
		name: func(v api.VolumeView) string { return v.Name },
		columns: []column[api.VolumeView]{
			{head: "Name", cell: func(v api.VolumeView) string { return v.Name }},
			{head: "Node", cell: func(v api.VolumeView) string { return nodesOf(&v) }},
			{head: "Status", cell: func(v api.VolumeView) string { return v.Status }},
			{head: "Used By", cell: func(v api.VolumeView) string { return orDash(strings.Join(usersOf(&v), ", ")) }},
			{head: "Namespace", cell: func(v api.VolumeView) string { return ownerOf(&v) }},
			{head: "Type", cell: func(v api.VolumeView) string { return orDash(v.Type) }},
		},
	})
}

func nodesOf(v *api.VolumeView) string {
	return orDash(cmp.Or(v.NodeName, strings.Join(v.NodeNames, ", ")))
}

func ownerOf(v *api.VolumeView) string {
	switch {
	case v.Unclaimed:
		return orDash(v.Namespace) + " (unclaimed)"
	case len(v.SharedWith) > 0:
		return v.Namespace + " (shared with " + strings.Join(v.SharedWith, ", ") + ")"
	}
	return orDash(v.Namespace)
}

func usersOf(v *api.VolumeView) (names []string) {
	for _, u := range v.Allocations {
		if unconfirmed(u.ClientStatus) {
			u.Name += " (" + u.ClientStatus + ")"
		}
		names = append(names, u.Name)
	}
	return names
}

func newVolumeStatus(a *app) *cobra.Command {
	s := output{example: "Name"}
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:        "status [volume]",
		Short:      "Show a volume, or list all",
		Example:    "  drover volume status\n  drover volume status data",
		SuggestFor: []string{"info", "describe", "inspect", "show"},
		Args:       arguments(0, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			if len(args) == 0 {
				return listVolumes(ctx, a, c, s, r)
			}
			v, err := fetch(r, api.QueryOptions{}, func(q api.QueryOptions) (*api.VolumeView, api.QueryMeta, error) {
				return c.Volume(ctx, args[0], q)
			})
			if err != nil {
				return err
			}
			return s.printNamed(a.out, v, v.Name, func(w io.Writer) error { return writeVolume(w, v) })
		}),
		ValidArgsFunction: a.completeVolumes,
	}
	s.addFlags(cmd)
	r.addFlags(cmd)
	return cmd
}

func writeVolume(w io.Writer, v *api.VolumeView) error {
	capacity := "-"
	requested := "-"
	status := v.Status
	if mb := v.RequestedMB(); mb > 0 {
		requested = bytesOf(mb<<20) + ", not enforced on disk"
	}
	if v.Capacity > 0 {
		capacity = bytesOf(v.Capacity) + ", shared with all on its file system"
	}
	if v.Status == api.VolumeMoving {
		status += " to " + v.MovingTo + progressOf(v)
	}
	if err := facts(w,
		"Name", v.Name, "Namespace", ownerOf(v), "Type", orDash(v.Type), "Status", status, "Node", nodesOf(v),
		"Path", orDash(v.Path), "Capacity", capacity, "Requested", requested,
		"Access Modes", orDash(strings.Join(v.AccessModes, ", ")), "Used By", orDash(strings.Join(usersOf(v), ", ")),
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
	return fmt.Sprintf(": %s of %s", bytesOf(v.Copy.Copied), bytesOf(v.Copy.Total))
}

func newVolumeDelete(a *app) *cobra.Command {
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
		Args:       arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			if !yes && isTerminal(a.in) {
				if err := a.confirm(fmt.Sprintf("Delete volume %q with its data?", args[0])); err != nil {
					return err
				}
			}
			if _, err := c.DeleteVolume(ctx, args[0], force, api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.out, "Deleted volume %q.\n", args[0])
			return err
		}),
		ValidArgsFunction: a.completeVolumes,
	}
	cmd.Flags().BoolVar(&force, "force", false, "its node is gone for good")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return cmd
}

func (a *app) completeVolumes(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	return a.complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
		volumes, _, err := c.Volumes(ctx, api.QueryOptions{Prefix: word, Stale: true, PerPage: 50})
		var out []string
		for _, v := range volumes {
			out = append(out, v.Name+"\t"+v.NodeName+" "+v.Status)
		}
		return out, err
	})
}
