package daemon

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
)

func newAgentMoveContainerd(a *cli.App) *cobra.Command {
	var files []string
	var discardImages bool
	cmd := &cobra.Command{
		Use:   "move-containerd",
		Short: "Move this node from the host's containerd to the built-in one",
		Long: `Copy this node's images from the host's containerd, such as Docker's, to the built-in
one. Then stop the node's tasks and its agent, as "drover agent shutdown" does, and
switch the node to the built-in containerd. Its tasks restart when you start the
agent again. Run the command as root, before you remove Docker.

If the host's containerd is already gone, stop the agent and add --discard-images.
You must then import the images again that no other node has.`,
		Example:     "  drover agent move-containerd",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runMoveContainerd(a, cmd, files, discardImages)
		},
	}

	cmd.Flags().BoolVar(&discardImages, "discard-images", false, "switch without the images of a removed containerd")
	addConfigFlags(cmd.Flags(), &files, func(k config.Key) bool {
		return k.Flag == "data-dir" || k.Flag == "containerd-address"
	})
	return cmd
}
