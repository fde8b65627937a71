package volume

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newVolumeShare(a *cli.App) *cobra.Command {
	var req api.VolumeShareRequest
	cmd := &cobra.Command{
		Use:   "share <volume> --with <namespace>",
		Short: "Share a volume with other namespaces",
		Long: `Allow jobs in other namespaces to use a volume under the same name. This requires write
access to volumes in both the owning namespace and the other namespaces.`,
		Example: `  drover volume share certs --namespace bank --with shop
  drover volume share certs --namespace bank --with shop --revoke`,
		Args: cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if len(req.Namespaces) == 0 {
				return errors.New("--with is required: specify a namespace\n  List the namespaces with `drover " +
					"namespace list`")
			}
			if _, err := c.ShareVolume(ctx, args[0], req, api.WriteOptions{}); err != nil {
				return err
			}
			status := "is shared"
			if req.Revoke {
				status = "is no longer shared"
			}
			_, err := fmt.Fprintf(a.Out, "Volume %q %s with %s.\n", args[0], status, cli.Join(req.Namespaces))
			return err
		}),
		ValidArgsFunction: completeVolumes(a),
	}
	cmd.Flags().StringSliceVar(&req.Namespaces, "with", nil, "namespace to share the volume with (repeatable)")
	cmd.Flags().BoolVar(&req.Revoke, "revoke", false, "stop sharing with these namespaces")
	_ = cmd.RegisterFlagCompletionFunc("with", a.CompleteNamespaceFlag) // cannot fail: the flag is defined above
	return cmd
}

func newVolumeAssign(a *cli.App) *cobra.Command {
	var to string
	cmd := &cobra.Command{
		Use:   "assign <volume> --to <namespace>",
		Short: "Transfer a volume to another namespace",
		Long: `Transfer a volume and its data to another namespace. This works for an agent's
host_volume, for a volume in the default namespace, and for a volume that an older
version created without an owner.`,
		Example: "  drover volume assign pg --to bank",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if to == "" {
				return errors.New("--to is required: specify the new namespace\n  List the namespaces with `drover " +
					"namespace list`")
			}
			if _, err := c.AssignVolume(ctx, args[0], to, api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "Volume %q now belongs to namespace %s.\n", args[0], to)
			return err
		}),
		ValidArgsFunction: completeVolumes(a),
	}
	cmd.Flags().StringVar(&to, "to", "", "namespace to transfer the volume to")
	_ = cmd.RegisterFlagCompletionFunc("to", a.CompleteNamespaceFlag) // cannot fail: the flag is defined above
	return cmd
}
