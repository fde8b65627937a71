package backup

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewCommand returns the backup command.
func NewCommand(a *cli.App) *cobra.Command {
	verbs := []*cobra.Command{
		newCancel(a), newConfigure(a), newCreate(a), newDisable(a), newList(a), newRestore(a), newResume(a),
		newStatus(a), newVerify(a),
	}
	for _, verb := range verbs {
		run := verb.RunE
		verb.RunE = func(cmd *cobra.Command, args []string) error { return explainOldAgent(run(cmd, args)) }
	}

	return cli.NewGroupCommand("backup", "Back up the cluster off site, and restore volumes",
		"  drover backup configure s3:https://s3.example.com/bucket/prod --every 1h\n  drover backup status", verbs...)
}

func explainOldAgent(err error) error {
	if !errors.Is(err, &api.Error{Code: api.CodeNoRoute}) {
		return err
	}
	return api.NewError(api.CodeNoRoute,
		"upgrade the agents; until then, use `drover operator snapshot save` and `drover volume export`",
		"this agent or the leader runs a version without off-site backups")
}

// volumeName returns the name of a volume for a sentence.
func volumeName(namespace, name string) string {
	if namespace == "" || namespace == api.DefaultNamespace {
		return name
	}
	return name + " in namespace " + namespace
}
