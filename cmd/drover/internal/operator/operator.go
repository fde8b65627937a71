package operator

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewCommand returns the `operator` command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("operator", "Administer the cluster and its servers",
		"  drover operator raft list-peers\n  drover operator snapshot save backup.snap",
		cli.NewGroupCommand("raft", "Manage the Raft configuration", "  drover operator raft list-peers",
			newRaftPeers(a),
			newRaftRemove(a),
			newRaftTransfer(a),
		),
		cli.NewGroupCommand("snapshot", "Save and restore snapshots of the cluster state",
			"  drover operator snapshot save backup.snap",
			newSnapshotSave(a),
			newSnapshotRestore(a),
			newSnapshotInspect(a),
			newSnapshotList(a),
		),
		cli.NewGroupCommand("evictions", "Manage the eviction guard", "  drover operator evictions status",
			newEvictionsStatus(a),
			newEvictionsAllow(a),
		),
		newSecure(a),
		newCA(a),
		newOperatorCertificate(a),
		cli.NewGroupCommand("keyring", "Manage the keys for variables and workload identities",
			"  drover operator keyring rotate",
			newKeyringRotate(a)),
		newScheduler(a),
		newOperatorNetwork(a),
		newOperatorLogs(a),
		newOperatorAPI(a),
		newOperatorMetrics(a),
		newOperatorDebug(a),
		newRecover(a),
		newRecoveryCode(a),
	)
}
