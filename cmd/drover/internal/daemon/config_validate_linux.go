package daemon

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
)

// runConfigValidate runs `drover config validate`. The result depends on the files and addresses of this machine.
func runConfigValidate(a *cli.App, cmd *cobra.Command, args []string, dev bool) error {
	if cmd.Flags().Changed(forUpgradeFlag) {
		return validateForUpgrade(a)
	}

	src := config.Sources{Dev: dev, Files: args, Env: a.Getenv}
	if !dev {
		src.Flags = impliedByUp(a, src)
	}
	if _, err := loadConfig(a, src, false); err != nil {
		return err
	}
	_, err := fmt.Fprintln(a.Out, "The configuration is valid.")
	return err
}

// impliedByUp returns the settings that `drover up` adds, if this machine is a cluster member and the configuration
// does not enable the server.
func impliedByUp(a *cli.App, src config.Sources) []config.Flag {
	cfg, _, err := config.Load(src)
	dataDir := cmp.Or(cfg.DataDir, a.Machine.Path(cli.DefaultDataDir))
	if err != nil || cfg.Server.Enabled || !trust.Has(dataDir) {
		return nil
	}
	return []config.Flag{{Name: "client", Value: "true"}, {Name: "data-dir", Value: dataDir}}
}
