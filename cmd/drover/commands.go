package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/access"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/apply"
	"github.com/drover-io/drover/cmd/drover/internal/backup"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/cluster"
	"github.com/drover-io/drover/cmd/drover/internal/daemon"
	"github.com/drover-io/drover/cmd/drover/internal/image"
	"github.com/drover-io/drover/cmd/drover/internal/ingress"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/cmd/drover/internal/jobfile"
	"github.com/drover-io/drover/cmd/drover/internal/migrate"
	"github.com/drover-io/drover/cmd/drover/internal/namespace"
	"github.com/drover-io/drover/cmd/drover/internal/node"
	"github.com/drover-io/drover/cmd/drover/internal/operator"
	"github.com/drover-io/drover/cmd/drover/internal/service"
	"github.com/drover-io/drover/cmd/drover/internal/stack"
	"github.com/drover-io/drover/cmd/drover/internal/upgrade"
	"github.com/drover-io/drover/cmd/drover/internal/variable"
	"github.com/drover-io/drover/cmd/drover/internal/volume"
)

// commands returns the top-level commands, grouped for the help page.
func commands(a *cli.App) []*cobra.Command {
	nouns := []*cobra.Command{
		daemon.NewUpCommand(a),
		daemon.NewJoinCommand(a),
		access.NewInviteCommand(a),
		access.NewLoginCommand(a),
		daemon.NewAgentCommand(a),
		job.NewDeployCommand(a),
		job.NewCommand(a),
		stack.NewCommand(a),
		job.NewDeploymentCommand(a),
		alloc.NewCommand(a),
		node.NewCommand(a),
		daemon.NewServerCommand(a),
		node.NewSiteCommand(a),
		access.NewRegionCommand(a),
		service.NewCommand(a),
		ingress.NewCommand(a),
		volume.NewCommand(a),
		volume.NewPluginCommand(a),
		backup.NewCommand(a),
		variable.NewCommand(a),
		image.NewCommand(a),
		image.NewRegistryCommand(a),
		namespace.NewCommand(a),
		namespace.NewQuotaCommand(a),
		access.NewACLCommand(a),
		access.NewSSOCommand(a),
		upgrade.NewCommand(a),
		operator.NewAlertCommand(a),
		operator.NewCommand(a),
		operator.NewSystemCommand(a),
		cluster.NewEventsCommand(a),
		access.NewAuditCommand(a),
		access.NewContextCommand(a),
		cli.NewGroupCommand("config", "Validate and convert agent configuration",
			"  drover config validate /etc/drover.d", daemon.NewConfigValidateCommand(a),
			migrate.NewConfigConvertCommand(a)),
	}
	short := []*cobra.Command{
		shortForm("job", job.NewInitCommand(a)),
		shortForm("job", job.NewRunCommand(a)),
		shortForm("job", job.NewPlanCommand(a)),
		shortForm("job", job.NewStartCommand(a)),
		shortForm("job", job.NewStopCommand(a)),
		shortForm("job", job.NewScaleCommand(a)),
		shortForm("job", job.NewInspectCommand(a)),
		shortForm("job", job.NewValidateCommand(a)),
		shortForm("job", alloc.NewActionCommand(a)),
		shortForm("alloc", alloc.NewLogsCommand(a)),
		shortForm("alloc", alloc.NewExecCommand(a)),
		shortForm("alloc", alloc.NewFSCommand(a)),
		shortForm("alloc", alloc.NewCpCommand(a)),
		shortForm("alloc", alloc.NewPortForwardCommand(a)),
		job.NewPsCommand(a),
		cli.SuggestFor(cluster.NewStatusCommand(a), "get"),
		apply.NewCommand(a),
	}
	other := []*cobra.Command{
		cluster.NewHealthCommand(a),
		cluster.NewWhyCommand(a),
		daemon.NewDoctorCommand(a),
		cluster.NewTopCommand(a),
		cluster.NewRebalanceCommand(a),
		jobfile.NewExplainCommand(a),
		jobfile.NewFmtCommand(a),
		apply.NewConvertCommand(a),
		migrate.NewCommand(a),
		daemon.NewMonitorCommand(a),
		daemon.NewAgentInfoCommand(a),
		newVersionCommand(a),
		newCompletion(a),
		daemon.NewUninstallCommand(a),
		newDocs(a),
		access.NewUICommand(a),
	}
	return slices.Concat(inGroup(groupNouns, nouns), inGroup(groupShort, short), inGroup(groupOther, other))
}

// inGroup assigns cmds to a heading of the help page and returns them.
func inGroup(id string, cmds []*cobra.Command) []*cobra.Command {
	for _, c := range cmds {
		c.GroupID = id
	}
	return cmds
}

// shortForm adapts the help of a subcommand of noun for use as a top-level shortcut.
func shortForm(noun string, cmd *cobra.Command) *cobra.Command {
	for _, c := range append(cmd.Commands(), cmd) {
		c.Example = strings.ReplaceAll(c.Example, "drover "+noun+" "+cmd.Name(), "drover "+cmd.Name())
	}
	cmd.Short += " (`" + noun + " " + cmd.Name() + "`)"
	return cmd
}
