package daemon

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/host"
	"github.com/drover-io/drover/trust"
)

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
		RunE: func(_ *cobra.Command, args []string) error {
			src := config.Sources{Dev: dev, Files: args, Env: a.Getenv}
			if !dev {
				src.Flags = impliedByUp(a, src)
			}
			if _, err := loadConfig(a, src, false); err != nil {
				return err
			}
			_, err := fmt.Fprintln(a.Out, "The configuration is valid.")
			return err
		},
	}
	cmd.Flags().BoolVar(&dev, "dev", false, "validate the configuration for an agent started with --dev")
	return cmd
}

// impliedByUp returns the settings that `drover up` adds, if this machine is a cluster member and the configuration
// does not enable the server.
func impliedByUp(a *cli.App, src config.Sources) []config.Flag {
	cfg, _, err := config.Load(src)
	dataDir := cmp.Or(cfg.DataDir, a.Machine.Path(host.DefaultDataDir))
	if err != nil || cfg.Server.Enabled || !trust.Has(dataDir) {
		return nil
	}
	return []config.Flag{{Name: "client", Value: "true"}, {Name: "data-dir", Value: dataDir}}
}
