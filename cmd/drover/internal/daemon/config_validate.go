package daemon

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// forUpgradeFlag is passed by an agent to the binary that is about to replace it.
const forUpgradeFlag = "for-upgrade"

// NewConfigValidateCommand returns the `config validate` command.
func NewConfigValidateCommand(a *cli.App) *cobra.Command {
	var dev bool
	cmd := &cobra.Command{
		Use:   "validate <path>...",
		Short: "Validate agent configuration files",
		Long: `Validate the configuration that an agent would load from the given files and
directories, in order, and from the environment. On a member of a secure cluster,
the files can omit the roles and the data directory, which "drover up" sets.`,
		Example:     "  drover config validate /etc/drover.d\n  drover config validate base.hcl machine.hcl",
		SuggestFor:  []string{"check", "test"},
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 1000),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runConfigValidate(a, cmd, args, dev)
		},
	}
	cmd.Flags().BoolVar(&dev, "dev", false, "validate the configuration for an agent started with --dev")
	cmd.Flags().Bool(forUpgradeFlag, false, "validate the configuration that an agent writes to standard input")
	cmd.Flags().Lookup(forUpgradeFlag).Hidden = true
	return cmd
}
