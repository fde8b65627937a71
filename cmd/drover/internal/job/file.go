package job

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// FileOptions holds the flags of commands that read a job file.
type FileOptions struct {
	vars     []string
	varFiles []string
	strict   bool

	json bool        // -json: the file is JSON
	out  *cli.Output // of the command, for -json with a file in HCL

	said       []string          // warnings that were printed, which the server may repeat
	Submission *state.Submission // source of the most recently parsed file
}

// addJSONFlag adds -json, the format of the file. With a file in HCL it says what --json says.
func (f *FileOptions) addJSONFlag(cmd *cobra.Command, out *cli.Output) {
	f.out = out
	cmd.Flags().BoolVar(&f.json, cli.JSONInputFlag, false, "the file is JSON, as -json says")
	_ = cmd.Flags().MarkHidden(cli.JSONInputFlag) // it exists
}

// AddFlags registers the flags on cmd.
func (f *FileOptions) AddFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.vars, "var", nil, "set a variable: `name=value` (repeatable)")
	cmd.Flags().StringArrayVar(&f.varFiles, "var-file", nil, "`file` with variable values (repeatable)")
	cmd.Flags().BoolVar(&f.strict, "hcl2-strict", true, "reject values for variables that the file does not declare")
}

// Parse reads a job file, or standard input if path is "-", and prints its warnings and errors.
func (f *FileOptions) Parse(a *cli.App, path string) (*state.Job, error) {
	src, dir, err := readSource(a, path)
	if err != nil {
		return nil, err
	}
	if f.json && !bytes.HasPrefix(bytes.TrimLeft(src.Data, "\ufeff \t\r\n"), []byte("{")) {
		f.out.JSON = true
	}
	in := jobspecs.Inputs{Vars: f.vars, Env: os.Environ(), Strict: f.strict, BaseDir: dir, Check: agent.CheckJob}
	for _, name := range f.varFiles {
		data, err := a.ReadInput(name, jobspecs.MaxSource)
		if err != nil {
			return nil, err
		}
		in.VarFiles = append(in.VarFiles, jobspecs.Source{Name: name, Data: data})
	}
	job, diags := jobspecs.Parse(src, in)
	if len(diags) > 0 {
		if err := a.PrintDiagnostics(diags); err != nil {
			return nil, err
		}
	}
	if diags.HasErrors() {
		return nil, cli.ExitCode(cli.ExitFailure)
	}
	for _, d := range diags {
		f.said = append(f.said, d.Message)
	}
	f.Submission = jobspecs.Submission(src, in)
	return job, settle(job, a.CurrentNamespace())
}

// UnreportedWarnings returns the server's warnings that Parse has not already printed with their positions.
func (f *FileOptions) UnreportedWarnings(warnings []string) []string {
	return slices.DeleteFunc(slices.Clone(warnings), func(w string) bool {
		return slices.ContainsFunc(f.said, func(said string) bool { return strings.HasSuffix(w, said) })
	})
}

// settle applies the namespace of the command line.
func settle(job *state.Job, namespace string) error {
	switch {
	case namespace == "" || namespace == job.Namespace:
	case namespace == api.AllNamespaces:
		return errors.New("a job needs one namespace; '*' is only for lists")
	case job.Namespace == api.DefaultNamespace: // what the file says, or does not say
		job.Namespace = namespace
	default:
		return fmt.Errorf("job %q has namespace %q in its file, but the command is for %q "+
			"(from --namespace, the environment or the context)",
			job.ID, job.Namespace, namespace)
	}
	return nil
}

// arguments are the flags to repeat for reading the same job.
func (f *FileOptions) arguments() []string {
	var out []string
	for _, name := range f.varFiles {
		out = append(out, "-var-file", humanize.ShellQuote(name))
	}
	for _, v := range f.vars {
		out = append(out, "-var", humanize.ShellQuote(v))
	}
	if f.json && !f.out.JSON {
		out = append(out, "-json")
	}
	if !f.strict {
		out = append(out, "-hcl2-strict=false")
	}
	return out
}

func readSource(a *cli.App, path string) (src jobspecs.Source, dir string, err error) {
	if strings.HasPrefix(path, "http://") || strings.HasPrefix(path, "https://") {
		return src, "", fmt.Errorf("cannot read URLs; pipe the file instead: curl %s | drover job run -", path)
	}
	data, err := a.ReadInput(path, jobspecs.MaxSource)
	switch {
	case os.IsNotExist(err):
		return src, "", fmt.Errorf("%w\n  `drover job init` writes an example", err)
	case errors.Is(err, syscall.EISDIR):
		return src, "", fmt.Errorf("%s is a directory\n  `drover apply -f %s` runs the job files in it",
			path, humanize.ShellQuote(path))
	}
	if path == "-" {
		return jobspecs.Source{Name: "<stdin>", Data: data}, ".", err
	}
	return jobspecs.Source{Name: path, Data: data}, filepath.Dir(path), err
}

func totalCount(job *state.Job) int {
	n := 0
	for _, g := range job.TaskGroups {
		n += g.Count
	}
	return n
}
