package resource

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

func newVolumeShare(a *cli.App) *cobra.Command {
	var req api.VolumeShareRequest
	cmd := &cobra.Command{
		Use:   "share <volume> --with <namespace>",
		Short: "Let the jobs of other namespaces use a volume",
		Long: `Let the jobs of other namespaces use a volume, under the same name. You need write access
to the volumes of its owner and of those namespaces.`,
		Example: `  drover volume share certs --namespace bank --with shop
  drover volume share certs --namespace bank --with shop --revoke`,
		Args: cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if len(req.Namespaces) == 0 {
				return errors.New("name a namespace: --with NAMESPACE\n  `drover namespace list` lists them")
			}
			if _, err := c.ShareVolume(ctx, args[0], req, api.WriteOptions{}); err != nil {
				return err
			}
			now := "is shared"
			if req.Revoke {
				now = "is no longer shared"
			}
			_, err := fmt.Fprintf(a.Out, "Volume %q %s with %s.\n", args[0], now, humanize.Join(req.Namespaces))
			return err
		}),
		ValidArgsFunction: completeVolumes(a),
	}
	cmd.Flags().StringSliceVar(&req.Namespaces, "with", nil, "namespace (repeatable)")
	cmd.Flags().BoolVar(&req.Revoke, "revoke", false, "stop sharing with these namespaces")
	_ = cmd.RegisterFlagCompletionFunc("with", a.CompleteNamespaceFlag) // it exists
	return cmd
}

func newVolumeAssign(a *cli.App) *cobra.Command {
	var to string
	cmd := &cobra.Command{
		Use:   "assign <volume> --to <namespace>",
		Short: "Give a volume to another namespace",
		Long: `Give a volume to another namespace, with its data. This works for an agent's host_volume,
for a volume of the default namespace, and for one from before volumes had owners.`,
		Example: "  drover volume assign pg --to bank",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if to == "" {
				return errors.New("name the new owner: --to NAMESPACE\n  `drover namespace list` lists them")
			}
			if _, err := c.AssignVolume(ctx, args[0], to, api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "Volume %q belongs to namespace %s.\n", args[0], to)
			return err
		}),
		ValidArgsFunction: completeVolumes(a),
	}
	cmd.Flags().StringVar(&to, "to", "", "namespace that is to own it")
	_ = cmd.RegisterFlagCompletionFunc("to", a.CompleteNamespaceFlag) // it exists
	return cmd
}
