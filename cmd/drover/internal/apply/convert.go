package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/jobspecs/jobcheck"
)

// convertOptions holds the flags of `convert`.
type convertOptions struct {
	files, skip []string
	compose     composeOptions

	output    string
	recursive bool
}

// NewConvertCommand returns the `convert` command.
func NewConvertCommand(a *cli.App) *cobra.Command {
	var o convertOptions
	cmd := &cobra.Command{
		Use:   "convert [file]...",
		Short: "Convert Compose files or Kubernetes manifests to job files",
		Long: `Convert Docker Compose files or Kubernetes manifests to equivalent job files,
without contacting a cluster. Differences in behavior, and the steps needed to
resolve them, are printed to standard error. Existing files are never replaced.

Compose files become one job; later files override earlier ones. Passwords from
.env become input variables. To run a project directly, use "drover apply".

Manifests become one NAME.nomad.hcl per workload, in the directory that -o names.
Objects without a namespace get that of --namespace, the environment or the
context. The values of Secrets are left out: store them with "drover var import".
If anything cannot be converted, all errors are listed and nothing is written.

If no file is given, the command reads the same files as Docker Compose:
compose.yml and compose.override.yml, or their alternative names.`,
		Example: `  drover convert compose.yml -o shop.nomad.hcl
  drover convert compose.yml compose.prod.yml --profile mail > shop.nomad.hcl
  drover convert -R -f k8s/ -o jobs/
  helm template shop ./chart | drover convert -f - -o jobs/`,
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
	fs.StringVarP(&o.output, "output", "o", "", "`path` of the file or directory to write (default standard output)")
	fs.StringArrayVarP(&o.files, "file", "f", nil,
		"`file` or directory of manifests to read, or - for standard input (repeatable)")
	fs.BoolVarP(&o.recursive, "recursive", "R", false, "include the manifests in subdirectories")
	addSkipFlag(cmd, &o.skip)
	o.compose.addFlags(cmd)
	return cmd
}

func (o *convertOptions) run(ctx context.Context, a *cli.App) error {
	found, err := findInputs(a, o.files, o.recursive, false)
	if err != nil {
		return err
	}
	if len(found.manifests) > 0 {
		return o.runManifests(a, found)
	}
	if len(o.skip) > 0 {
		return errors.New("--skip applies only to Kubernetes manifests, and none were read")
	}

	in, err := o.input(a, found)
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
	return o.validate(a, in.JobDir, r)
}

func (o *convertOptions) input(a *cli.App, found *inputs) (in compose.Input, err error) {
	if len(o.files) == 0 {
		o.files = []string{"."}
		if len(composeFilesIn(".")) == 0 {
			return in, errors.New("no compose.yml found in the current directory; specify the file: drover convert " +
				"path/compose.yml")
		}
	}

	for _, path := range o.files {
		if isDir(path) && len(composeFilesIn(path)) == 0 {
			return in, fmt.Errorf("%s contains no Kubernetes manifests (*.yaml, *.yml, *.json); to convert a Compose "+
				"project, name its file", path)
		}
	}

	in, err = o.compose.input(a, found, o.files)
	in.JobDir = filepath.Dir(o.output)
	return in, err
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func (o *convertOptions) write(a *cli.App, r *compose.Result) error {
	if o.output == "" || o.output == "-" {
		_, err := a.Out.Write(r.Job)
		return err
	}
	return createFile(o.output, r.Job)
}

// createFile writes a file that must not exist. It leaves no partial file.
func createFile(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if os.IsExist(err) {
		return fmt.Errorf("%s already exists; remove it or choose another name with -o", path)
	}
	if err != nil {
		return err
	}

	_, err = f.Write(data)
	if err := errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// explainConversion prints how the job differs from the Compose project, and the agent configuration that it requires.
func explainConversion(a *cli.App, r *compose.Result) {
	if len(r.Notes) > 0 {
		fmt.Fprintf(a.Err, "Differences from Compose in job %q:\n", r.Name)
	}
	for _, n := range r.Notes {
		printNote(a.Err, n.At, n.Text, n.Run)
	}
	printAgentConfig(a.Err, "this job", r.Agent)
}

func printNote(w io.Writer, at, text string, commands []string) {
	fmt.Fprintf(w, "\n  %s\n    %s\n", at, text)
	for _, command := range commands {
		fmt.Fprintf(w, "      %s\n", command)
	}
}

func printAgentConfig(w io.Writer, jobs string, config []byte) {
	if len(config) > 0 {
		fmt.Fprintf(w, "\n  Nodes that run %s require the following agent configuration:\n\n    %s\n", jobs,
			strings.ReplaceAll(strings.TrimSpace(string(config)), "\n", "\n    "))
	}
}

// validate parses the generated job file as `job run` would, and prints its errors or the next command to run.
func (o *convertOptions) validate(a *cli.App, dir string, r *compose.Result) error {
	name := o.output
	if name == "" || name == "-" {
		name = r.Name + ".nomad.hcl"
	}
	in := jobspecs.Inputs{BaseDir: dir, Env: os.Environ(), Check: jobcheck.Check}
	for name, value := range r.Vars {
		in.Vars = append(in.Vars, name+"="+value)
	}
	_, diags := jobspecs.Parse(jobspecs.Source{Name: name, Data: r.Job}, in)
	if diags.HasErrors() {
		fmt.Fprintln(a.Err, "\nFix these errors in the job file before you run it:")
		if err := a.PrintDiagnostics(diags); err != nil {
			return err
		}
		return cli.ExitCode(cli.ExitFailure)
	}
	if o.output != "" && o.output != "-" {
		fmt.Fprintf(a.Err, "\nWrote %s. Preview the job with:\n  drover job plan %s\n", name,
			cli.ShellQuote(name))
	}
	return nil
}
