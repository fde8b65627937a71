package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/drover-io/drover/jobspecs/kubernetes"
	"github.com/drover-io/drover/state"
)

// jobFile is a job file that was parsed successfully.
type jobFile struct {
	path       string
	job        *state.Job
	submission *state.Submission // source text
	release    *state.Release    // not nil
	warnings   int
}

// invalidFile is a job file that cannot be applied.
type invalidFile struct {
	path    string
	problem string // the first error, starting with the file's path
	printed bool   // the errors were printed as diagnostics
}

// jobFiles is the result of reading all job files of an apply.
type jobFiles struct {
	valid   []jobFile
	invalid []invalidFile
	paths   map[state.JobKey]string // the file that defines each job
}

// add records a parsed file, which is invalid if another file defines its job.
func (f *jobFiles) add(file jobFile) {
	key := state.JobKey{Namespace: file.job.Namespace, ID: file.job.ID}
	if first := f.paths[key]; first != "" {
		problem := fmt.Sprintf("job %q is defined in both %s and %s", key.ID, first, file.path)
		f.invalid = append(f.invalid, invalidFile{path: file.path, problem: problem})
		return
	}

	f.paths[key] = file.path
	f.valid = append(f.valid, file)
}

// err returns an error that covers all invalid files, or nil if there are none.
func (f *jobFiles) err() error {
	var paths []string
	var errs []error
	for _, file := range f.invalid {
		paths = append(paths, file.path)
		if !file.printed {
			errs = append(errs, errors.New(file.problem))
		}
	}
	if len(paths) == 0 {
		return nil
	}
	if len(errs) == len(paths) {
		return fmt.Errorf("%w; nothing was applied", errors.Join(errs...))
	}
	return errors.Join(append(errs,
		fmt.Errorf("nothing was applied because these job files are invalid: %s", strings.Join(paths, ", ")))...)
}

// loadFiles parses every job file. It continues after an invalid file so that all errors are reported together.
func (o *applyOptions) loadFiles(ctx context.Context, a *cli.App) (*jobFiles, error) {
	in, err := findInputs(a, o.paths, o.recursive, true)
	if err != nil {
		return nil, err
	}
	o.file.Piped, in.keys = in.piped, o.keys(a)
	if o.git != nil {
		in.environ = o.file.Environ
	}

	files := &jobFiles{paths: map[state.JobKey]string{}}
	if err := o.loadProject(ctx, a, in, files); err != nil {
		return nil, err
	}

	paths, err := o.findFiles(a, in.others)
	if err != nil {
		return nil, err
	}
	if err := o.findSkipped(in); err != nil {
		return nil, err
	}
	for _, path := range paths {
		if data := peek(path); data != nil && len(paths) > 1 {
			names := jobspecs.InputVariables(jobspecs.Source{Name: path, Data: data})
			o.file.SharedVariables = append(o.file.SharedVariables, names...)
		}
	}
	for _, path := range paths {
		job, err := o.parseFile(a, path)
		if err != nil {
			invalid := newInvalidFile(path, err, o.file.Diagnostics)
			invalid.printed = invalid.printed && o.git == nil // `health` shows only the error
			files.invalid = append(files.invalid, invalid)
			continue
		}
		files.add(jobFile{path, job, o.file.Submission, o.file.Release(), len(o.file.Diagnostics)})
	}
	return files, o.loadManifests(a, in, files)
}

// parseFile returns the job that a file defines for the selected region.
func (o *applyOptions) parseFile(a *cli.App, path string) (*state.Job, error) {
	parsed, err := o.file.Parse(a, path)
	if err != nil {
		return nil, err
	}
	if err := o.checkCiphertext(a, path, parsed); err != nil {
		return nil, err
	}
	return job.RequestedCopy(a, parsed)
}

// newInvalidFile describes a file for which FileOptions.Parse returned err.
func newInvalidFile(path string, err error, diags jobspecs.Diagnostics) invalidFile {
	var exitCode cli.ExitCode
	if !errors.As(err, &exitCode) {
		problem := err.Error()
		if !strings.Contains(problem, path) {
			problem = path + ": " + problem
		}
		return invalidFile{path: path, problem: problem}
	}
	errs := slices.DeleteFunc(slices.Clone(diags), func(d jobspecs.Diagnostic) bool {
		return d.Severity != jobspecs.Error
	})
	problem := errs[0].String()
	if errs[0].File != path {
		problem = path + ": " + problem
	}
	if len(errs) > 1 {
		problem += fmt.Sprintf(", and %s", cli.Plural(len(errs)-1, "more error"))
	}
	return invalidFile{path: path, problem: problem, printed: true}
}

// findFiles returns the job files to apply, with directories expanded. It reports the files that it skips.
func (o *applyOptions) findFiles(a *cli.App, paths []string) ([]string, error) {
	var out []string
	for _, path := range paths {
		info, err := os.Stat(path)
		if path == "-" || err == nil && !info.IsDir() {
			out = append(out, path)
			continue
		}
		if err != nil {
			return nil, err
		}
		found, err := o.jobFilesIn(a, path)
		if err != nil {
			return nil, err
		}
		out = append(out, found...)
	}
	return out, nil
}

