package job

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs"
)

// NewInitCommand returns the `job init` command.
func NewInitCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:         "init [file]",
		Short:       "Create an example job file",
		Example:     "  drover job init\n  drover job init web.nomad.hcl",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			path := "hello.nomad.hcl"
			if len(args) == 1 {
				path = args[0]
			}
			f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
			if os.IsExist(err) {
				return fmt.Errorf("%s already exists; choose another name: drover job init web.nomad.hcl", path)
			}
			if err != nil {
				return err
			}
			if _, err := f.Write(jobspecs.Example()); err != nil {
				return err
			}
			if err := f.Close(); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Wrote %s. Run it with:\n  %s\n", path, wording.Command("job run", "", path))
			return nil
		},
	}
	cli.AddIgnoredFlags(cmd.Flags(), "short")
	return cmd
}
