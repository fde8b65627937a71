package node

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/nodes/machineid"
)

func newNodeAdopt(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "adopt <data-dir>",
		Short: "Let this machine replace the node whose data it has",
		Long: `Let this machine use a data directory that was cloned, restored or moved from another
machine. Without this consent, its agent refuses to start.

Stop the other machine first. This machine becomes the node at the agent's next start,
and jobs continue with its copy of the volumes, which lacks all later writes.`,
		Example:     "  drover node adopt /var/lib/drover",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := machineid.Adopt(args[0]); err != nil {
				return err
			}
			_, err := fmt.Fprintln(a.Out, "This machine replaces the node when its agent starts. A service retries "+
				"automatically.")
			return err
		},
	}
}
