package backup

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewCommand returns the backup command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("backup", "Back up the cluster off site, and restore volumes",
		"  drover backup configure s3:https://s3.example.com/bucket/prod --every 1h\n  drover backup status",
		newCancel(a), newConfigure(a), newCreate(a), newDisable(a), newList(a), newRestore(a), newResume(a),
		newStatus(a), newVerify(a))
}

// volumeName returns the name of a volume for a sentence.
func volumeName(namespace, name string) string {
	if namespace == "" || namespace == api.DefaultNamespace {
		return name
	}
	return name + " in namespace " + namespace
}
