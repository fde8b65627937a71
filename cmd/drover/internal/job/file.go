package job

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/textfile"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/kubernetes"
	"github.com/drover-io/drover/state"
)

// FileOptions holds the flags of commands that read a job file.
type FileOptions struct {
	vars     []string
	varFiles []string
	strict   bool

	json bool        // set by -json: the file is in JSON format
	out  *cli.Output // the command's output options, which -json sets if the file is HCL

	// SharedVariables lists the input variables of all files that are parsed with these options. A file need not
	// declare those that it does not use.
	SharedVariables []string

	Piped map[string][]byte // the contents of pipes that have already been read, by path

	Environ []string // replaces the environment of the process, unless it is nil

	sensitiveNames, sensitiveTexts []string // of all parsed files; see parseSensitive

	reported    []string             // warnings already printed, which the server may repeat
	Diagnostics jobspecs.Diagnostics // of the most recently parsed file
	Submission  *state.Submission    // source of the most recently parsed file
}

// addJSONFlag registers -json, which declares that the file is JSON. If the file is HCL, the flag selects JSON output
// like --json.
func (f *FileOptions) addJSONFlag(cmd *cobra.Command, out *cli.Output) {
	f.out = out
	cmd.Flags().BoolVar(&f.json, cli.JSONInputFlag, false, "read the job file as JSON (same as -json)")
	_ = cmd.Flags().MarkHidden(cli.JSONInputFlag) // cannot fail: the flag is defined above
}

// AddFlags registers the flags on cmd.
func (f *FileOptions) AddFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.vars, "var", nil, "set an input variable as `name=value` (repeatable)")
	cmd.Flags().StringArrayVar(&f.varFiles, "var-file", nil, "read input variables from a `file` (repeatable)")
	cmd.Flags().BoolVar(&f.strict, "hcl2-strict", true,
		"reject values for input variables that the job file does not declare")
}

// HasVariables reports whether a flag sets input variables.
func (f *FileOptions) HasVariables() bool { return len(f.vars)+len(f.varFiles) > 0 }

// Parse reads a job file, or standard input if path is "-", and prints its warnings and errors.
func (f *FileOptions) Parse(a *cli.App, path string) (*state.Job, error) {
	src, dir, err := f.readSource(a, path)
	if err != nil {
		return nil, err
	}
	text, _ := textfile.Decode(src.Data) // parsing reports the error
	if f.json && !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		f.out.JSON = true
	}
	in := jobspecs.Inputs{Vars: f.vars, Env: os.Environ(), Strict: f.strict, BaseDir: dir, WorkDir: ".",
		Check: a.CheckJob, Shared: f.SharedVariables}
	if f.Environ != nil {
		in.Env = f.Environ
	}
	for _, name := range f.varFiles {
		data, err := a.ReadInput(name, jobspecs.MaxSource)
		if err != nil {
			return nil, err
		}
		in.VarFiles = append(in.VarFiles, jobspecs.Source{Name: name, Data: data})
	}
	job, diags := f.parseSensitive(src, in)
	if diags.HasErrors() && kubernetes.IsManifest(src.Data) {
		for i := range diags {
			diags[i].Source = "" // the line may hold the value of a Secret
		}
	}
	f.Diagnostics = diags
	if len(diags) > 0 {
		if err := a.PrintDiagnostics(diags); err != nil {
			return nil, err
		}
	}
	if diags.HasErrors() {
		return nil, cli.ExitCode(cli.ExitFailure)
	}
	for _, d := range diags {
		f.reported = append(f.reported, d.Message)
	}
	f.Submission = jobspecs.Submission(src, in)
	return job, applyNamespace(job, a.CurrentNamespace())
}

// UnreportedWarnings returns the server's warnings that Parse has not already printed with their positions.
func (f *FileOptions) UnreportedWarnings(warnings []string) []string {
	return slices.DeleteFunc(slices.Clone(warnings), func(w string) bool {
		return slices.ContainsFunc(f.reported, func(reported string) bool { return strings.HasSuffix(w, reported) })
	})
}

// applyNamespace moves job into the namespace selected on the command line. It returns an error if the job file
// specifies a different namespace other than the default.
func applyNamespace(job *state.Job, namespace string) error {
	switch {
	case namespace == "" || namespace == job.Namespace:
	case namespace == api.AllNamespaces:
		return errors.New("a job must be in a single namespace; '*' is only valid for listing")
	case job.Namespace == api.DefaultNamespace: // set explicitly or omitted in the file
		job.Namespace = namespace
	default:
		return fmt.Errorf("the file of job %q specifies namespace %q, but namespace %q is selected by --namespace, "+
			"the environment or the context",
			job.ID, job.Namespace, namespace)
	}
	return nil
}

// arguments returns the flags that another command needs to parse the job file in the same way.
func (f *FileOptions) arguments() []string {
	var out []string
	for _, name := range f.varFiles {
		out = append(out, "--var-file", cli.ShellQuote(name))
	}
	for _, v := range f.vars {
		out = append(out, "--var", f.quoteVar(v))
	}
	if f.json && !f.out.JSON {
		out = append(out, "-json")
	}
	if !f.strict {
		out = append(out, "--hcl2-strict=false")
	}
	return out
}

func (f *FileOptions) readSource(a *cli.App, path string) (src jobspecs.Source, dir string, err error) {
	if strings.HasPrefix(path, "http://") || strings.HasPrefix(path, "https://") {
		return src, "", fmt.Errorf("cannot read a job file from a URL; pipe it instead: curl %s | drover job run -",
			path)
	}

	data, piped := f.Piped[path]
	if !piped {
		data, err = a.ReadInput(path, jobspecs.MaxSource)
	}
	switch {
	case os.IsNotExist(err):
		return src, "", fmt.Errorf("%w\n  Run `drover job init` to create an example job file", err)
	case err != nil && isDir(path):
		return src, "", fmt.Errorf("%s is a directory\n  Use `drover apply -f %s` to run all job files in it",
			path, cli.ShellQuote(path))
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

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
