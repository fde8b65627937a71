package node

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewCommand returns the `node` command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("node", "Inspect and manage nodes",
		"  drover node status\n  drover node eligibility --disable 8f3c",
		newNodeStatus(a),
		newNodeEligibility(a),
		newNodeDrain(a),
		newNodeRelay(a),
		newNodeLost(a),
		newNodeRemove(a),
		newNodeAdopt(a),
		newNodeWhy(a),
		newNodeRoom(a),
		newNodePool(a),
	), "nodes", "machine")
}
