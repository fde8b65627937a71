//go:build !linux

package volume

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func (*diskFlags) setRun(cmds ...*cobra.Command) {
	for _, c := range cmds {
		c.RunE = func(cmd *cobra.Command, _ []string) error { return cli.NeedsLinux(cmd) }
	}
}
