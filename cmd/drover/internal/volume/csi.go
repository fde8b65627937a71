package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// pluginPatience is how long a command waits while the cluster repeats a call that fails.
const pluginPatience = 30 * time.Second

// csiKind handles the volumes of CSI plugins.
func csiKind() kind {
	return kind{types: []string{state.VolumeTypeCSI}, createFlags: csiCreateFlags, fields: csiFields,
		sections: writeClaims,
		parseFile: func(path string, data []byte) (*api.VolumeCreateRequest, error) {
			return parseCSIVolume(path, data, false)
		}}
}

// pairs is a repeatable flag whose values are key=value. Its errors do not repeat the value, which may be a secret.
type pairs []string

func (p pairs) parse(flag string) (out map[string]string, err error) {
	for _, pair := range p {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || key == "" {
			return nil, fmt.Errorf("--%s must have the form key=value", flag)
		}
		if out == nil {
			out = map[string]string{}
		}
		out[key] = value
	}
	return out, nil
}

func addPairsFlag(cmd *cobra.Command, name, usage string) func() (map[string]string, error) {
	values := cmd.Flags().StringArray(name, nil, usage+", as key=value (repeatable)")
	return func() (map[string]string, error) { return pairs(*values).parse(name) }
}

func addSecretFlag(cmd *cobra.Command) func() (map[string]string, error) {
	return addPairsFlag(cmd, "secret", "additional secret for the CSI plugin")
}

func csiCreateFlags(a *cli.App, cmd *cobra.Command) func(*api.VolumeCreateRequest) error {
	fs := cmd.Flags()
	plugin := fs.String("plugin", "", "ID of the CSI plugin that provides the volume")
	snapshot := fs.String("from-snapshot", "", "ID of the CSI snapshot to start with")
	clone := fs.String("clone", "", "name of the CSI volume to copy")
	parameters := addPairsFlag(cmd, "parameter", "parameter for the CSI plugin")
	_ = cmd.RegisterFlagCompletionFunc("plugin", completePlugins(a)) // cannot fail: the flag is defined above
	cli.AddIgnoredFlags(fs, "policy-override")
	return func(req *api.VolumeCreateRequest) error {
		extra, err := parameters()
		if *plugin != "" {
			req.Type = cmp.Or(req.Type, state.VolumeTypeCSI)
		}
		switch {
		case err != nil:
			return err
		case req.Type != state.VolumeTypeCSI && (*plugin+*snapshot+*clone != "" || extra != nil):
			return errors.New("--plugin, --parameter, --from-snapshot and --clone apply only to a volume of type csi")
		case req.Type != state.VolumeTypeCSI:
			return nil
		case req.CSI == nil && *plugin == "":
			return errors.New("--plugin is required for a CSI volume\n  List the plugins with `drover plugin status`")
		case req.CSI == nil:
			req.CSI = &api.CSIVolume{}
			req.CapacityMaxMB = 0 // storage systems round sizes up
			if len(req.AccessModes) == 0 {
				req.AccessModes = []string{"single-node-writer"}
			}
		case len(req.AccessModes) > 0:
			req.CSI.RequestedCapabilities = nil
		}
		v := req.CSI
		v.PluginID, v.SnapshotID = cmp.Or(*plugin, v.PluginID), cmp.Or(*snapshot, v.SnapshotID)
		v.CloneID = cmp.Or(*clone, v.CloneID)
		for key, value := range extra {
			if v.Parameters == nil {
				v.Parameters = map[string]string{}
			}
			v.Parameters[key] = value
		}
		return nil
	}
}

func csiFields(v *api.VolumeView) []string {
	capacity := "-"
	if v.Capacity > 0 {
		capacity = cli.Bytes(v.Capacity)
	}
	if v.Status == api.VolumeExpanding {
		capacity += ", growing to " + cli.Bytes(v.CapacityMinMB<<20)
	}
	var topologies []string
	for _, t := range v.CSI.Topologies {
		topologies = append(topologies, t.String())
	}
	var options []string
	if v.CSI.FSType != "" {
		options = append(options, "fs_type "+v.CSI.FSType)
	}
	if v.CSI.HasMountFlags {
		options = append(options, "mount_flags "+api.Redacted)
	}
	if v.GID != 0 {
		options = append(options, fmt.Sprint("gid ", v.GID))
	}

	fields := []string{"Plugin", v.CSI.PluginID, "External ID", cli.OrDash(v.CSI.ExternalID), "Capacity", capacity,
		"Topology", cli.OrDash(strings.Join(topologies, " or ")),
		"Mount Options", cli.OrDash(strings.Join(options, ", "))}
	if u := v.Usage; u != nil {
		usage := cli.Bytes(u.UsedBytes) + " of " + cli.Bytes(u.TotalBytes)
		if u.TotalInodes > 0 {
			usage += fmt.Sprintf(", %d of %d inodes", u.UsedInodes, u.TotalInodes)
		}
		fields = append(fields, "Usage", usage)
	}
	return fields
}

