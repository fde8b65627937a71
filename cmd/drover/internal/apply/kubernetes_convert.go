package apply

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/kubernetes"
	"github.com/drover-io/drover/jobspecs/sops"
)

// runManifests implements `convert` for Kubernetes manifests.
func (o *convertOptions) runManifests(a *cli.App, in *inputs) error {
	if err := o.rejectCompose(in); err != nil {
		return err
	}
	if err := a.SelectContext(); err != nil { // for its namespace, which `apply` would use
		return err
	}

	files, err := in.sources(a)
	if err != nil {
		return err
	}
	r, err := in.convertManifests(a, files, o.skip)
	if err != nil {
		return fmt.Errorf("nothing was written because the manifests cannot be converted:\n%w", err)
	}

	var outcome string
	switch {
	case len(r.Jobs) == 0:
		outcome = "The manifests contain no workloads, so no job file was written.\n"
	case o.output == "" || o.output == "-":
		outcome, err = printJobs(a, r.Jobs)
	default:
		outcome, err = writeJobs(o.output, r.Jobs)
	}
	if err != nil {
		return err
	}

	explainManifests(a, r)
	in.explainImport(a, files, r.Variables)
	fmt.Fprint(a.Err, outcome)
	return nil
}

// rejectCompose returns an error if manifests are combined with other files, or with the flags for Compose.
func (o *convertOptions) rejectCompose(in *inputs) error {
	if err := o.compose.rejectFlags(); err != nil {
		return err
	}
	if len(in.others) == 0 {
		return nil
	}

	path := in.others[0]
	if _, err := os.Stat(path); err != nil && path != "-" {
		return err
	}
	return fmt.Errorf("%s contains no Kubernetes manifests; leave it out, or convert it separately", sourceName(path))
}

// printJobs writes job files to standard output, and returns a message for the user.
func printJobs(a *cli.App, jobs []kubernetes.Job) (string, error) {
	out := a.Out
	if !a.IsTerminal() {
		out = cli.RawWriter(out)
	}
	if len(jobs) == 1 {
		_, err := out.Write(jobs[0].HCL)
		return "", err
	}

	for _, j := range jobs {
		if _, err := fmt.Fprintf(out, "# %s\n%s\n", j.File, j.HCL); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("Each of these %d jobs needs its own file. To write the files, add -o DIRECTORY.\n",
		len(jobs)), nil
}

// writeJobs writes all job files or none, and returns a message for the user. output is a directory, unless it has the
// extension of a job file.
func writeJobs(output string, jobs []kubernetes.Job) (string, error) {
	var err error
	switch ext := filepath.Ext(output); {
	case ext != ".hcl" && ext != ".nomad":
		err = writeDirectory(output, jobs)
	case len(jobs) == 1:
		err = createFile(output, jobs[0].HCL)
	default:
		err = fmt.Errorf("the manifests become %d jobs, and a file holds only one; name a directory with -o", len(jobs))
	}

	return fmt.Sprintf("Wrote %s to %s. Preview the result with:\n  drover apply --dry-run -f %s\n",
		cli.Plural(len(jobs), "job"), output, cli.ShellQuote(output)), err
}

func writeDirectory(dir string, jobs []kubernetes.Job) (err error) {
	created := missingDirs(dir)
	defer func() {
		if err == nil {
			return
		}
		for _, path := range slices.Backward(created) {
			_ = os.Remove(path) // the first error is the one to report
		}
	}()

	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, j := range jobs {
		path := filepath.Join(dir, j.File)
		if err := createFile(path, j.HCL); err != nil {
			return err
		}
		created = append(created, path)
	}
	return nil
}

// missingDirs returns the directories that os.MkdirAll would create, in that order.
func missingDirs(dir string) []string {
	parent := filepath.Dir(dir)
	if _, err := os.Lstat(dir); !os.IsNotExist(err) || parent == dir {
		return nil
	}
	return append(missingDirs(parent), dir)
}

// explainImport names the variables for the Secrets, and prints the commands that store them.
func (in *inputs) explainImport(a *cli.App, files []kubernetes.Source, secrets []kubernetes.Variable) {
	if len(secrets) == 0 {
		return
	}

	fmt.Fprintln(a.Err, "Job files do not contain the values of Secrets. Jobs read them from:")
	wanted := map[string]bool{}
	for _, v := range secrets {
		fmt.Fprintf(a.Err, "  %s\n", describeVariable(v.Namespace, v.Path))
		wanted[v.Path] = true
	}

	fmt.Fprintln(a.Err, "Store them with:")
	for i, path := range in.manifests {
		// A file that has an error, which --skip has hidden, is listed too.
		found, err := kubernetes.Variables(kubernetes.Input{Files: files[i : i+1], Namespace: selectedNamespace(a)})
		if err == nil && !slices.ContainsFunc(found, func(v kubernetes.Variable) bool { return wanted[v.Path] }) {
			continue
		}

		switch fromPipe := importCommand("-", a.Namespace, found); {
		case in.piped[path] != nil:
			fmt.Fprintf(a.Err, "  COMMAND | %s\n", fromPipe)
		case sops.IsEncrypted(files[i].Text):
			fmt.Fprintf(a.Err, "  sops decrypt %s | %s\n", cli.ShellQuote(path), fromPipe)
		default:
			fmt.Fprintf(a.Err, "  %s\n", importCommand(cli.ShellQuote(path), a.Namespace, found))
		}
	}
	fmt.Fprintln(a.Err)
}

// importCommand returns the command that stores a file's variables where a conversion with --namespace expects them.
func importCommand(file, namespace string, found []kubernetes.Variable) string {
	command := "drover var import " + file
	elsewhere := func(v kubernetes.Variable) bool { return v.Namespace != namespace }

	switch {
	case namespace == "":
		return command
	case slices.ContainsFunc(found, elsewhere): // the flag would move them
		return "DROVER_NAMESPACE=" + cli.ShellQuote(namespace) + " " + command
	}
	return command + " --namespace " + cli.ShellQuote(namespace)
}

func describeVariable(namespace, path string) string {
	if namespace == api.DefaultNamespace {
		return fmt.Sprintf("variable %q", path)
	}
	return fmt.Sprintf("variable %q in namespace %q", path, namespace)
}
