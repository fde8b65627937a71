package main

import (
	"fmt"
	"io"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// versionView is the output of `version`.
type versionView struct {
	Version string
	Go      string
	OS      string
	Arch    string
	Commit  string `json:",omitempty"` // set only if Version does not include the commit
}

func newVersionCommand(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Version"}
	cmd := &cobra.Command{
		Use:         "version",
		Short:       "Print the version",
		Example:     "  drover version\n  drover version --json",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 0),
		RunE: func(*cobra.Command, []string) error {
			name, commit := cli.BuildVersion()
			v := versionView{name, runtime.Version(), runtime.GOOS, runtime.GOARCH, commit}
			return s.Print(a.Out, v, func(w io.Writer) error {
				_, err := fmt.Fprintln(w, cli.VersionLine())
				return err
			})
		},
	}
	s.AddFlags(cmd)
	return cmd
}
