package migrate

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
)

// NewConfigConvertCommand returns the `config convert` command.
func NewConfigConvertCommand(a *cli.App) *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use:   "convert <path>...",
		Short: "Convert a Nomad agent's configuration",
		Long: `Convert the configuration of one Nomad agent to a single file for a Drover agent.
Pass the files and directories, in HCL or JSON, that Nomad gets with -config.

Every setting that is dropped or changed is listed on standard error, with the reason.
So is what the agent allows that Nomad did not.`,
		Example: "  drover config convert /etc/nomad.d\n  drover config convert client.hcl -o " +
			"/etc/drover.d/node.hcl",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 1000),
		RunE: func(_ *cobra.Command, args []string) error {
			converted, err := config.ConvertNomad(args)
			if err != nil {
				return err
			}
			if err := writeConfig(a, output, converted.File); err != nil {
				return err
			}
			writeConversionNotes(a.Err, "Dropped", converted.Dropped)
			writeConversionNotes(a.Err, "Changed", converted.Changed)
			writeConversionNotes(a.Err, "Allowed in Drover, but not in Nomad", converted.Gained)
			return nil
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "",
		"`file` to write, which must not exist (default standard output)")
	return cmd
}

func writeConfig(a *cli.App, path string, text []byte) error {
	if path == "" || path == "-" {
		_, err := a.Out.Write(text)
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("%s already exists; remove it, or choose another name with --output", path)
	}
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}

func writeConversionNotes(w io.Writer, heading string, notes []config.ConversionNote) {
	if len(notes) > 0 {
		fmt.Fprintf(w, "\n%s:\n", heading)
	}
	for _, n := range notes {
		if n.At != "" {
			n.Key += " (" + n.At + ")"
		}
		fmt.Fprintf(w, "- %s: %s\n", n.Key, n.Reason)
	}
}
