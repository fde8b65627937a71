package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// creator holds the flags of `volume create`.
type creator struct {
	*cli.App
	flags    api.VolumeCreateRequest
	capacity string
	detach   bool
	backup   func() *bool
	apply    []func(*api.VolumeCreateRequest) error // see kind.createFlags
}

func newVolumeCreate(a *cli.App) *cobra.Command {
	cr := &creator{App: a}
	req := &cr.flags
	cmd := &cobra.Command{
		Use:   "create <name|file>",
		Short: "Create a volume",
		Long: `Create a volume. A job uses it with volume "data" { type = "host" source = "data" }.

The volume is a file system in a node's storage pool. It grows as it fills, unless --capacity
limits it, and has snapshots. Without --node, the cluster chooses the node. On a node without
a storage pool, the volume is a plain directory.

With --type nfs or smb, it is a share on a file server that any node can mount.

A file uses Nomad's host volume specification: name, namespace, node_id, node_pool,
capacity_min, capacity_max, capability, constraint, and the parameters mode, uid and gid.
It may also have capacity, replicas, replication_interval, failover_after, max_loss, backup and
snapshot blocks, as in a job's volume block, or the source, options and credentials of a share.

With --plugin, or a file in Nomad's CSI volume specification, a CSI plugin creates it.
Running the file again updates the volume, and expands it if capacity_min is higher.

If containers have already created a Docker volume with that name on the node, its data
is kept.`,
		Example: `  drover volume create data --node m1
  drover volume create pg --replicas 1 --snapshot every=1h,keep=24
  drover volume create media --type nfs --source 10.0.0.5:/media
  drover volume create volume.hcl`,
		SuggestFor: []string{"add"},
		Args:       cli.RangeArgs(1, 1),
		RunE:       a.WithClient(cr.run),
	}
	fs := cmd.Flags()
	cr.backup = addBackupFlag(cmd)
	fs.StringVar(&req.Type, "type", "", "type of the volume, such as nfs or smb (default: on a node's disk)")
	fs.StringVar(&req.NodeID, "node", "", "name or ID of the node")
	fs.StringVar(&req.NodePool, "node-pool", "", "choose a node from this pool")
	fs.StringArrayVar(&req.AccessModes, "access-mode", nil,
		"allowed access mode, such as single-node-single-writer (repeatable)")
	fs.StringVar(&cr.capacity, "capacity", "", "limit for the size of the volume, such as 10GiB")
	fs.StringVar(&req.Mode, "mode", "", "permissions of the directory (default 0755)")
	fs.IntVar(&req.UID, "uid", 0, "user ID that owns the directory")
	fs.IntVar(&req.GID, "gid", 0, "group ID that owns the directory, or that a CSI plugin gives access to")
	fs.BoolVarP(&cr.detach, "detach", "d", false, "return without waiting for the volume to be created")
	_ = cmd.RegisterFlagCompletionFunc("node", completeNodeFlag(a)) // cannot fail: the flag is defined above
	cli.CompleteFlag(cmd, "access-mode", []string{"single-node-writer", "single-node-single-writer",
		"single-node-multi-writer", "single-node-reader-only"})
	for _, k := range kinds() {
		if k.createFlags != nil {
			cr.apply = append(cr.apply, k.createFlags(a, cmd))
		}
	}
	return cmd
}

func (cr *creator) run(ctx context.Context, c *api.Client, args []string) error {
	req := &api.VolumeCreateRequest{Name: args[0]}
	if isFile(args[0]) {
		data, err := cr.ReadInput(args[0], maxVolumeFile)
		if err != nil {
			return fmt.Errorf("read the volume: %w\n  To create a volume without a file: drover volume create data",
				err)
		}
		parse := kindOf(fileType(args[0], data)).parseFile
		if parse == nil {
			parse = parseVolume
		}
		if req, err = parse(args[0], data); err != nil {
			return err
		}
	}
	if err := cr.applyFlags(req); err != nil {
		return err
	}
	return cr.submit(ctx, c, req)
}

// submit sends the request and waits for the volume.
func (cr *creator) submit(ctx context.Context, c *api.Client, req *api.VolumeCreateRequest) error {
	if req.NodeID != "" {
		n, err := c.FindNode(ctx, req.NodeID, api.QueryOptions{})
		if err != nil {
			return err
		}
		req.NodeID = n.ID
	}
	namespace := cmp.Or(cr.Namespace, req.Namespace, cr.CurrentNamespace(), api.DefaultNamespace)
	req.Namespace = "" // sent as a query parameter
	if err := cr.create(ctx, c, req, api.WriteOptions{Namespace: namespace}); err != nil {
		return err
	}
	if cr.detach {
		_, err := fmt.Fprintf(cr.Out, "Creating volume %q.\n", req.Name)
		return err
	}
	return (&volumeMonitor{App: cr.App, client: c, name: req.Name, namespace: namespace}).wait(ctx)
}

// create creates the volume. Nomad does not enforce the capacity in a volume file, so a file that asks for nothing else
// of a storage pool yields a volume that grows if no pool has that much space.
func (cr *creator) create(ctx context.Context, c *api.Client, req *api.VolumeCreateRequest, w api.WriteOptions) error {
	_, err := c.CreateVolume(ctx, *req, w)
	refused := errors.Is(err, api.ErrConflict) || errors.Is(err, api.ErrInvalid)
	if !refused || req.Type != "" || req.Policy != nil || cr.capacity != "" ||
		req.CapacityMinMB+req.CapacityMaxMB == 0 {
		return err
	}
	req.Grows = true
	if _, retryErr := c.CreateVolume(ctx, *req, w); retryErr != nil {
		return err
	}
	fmt.Fprintf(cr.Err, "Warning: the capacity is neither reserved nor enforced: %s\n", err)
	return nil
}

// completeNodeFlag completes node names for a flag, regardless of the positional arguments.
func completeNodeFlag(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.CompleteNodes(cmd, nil, word)
	}
}

// isFile reports whether the argument of `volume create` names a file rather than a volume.
func isFile(arg string) bool {
	info, err := os.Stat(arg)
	return arg == "-" || err == nil && !info.IsDir() || strings.HasSuffix(arg, ".hcl") ||
		strings.HasSuffix(arg, ".json")
}

// applyFlags sets the fields of req that were given as flags, which take precedence over a file.
func (cr *creator) applyFlags(req *api.VolumeCreateRequest) error {
	req.NodeID = cmp.Or(cr.flags.NodeID, req.NodeID)
	req.NodePool = cmp.Or(cr.flags.NodePool, req.NodePool)
	req.Type = cmp.Or(cr.flags.Type, req.Type)
	req.Mode = cmp.Or(cr.flags.Mode, req.Mode)
	req.UID = cmp.Or(cr.flags.UID, req.UID)
	req.GID = cmp.Or(cr.flags.GID, req.GID)
	req.Backup = cmp.Or(cr.backup(), req.Backup)
	if len(cr.flags.AccessModes) > 0 {
		req.AccessModes = cr.flags.AccessModes
	}
	if cr.capacity != "" {
		mb, err := capacityMB("--capacity", cr.capacity)
		if err != nil {
			return err
		}
		req.CapacityMinMB, req.CapacityMaxMB = mb, mb
	}
	for _, apply := range cr.apply {
		if err := apply(req); err != nil {
			return err
		}
	}
	return nil
}
