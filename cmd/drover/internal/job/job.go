package job

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewCommand returns the `job` command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("job", "Run and manage jobs",
		"  drover job run hello.nomad.hcl\n  drover job status hello",
		NewInitCommand(a),
		NewRunCommand(a),
		NewPlanCommand(a),
		newJobStatus(a),
		NewStartCommand(a),
		NewStopCommand(a),
		newJobRestart(a),
		NewScaleCommand(a),
		newJobScalingEvents(a),
		newJobAdvice(a),
		newJobEnv(a),
		alloc.NewActionCommand(a),
		newJobDispatch(a),
		newJobPeriodic(a),
		NewInspectCommand(a),
		newJobHistory(a),
		newJobTag(a),
		newJobPromote(a),
		newJobUpdate(a),
		newJobRevert(a),
		newJobAllocs(a),
		newJobLogs(a),
		newJobWait(a),
		NewValidateCommand(a),
		newJobWhy(a),
	), "jobs")
}