func writeClaims(w io.Writer, v *api.VolumeView) error {
	switch {
	case v.Problem != "" && v.CSI.CallDue():
		fmt.Fprintf(w, "\nThe cluster keeps trying: %s\n", v.Problem)
	case v.Problem != "":
		fmt.Fprintf(w, "\nThe last operation failed: %s\n", v.Problem)
	case v.Status == api.VolumeUnavailable:
		fmt.Fprintf(w, "\nIts plugin is not healthy. See %s\n", wording.Command("plugin status", "", v.CSI.PluginID))
	}
	claims := slices.Concat(v.CSI.Claims, v.CSI.Abandoned)
	if len(claims) == 0 {
		return nil
	}
	fmt.Fprintln(w, "\nClaims")
	return cli.List[state.CSIClaim]{
		Items: claims,
		Columns: []cli.Column[state.CSIClaim]{
			{Header: "Node", Cell: func(c state.CSIClaim) string { return c.NodeName }},
			{Header: "State", Cell: func(c state.CSIClaim) string { return c.State }},
			{Header: "Access Mode", Cell: func(c state.CSIClaim) string { return cli.OrDash(c.AccessMode) }},
			{Header: "Problem", Cell: func(c state.CSIClaim) string { return cli.OrDash(c.Problem) }},
		},
	}.WriteTable(w, false)
}

// retrying prints why a controller call has not succeeded yet, and returns an error once that has lasted too long.
func (m *volumeMonitor) retrying(problem string) error {
	switch {
	case problem == "":
		m.retryingSince = time.Time{}
		return nil
	case m.retryingSince.IsZero():
		m.retryingSince = time.Now()
	case time.Since(m.retryingSince) > pluginPatience:
		return fmt.Errorf("volume %q: %s\n  The cluster keeps trying. See %s", m.name, problem,
			wording.Command("volume status", cmp.Or(m.namespace, m.Namespace), m.name))
	}
	m.progress("retrying: " + problem)
	return nil
}

// csiReady reports whether the plugin has created, validated or expanded the volume.
func (m *volumeMonitor) csiReady(v *api.VolumeView) (done bool, err error) {
	switch {
	case v.CSI.CallDue():
		return false, m.retrying(v.Problem)
	case v.Problem != "":
		return true, fmt.Errorf("volume %q: %s", m.name, v.Problem)
	}
	size := ""
	if v.Capacity > 0 {
		size = " and " + cli.Bytes(v.Capacity)
	}
	_, err = fmt.Fprintf(m.Out, "Volume %q is ready, with the external ID %s%s.\n", m.name, v.CSI.ExternalID, size)
	if v.CSI.NodeExpansion {
		fmt.Fprintln(m.Out, "Nodes grow its file system to that size while it is mounted.")
	}
	return true, err
}

// findCSIVolume returns the volume with a name if it is a CSI volume. The common path of a command reports errors.
func findCSIVolume(ctx context.Context, c *api.Client, name string) *api.VolumeView {
	if v, _, err := c.Volume(ctx, name, api.QueryOptions{}); err == nil && v.CSI != nil {
		return v
	}
	return nil
}

// deleteCSIVolume deletes a volume and waits until the plugin has done so.
func deleteCSIVolume(ctx context.Context, a *cli.App, c *api.Client, v *api.VolumeView,
	secrets map[string]string) error {
	done, err := c.DeleteCSIVolume(ctx, v.Name, secrets, api.WriteOptions{})
	if err != nil {
		return err
	}
	m := &volumeMonitor{App: a, client: c, name: v.Name, namespace: v.Namespace}
	err = m.until(ctx, func(now *api.VolumeView) (bool, error) {
		switch {
		case now.CSI == nil || now.CSI.ID != v.CSI.ID:
			return true, api.ErrNotFound
		case !now.CSI.Deleting:
			return true, fmt.Errorf("cannot delete volume %q: %s", v.Name, now.Problem)
		}
		problem := now.Problem
		for _, claim := range now.CSI.Claims {
			problem = cmp.Or(problem, claim.Problem)
		}
		return false, m.retrying(problem)
	})
	if !errors.Is(err, api.ErrNotFound) {
		return err
	}

	if done.Unconfirmed != "" {
		_, err = fmt.Fprintf(a.Out, "Removed volume %q from the cluster: %s.\n", v.Name, done.Unconfirmed)
	} else {
		_, err = fmt.Fprintf(a.Out, "Deleted volume %q.\n", v.Name)
	}
	return err
}

func newVolumeRegister(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "register <file>",
		Short: "Register a CSI volume that already exists in a storage system",
		Long: `Make a volume that exists in a storage system available to jobs, or update a registered one.
The file is Nomad's CSI volume specification with an external_id; "-" reads it from standard
input. The plugin checks that the volume exists and has the requested capabilities.`,
		Example: "  drover volume register volume.hcl",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			data, err := a.ReadInput(args[0], maxVolumeFile)
			if err != nil {
				return fmt.Errorf("read the volume: %w", err)
			}
			req, err := parseCSIVolume(args[0], data, true)
			if err != nil {
				return err
			}
			return (&creator{App: a}).submit(ctx, c, req)
		}),
	}
	cli.AddIgnoredFlags(cmd.Flags(), "policy-override")
	return cmd
}

