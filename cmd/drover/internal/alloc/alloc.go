package alloc

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewCommand returns the `alloc` command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("alloc", "Inspect and manage allocations",
		"  drover alloc status 8f3c\n  drover alloc logs -f 8f3c",
		newAllocStatus(a),
		NewLogsCommand(a),
		NewExecCommand(a),
		NewFSCommand(a),
		NewCpCommand(a),
		newAllocStats(a),
		newAllocChecks(a),
		newAllocSignal(a),
		NewPortForwardCommand(a),
		newAllocStop(a),
		newAllocRestart(a),
		newAllocWhy(a),
	), "allocs", "allocation", "container", "pod")
}
