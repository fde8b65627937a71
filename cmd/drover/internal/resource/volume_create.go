package resource

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newVolumeCreate(a *cli.App) *cobra.Command {
	var req api.VolumeCreateRequest
	var detach bool
	var capacity string
	cmd := &cobra.Command{
		Use:   "create <name|file>",
		Short: "Create a volume on a node",
		Long: `Create a volume, which is a directory in the data directory of a node's agent. Without
--node, the cluster chooses the node. A job uses the volume with
volume "data" { type = "host" source = "data" } and is placed on the volume's node.

A file uses Nomad's host volume specification: name, namespace, node_id, node_pool,
capacity_min, capacity_max, capability, constraint, and the parameters mode, uid and gid.

If containers have already created a Docker volume with that name on the node, its data
is kept.`,
		Example: `  drover volume create data --node m1
  drover volume create pgdata --node m1 --uid 999 --gid 999 --mode 0700
  drover volume create volume.hcl`,
		SuggestFor: []string{"add", "register"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if err := loadVolumeRequest(a, args[0], &req); err != nil {
				return err
			}
			if capacity != "" {
				mb, err := capacityMB("--capacity", capacity)
				if err != nil {
					return err
				}
				req.CapacityMinMB, req.CapacityMaxMB = mb, mb
			}
			if req.NodeID != "" {
				n, err := c.FindNode(ctx, req.NodeID, api.QueryOptions{})
				if err != nil {
					return err
				}
				req.NodeID = n.ID
			}
			namespace := cmp.Or(a.Namespace, req.Namespace, a.CurrentNamespace(), api.DefaultNamespace)
			req.Namespace = "" // sent as a query parameter, which older servers also accept
			if _, err := c.CreateVolume(ctx, req, api.WriteOptions{Namespace: namespace}); err != nil {
				return err
			}
			if detach {
				_, err := fmt.Fprintf(a.Out, "Creating volume %q.\n", req.Name)
				return err
			}
			return (&volumeMonitor{App: a, client: c, name: req.Name, namespace: namespace}).wait(ctx)
		}),
	}
	fs := cmd.Flags()
	fs.StringVar(&req.NodeID, "node", "", "name or ID of the node")
	fs.StringVar(&req.NodePool, "node-pool", "", "choose a node from this pool")
	fs.StringArrayVar(&req.AccessModes, "access-mode", nil,
		"allowed access mode, such as single-node-single-writer (repeatable)")
	fs.StringVar(&capacity, "capacity", "", "size that counts against the quota, such as 10GiB")
	fs.StringVar(&req.Mode, "mode", "", "permissions of the directory (default 0755)")
	fs.IntVar(&req.UID, "uid", 0, "user ID that owns the directory")
	fs.IntVar(&req.GID, "gid", 0, "group ID that owns the directory")
	fs.BoolVarP(&detach, "detach", "d", false, "return without waiting for the volume to be created")
	_ = cmd.RegisterFlagCompletionFunc("node", completeNodeFlag(a)) // cannot fail: the flag is defined above
	cli.CompleteFlag(cmd, "access-mode", []string{"single-node-writer", "single-node-single-writer",
		"single-node-multi-writer", "single-node-reader-only"})
	return cmd
}

// completeNodeFlag completes node names for a flag, regardless of the positional arguments.
func completeNodeFlag(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.CompleteNodes(cmd, nil, word)
	}
}

// loadVolumeRequest fills in req from the file arg, or uses arg as the volume's name if it is not a file. Flags take
// precedence over the file.
func loadVolumeRequest(a *cli.App, arg string, req *api.VolumeCreateRequest) error {
	_, err := os.Stat(arg)
	if arg != "-" && err != nil && !strings.HasSuffix(arg, ".hcl") && !strings.HasSuffix(arg, ".json") {
		req.Name = arg
		return nil
	}
	file, err := readVolume(a, arg)
	if err != nil {
		return err
	}
	flags := *req
	*req = *file
	if flags.NodeID != "" {
		req.NodeID = flags.NodeID
	}
	if flags.NodePool != "" {
		req.NodePool = flags.NodePool
	}
	if flags.Mode != "" {
		req.Mode = flags.Mode
	}
	if flags.UID != 0 {
		req.UID = flags.UID
	}
	if flags.GID != 0 {
		req.GID = flags.GID
	}
	if len(flags.AccessModes) > 0 {
		req.AccessModes = flags.AccessModes
	}
	return nil
}