func newVolumeDeregister(a *cli.App) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "deregister <volume>",
		Short: "Remove a CSI volume from the cluster and keep its data",
		Long: `Remove an unused CSI volume from the cluster. The volume stays in its storage system, and
"drover volume register" adds it again.`,
		Example: "  drover volume deregister data",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			v := findCSIVolume(ctx, c, args[0])
			if _, err := c.DeregisterCSIVolume(ctx, args[0], force, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Deregistered volume %q.\n", args[0])
			if v != nil && v.CSI.ExternalID != "" {
				fmt.Fprintf(a.Out, "Its data remains in the storage system, with the external ID %s.\n",
					v.CSI.ExternalID)
			}
			return nil
		}),
		ValidArgsFunction: completeVolumes(a),
	}
	cmd.Flags().BoolVar(&force, "force", false, "deregister the volume even if it cannot be detached from a node")
	return cmd
}

func newVolumeDetach(a *cli.App) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "detach <volume> <node>",
		Short: "Release a CSI volume from a node",
		Long: `Release a CSI volume from a node that is unreachable, so that a job can use it elsewhere.
The allocations that used it on that node are stopped.

Without --force, the node must be down and the plugin's controller must detach the volume.
With --force, the volume is released even if that fails. Power the node off first: if it is
still running, two nodes write to the volume and corrupt it.

--force also works on a node that is up, if its plugin cannot unmount the volume. The node
then unmounts the volume itself. The command prints what is left undone.`,
		Example: "  drover volume detach data m2\n  drover volume detach --force data m2",
		Args:    cli.RangeArgs(2, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			return detachVolume(ctx, &volumeMonitor{App: a, client: c, name: args[0]}, args[1], force)
		}),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return a.CompleteNodes(cmd, nil, word)
			}
			return completeVolumes(a)(cmd, args, word)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "release the volume even if the node or the plugin does not confirm it")
	return cmd
}

func detachVolume(ctx context.Context, m *volumeMonitor, node string, force bool) error {
	id := node // the server also knows the nodes of claims whose rows are gone
	if n, err := m.client.FindNode(ctx, node, api.QueryOptions{}); err == nil {
		id, node = n.ID, n.Name
	} else if !cli.IsNotFound(err) && !errors.Is(err, api.ErrForbidden) {
		return err
	}

	before := findCSIVolume(ctx, m.client, m.name)
	if _, err := m.client.DetachCSIVolume(ctx, m.name, id, force, api.WriteOptions{}); err != nil {
		return err
	}

	return m.until(ctx, func(v *api.VolumeView) (bool, error) {
		if c := claimsOn(v, id)[state.CSIClaimDetaching]; c != nil && force {
			m.progress("waiting for the node and the controller")
			return false, nil
		} else if c != nil {
			return false, m.retrying(c.Problem)
		}

		_, err := fmt.Fprintf(m.Out, "Volume %q is released from node %s.\n", m.name, node)
		writeUndone(m.Out, claimsOn(before, id), claimsOn(v, id), force)
		return true, err
	})
}

// claimsOn returns the claims of a volume, which may be nil, on the node with an ID or name. The keys are their states.
func claimsOn(v *api.VolumeView, node string) map[string]*state.CSIClaim {
	if v == nil || v.CSI == nil {
		return nil
	}
	claims := map[string]*state.CSIClaim{}
	for _, c := range slices.Concat(v.CSI.Claims, v.CSI.Abandoned) {
		if c.NodeID == node || c.NodeName == node {
			claims[c.State] = &c
		}
	}
	return claims
}

// writeUndone describes what a detach has left undone, from the node's claims before and after it.
func writeUndone(w io.Writer, before, after map[string]*state.CSIClaim, force bool) {
	if after[state.CSIClaimFenced] != nil {
		fmt.Fprintln(w, "The node has not confirmed that it has unmounted the volume.")
	} else if c := before[state.CSIClaimAttached]; c != nil && force {
		for _, id := range c.Allocs {
			fmt.Fprintf(w, "The plugin may not have unmounted it. See what is left with: drover alloc status %.8s\n",
				id)
		}
	}

	if c := after[state.CSIClaimAbandoned]; c != nil {
		fmt.Fprintf(w, "The controller has not detached it: %s\nThe cluster keeps trying. Until then, the storage "+
			"system may refuse to attach it to another node.\n", c.Problem)
	} else if before[state.CSIClaimAbandoned] != nil && force {
		fmt.Fprintln(w, "The cluster no longer tries to detach it. Make sure that the storage system has done so.")
	}
}
