package manifest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/runtime/containerd"
)

// convertOptions are the flags of `convert`.
type convertOptions struct {
	files, envFiles, profiles []string

	to       string
	oneGroup bool
}

// NewConvertCommand returns the `convert` command.
func NewConvertCommand(a *cli.App) *cobra.Command {
	var o convertOptions
	cmd := &cobra.Command{
		Use:   "convert [file]...",
		Short: "Write a job file from Compose files",
		Long: `Write a job file that does what Compose files do, and say on standard error what is
different and what to do about it. Without a file it reads those that Docker Compose
would: compose.yml and compose.override.yml, by any of their names.`,
		Example: `  drover convert compose.yml -o shop.nomad.hcl
  drover convert compose.yml compose.prod.yml --profile mail > shop.nomad.hcl`,
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 100),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return []string{"yml", "yaml", "json"}, cobra.ShellCompDirectiveFilterFileExt
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			o.files = append(o.files, args...)
			return o.run(cmd.Context(), a)
		},
	}
	fs := cmd.Flags()
	fs.StringVarP(&o.to, "output", "o", "", "`file` to write, which must not exist (default standard output)")
	fs.StringArrayVarP(&o.files, "file", "f", nil, "Compose `file`; later ones override earlier ones (repeatable)")
	fs.StringArrayVar(&o.envFiles, "env-file", nil, "`file` with values of variables, instead of .env (repeatable)")
	fs.StringArrayVar(&o.profiles, "profile", nil, "include the services of a `profile` (repeatable)")
	fs.BoolVar(&o.oneGroup, "one-group", false, "put all services into one group: on one node, as with Compose")
	return cmd
}

func (o *convertOptions) run(ctx context.Context, a *cli.App) error {
	in, err := o.input(a)
	if err != nil {
		return err
	}
	r, err := compose.Convert(ctx, in)
	if err != nil {
		return err
	}
	if err := o.write(a, r); err != nil {
		return err
	}
	explainConversion(a, r)
	return o.check(a, in.JobDir, r)
}

func (o *convertOptions) input(a *cli.App) (in compose.Input, err error) {
	if len(o.files) == 0 {
		if o.files = usualComposeFiles(); len(o.files) == 0 {
			return in, errors.New("there is no compose.yml here; name the file: drover convert path/compose.yml")
		}
	}
	for _, path := range o.files {
		text, err := a.ReadInput(path, jobspecs.MaxSource)
		if err != nil {
			return in, err
		}
		if path == "-" {
			path = "<stdin>"
		}
		in.Files = append(in.Files, compose.Source{Name: path, Text: text})
	}
	in.Dir, in.JobDir = ".", filepath.Dir(o.to)
	if o.files[0] != "-" {
		in.Dir = filepath.Dir(o.files[0])
	}
	in.Environ = os.Environ()
	in.EnvFiles = o.envFiles
	in.Profiles = o.profiles
	in.OneGroup = o.oneGroup
	in.DefaultCaps = containerd.DefaultCaps()
	return in, nil
}

// usualComposeFiles are those that Docker Compose reads when none is named.
func usualComposeFiles() []string {
	var found []string
	for _, names := range [][]string{
		{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"},
		{"compose.override.yaml", "compose.override.yml", "docker-compose.override.yml",
			"docker-compose.override.yaml"},
	} {
		if i := slices.IndexFunc(names, isFile); i >= 0 {
			found = append(found, names[i])
		} else if len(found) == 0 {
			return nil
		}
	}
	return found
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func (o *convertOptions) write(a *cli.App, r *compose.Result) error {
	if o.to == "" || o.to == "-" {
		_, err := a.Out.Write(r.Job)
		return err
	}
	f, err := os.OpenFile(o.to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if os.IsExist(err) {
		return fmt.Errorf("%s already exists; choose another name with -o, or remove it", o.to)
	}
	if err != nil {
		return err
	}
	_, err = f.Write(r.Job)
	return errors.Join(err, f.Close())
}

// explainConversion says what is different from Compose.
func explainConversion(a *cli.App, r *compose.Result) {
	if len(r.Notes) > 0 {
		fmt.Fprintf(a.Err, "What is different in job %q:\n", r.Name)
	}
	for _, n := range r.Notes {
		fmt.Fprintf(a.Err, "\n  %s\n    %s\n", n.At, n.Text)
		for _, run := range n.Run {
			fmt.Fprintf(a.Err, "      %s\n", run)
		}
	}
	if len(r.Agent) > 0 {
		fmt.Fprintf(a.Err, "\n  The configuration of nodes that run it needs:\n\n    %s\n",
			strings.ReplaceAll(strings.TrimSpace(string(r.Agent)), "\n", "\n    "))
	}
}

// check reads the job file as `job run` will, and says what is next.
func (o *convertOptions) check(a *cli.App, dir string, r *compose.Result) error {
	name := o.to
	if name == "" || name == "-" {
		name = r.Name + ".nomad.hcl"
	}
	in := jobspecs.Inputs{BaseDir: dir, Env: os.Environ(), Check: agent.CheckJob}
	for name, value := range r.Vars {
		in.Vars = append(in.Vars, name+"="+value)
	}
	_, diags := jobspecs.Parse(jobspecs.Source{Name: name, Data: r.Job}, in)
	if diags.HasErrors() {
		fmt.Fprintln(a.Err, "\nThe job file needs your hand before it can run:")
		if err := a.PrintDiagnostics(diags); err != nil {
			return err
		}
		return cli.ExitCode(cli.ExitFailure)
	}
	if o.to != "" && o.to != "-" {
		fmt.Fprintf(a.Err, "\nWrote %s. See what it would do with:\n  drover job plan %s\n", name,
			humanize.ShellQuote(name))
	}
	return nil
}