// jobFilesIn returns the sorted paths of the job files in dir.
func (o *applyOptions) jobFilesIn(a *cli.App, dir string) ([]string, error) {
	candidates, err := candidatesIn(dir, o.recursive)
	if err != nil {
		return nil, err
	}
	if o.dryRun || len(candidates) == 0 {
		reportOtherExtensions(a, dir, o.recursive)
	}
	found := slices.DeleteFunc(candidates, func(path string) bool {
		skip := definesNoJob(path)
		if skip {
			fmt.Fprintf(a.Err, "Skipped %s, which defines no job.\n", path)
		}
		return skip
	})
	hint := ""
	if !o.recursive && (o.dryRun || len(found) == 0) {
		all, _ := candidatesIn(dir, true) // an unreadable subdirectory only shortens the hint
		if n := len(slices.DeleteFunc(all, definesNoJob)) - len(found); n > 0 {
			hint = fmt.Sprintf("Add --recursive to include %s in subdirectories of %s", cli.Plural(n, "job file"),
				dir)
		}
	}
	if len(found) == 0 {
		return nil, errors.New(strings.TrimSpace(fmt.Sprintf(
			"%s contains no job files (*.hcl, *.nomad, *.json), compose.yml or Kubernetes manifests\n  %s", dir, hint)))
	}
	if hint != "" {
		fmt.Fprintln(a.Err, hint+".")
	}
	reportManifests(a, dir, o.recursive)
	if project := composeFilesIn(dir); len(project) > 0 && o.project == nil {
		fmt.Fprintf(a.Err, "Skipped %s, because its directory has job files; to run it, name it with -f.\n", project[0])
	}
	return found, nil
}

// reportManifests tells that the manifests in a directory of job files are not read.
func reportManifests(a *cli.App, dir string, recursive bool) {
	paths, _ := filesIn(dir, recursive, ".yaml", ".yml") // candidatesIn reports the error
	if slices.ContainsFunc(paths, func(path string) bool { return kubernetes.IsManifest(peek(path)) }) {
		fmt.Fprintf(a.Err, "Skipped the Kubernetes manifests in %s, which has job files; to include them, name them "+
			"with -f.\n", dir)
	}
}

// reportOtherExtensions names the files in dir that look like jobs, but are not read because of their extension.
func reportOtherExtensions(a *cli.App, dir string, recursive bool) {
	paths, _ := filesIn(dir, recursive, ".job", ".tpl", ".tmpl", ".j2", ".tftpl") // candidatesIn reports the error
	for _, path := range paths {
		if jobBlock.Match(peek(path)) {
			fmt.Fprintf(a.Err, "Skipped %s because of its extension; to include it, name it with -f.\n", path)
		}
	}
}

// jobBlock matches the first line of a job in HCL.
var jobBlock = regexp.MustCompile(`(?m)^[ \t]*job[ \t]+"[^\n]*\{`)

// candidatesIn returns the sorted paths of the files in dir that have the extension of a job file.
func candidatesIn(dir string, recursive bool) ([]string, error) {
	return filesIn(dir, recursive, ".hcl", ".nomad", ".json")
}

// filesIn returns the sorted paths of the files in dir that have one of the extensions, skipping hidden files and
// directories.
func filesIn(dir string, recursive bool, extensions ...string) ([]string, error) {
	var out []string
	root := filepath.Clean(dir) + string(filepath.Separator) // the separator makes WalkDir follow a link to a directory
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || path == root:
			return err
		case d.IsDir() && (!recursive || strings.HasPrefix(d.Name(), ".")):
			return filepath.SkipDir
		case d.IsDir() || strings.HasPrefix(d.Name(), "."):
			return nil
		}
		if slices.Contains(extensions, filepath.Ext(path)) {
			out = append(out, path)
		}
		return nil
	})
	slices.Sort(out)
	return out, err
}

// jobSyntax matches a block of a job file in HCL or JSON. It also matches the inner blocks, so that a job file with a
// damaged first line is reported rather than skipped.
var jobSyntax = regexp.MustCompile(
	`(?m)^[ \t]*(job|group|task)\b[^=\n]*\{|"(job|Job|TaskGroups)"\s*:\s*[\[{]`)

// bakeSyntax matches a line of docker-bake.hcl, which has group blocks too. ownSyntax matches the blocks that it lacks.
var (
	bakeSyntax = regexp.MustCompile(`(?m)^[ \t]*target[ \t]+"|\btargets[ \t]*=`)
	ownSyntax  = regexp.MustCompile(`(?m)^[ \t]*(job|task)\b[^=\n]*\{|"(job|Job|TaskGroups)"\s*:`)
)

// hasContent matches a line that is neither blank nor a comment.
var hasContent = regexp.MustCompile(`(?m)^[ \t]*[^\s#/]`)

// definesNoJob reports whether a file is certainly something other than a job file, such as a variable file or an
// agent's configuration. Empty and unreadable files do not count, because --prune would stop their jobs.
func definesNoJob(path string) bool {
	text, diags := hcltext.File{Name: path}.Decode(peek(path))
	isBakeFile := bakeSyntax.Match(text) && !ownSyntax.Match(text)
	return !diags.HasErrors() && hasContent.Match(text) && (isBakeFile || !jobSyntax.Match(text))
}

// peek returns the content of a regular file that is small enough to be a job file, and nil otherwise. It never
// consumes a pipe.
func peek(path string) []byte {
	info, err := os.Stat(path)
	if path == "-" || err != nil || !info.Mode().IsRegular() || info.Size() > jobspecs.MaxSource {
		return nil
	}
	data, _ := os.ReadFile(path) // parsing the file reports the error
	return data
}
