package apply

import (
	"cmp"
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
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/jobspecs/kubernetes"
	"github.com/drover-io/drover/jobspecs/sops"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// inputs is the paths of a command line, divided into Kubernetes manifests and the rest.
type inputs struct {
	manifests []string          // files, including the YAML and JSON files that accompany manifests
	others    []string          // files and directories
	piped     map[string][]byte // the contents of the paths that can be read only once

	environ []string   // for Compose files
	keys    *sops.Keys // for encrypted files

	onlyTracked func(path string) compose.Tracking // set with --no-local
}

func addSkipFlag(cmd *cobra.Command, skip *[]string) {
	cmd.Flags().StringArrayVar(skip, "skip", nil,
		"omit a Kubernetes object or field, given as `KIND/NAME` or FIELD (repeatable)")
}

// findInputs finds the manifests in paths. With preferJobs, a directory that contains job files has none.
func findInputs(a *cli.App, paths []string, recursive, preferJobs bool) (*inputs, error) {
	in := &inputs{piped: map[string][]byte{}, environ: os.Environ(), keys: sops.UserKeys(a.Getenv)}
	for _, path := range paths {
		var found []string
		info, err := os.Stat(path)
		switch {
		case path == "-":
			found, err = in.readPipe(a, path)
		case err != nil:
			err = nil // reading the path reports it
		case info.IsDir() && preferJobs && hasJobFiles(path, recursive):
		case info.IsDir():
			found, err = manifestsIn(path, recursive)
		case !info.Mode().IsRegular():
			found, err = in.readPipe(a, path)
		default:
			err = rejectUnrendered(path)
			if isManifestFile(path) {
				found = []string{filepath.Clean(path)}
			}
		}
		if err != nil {
			return nil, err
		}

		in.manifests = append(in.manifests, found...)
		if len(found) == 0 {
			in.others = append(in.others, path)
		}
	}

	in.addCompanions()
	return in, nil
}

// addCompanions treats the other files of a pattern such as k8s/*.yaml like those of a directory.
func (in *inputs) addCompanions() {
	if len(in.manifests) == 0 {
		return
	}

	in.others = slices.DeleteFunc(in.others, func(path string) bool {
		companion := isYAML(path) && isFile(path)
		if companion {
			in.manifests = append(in.manifests, filepath.Clean(path))
		}
		return companion
	})
	slices.Sort(in.manifests)
	in.manifests = slices.Compact(in.manifests)
}

// readPipe keeps the contents of a pipe, and returns its path if they are manifests.
func (in *inputs) readPipe(a *cli.App, path string) ([]string, error) {
	text, err := a.ReadInput(path, kubernetes.MaxInputBytes)
	if err != nil {
		return nil, err
	}
	in.piped[path] = text

	switch {
	case isBlank(text):
		return nil, fmt.Errorf("%s is empty; check that the command that writes it succeeded", sourceName(path))
	case kubernetes.IsManifest(text):
		return []string{path}, nil
	case len(text) > jobspecs.MaxSource:
		return nil, fmt.Errorf("%s is larger than %d bytes", sourceName(path), jobspecs.MaxSource)
	}
	return nil, nil
}

// read returns the contents of a file or pipe.
func (in *inputs) read(a *cli.App, path string, limit int64) ([]byte, error) {
	if text, ok := in.piped[path]; ok {
		return text, nil
	}
	return a.ReadInput(path, limit)
}

func sourceName(path string) string {
	if path == "-" {
		return "<stdin>"
	}
	return path
}

// isBlank reports whether text has only comments and the separators of YAML documents.
func isBlank(text []byte) bool {
	text, _ = textfile.Decode(text) // parsing reports the error
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(strings.TrimPrefix(line, "---"))
		if line != "" && line[0] != '#' {
			return false
		}
	}
	return true
}

func isYAML(path string) bool { return filepath.Ext(path) == ".yaml" || filepath.Ext(path) == ".yml" }

// isManifestFile reports whether path is a regular file with manifests. A YAML file that is too large or cannot be read
// counts, so that converting it reports the problem.
func isManifestFile(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	if info.Size() > kubernetes.MaxInputBytes {
		return isYAML(path)
	}

	text, err := os.ReadFile(path)
	if err != nil {
		return isYAML(path)
	}
	return kubernetes.IsManifest(text)
}

func hasJobFiles(dir string, recursive bool) bool {
	paths, _ := candidatesIn(dir, recursive) // manifestsIn reports the error
	isProject := len(composeFilesIn(dir)) > 0

	return slices.ContainsFunc(paths, func(path string) bool {
		// A project has JSON files that are empty, large or private, such as Traefik's acme.json.
		if isProject && filepath.Ext(path) == ".json" && isBlank(peek(path)) {
			return false
		}
		return !definesNoJob(path) && !isManifestFile(path)
	})
}

// manifestsIn returns the YAML and JSON files of a directory, if any of them is a manifest.
func manifestsIn(dir string, recursive bool) ([]string, error) {
	paths, err := filesIn(dir, recursive, ".yaml", ".yml", ".json")
	if err != nil {
		return nil, err
	}

	// A chart comes before those that it includes.
	slices.SortStableFunc(paths, func(a, b string) int { return len(filepath.Dir(a)) - len(filepath.Dir(b)) })
	for _, path := range paths {
		if err := rejectUnrendered(path); err != nil {
			return nil, err
		}
	}
	if slices.ContainsFunc(paths, isManifestFile) {
		return paths, nil
	}
	if recursive || len(composeFilesIn(dir)) > 0 || hasJobFiles(dir, true) {
		return nil, nil
	}

	nested, err := manifestsIn(dir, true)
	if len(nested) > 0 {
		err = fmt.Errorf("%s has Kubernetes manifests only in subdirectories\n  Add --recursive to include them", dir)
	}
	return nil, err
}

// rejectUnrendered returns an error if path is the main file of a chart or a kustomization, whose other files are
// incomplete.
func rejectUnrendered(path string) error {
	dir := filepath.Dir(path)

	var kind, render string
	switch filepath.Base(path) {
	case "Chart.yaml":
		kind, render = "a Helm chart", "helm template NAME"
	case "kustomization.yaml", "kustomization.yml":
		kind, render = "a kustomization", "kubectl kustomize"
	default:
		return nil
	}
	return fmt.Errorf("%s is %s, which must be rendered first\n  To run it:     %s | drover apply -f - --stack NAME\n"+
		"  To convert it: %[3]s | drover convert -f - -o jobs", dir, kind, render+" "+cli.ShellQuote(dir))
}

// sources reads the manifests, after it has checked their total size.
func (in *inputs) sources(a *cli.App) ([]kubernetes.Source, error) {
	var total int64
	for _, path := range in.manifests {
		size, err := in.size(path)
		if err != nil {
			return nil, err
		}

		total += size
		if total > kubernetes.MaxInputBytes {
			return nil, fmt.Errorf("%s: the input exceeds the limit of %d MiB; split it, or name fewer files",
				sourceName(path), kubernetes.MaxInputBytes>>20)
		}
	}

	var out []kubernetes.Source
	for _, path := range in.manifests {
		text, err := in.read(a, path, kubernetes.MaxInputBytes)
		if err != nil {
			return nil, err
		}
		out = append(out, kubernetes.Source{Name: sourceName(path), Text: text})
	}
	return out, nil
}

func (in *inputs) size(path string) (int64, error) {
	if text, ok := in.piped[path]; ok {
		return int64(len(text)), nil
	}

	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	if !info.Mode().IsRegular() { // opening a named pipe could block forever
		return 0, fmt.Errorf("%s is not a regular file; move it out of the directory", path)
	}
	return info.Size(), nil
}

// convertManifests returns the job files for manifests. It is the only conversion of both `convert` and `apply`.
func (in *inputs) convertManifests(a *cli.App, files []kubernetes.Source, skip []string) (*kubernetes.Result, error) {
	namespace := selectedNamespace(a)
	if namespace == api.AllNamespaces {
		return nil, errors.New("a job must be in a single namespace; '*' is only valid for listing")
	}

	return kubernetes.Convert(kubernetes.Input{
		Files: files, Namespace: namespace, Skip: skip, DefaultCaps: taskconfig.DefaultCaps(), Keys: in.keys,
		Parse: func(j kubernetes.Job) (*state.Job, error) {
			f, err := parseConverted(a, j)
			return f.job, err
		},
	})
}

func selectedNamespace(a *cli.App) string { return cmp.Or(a.CurrentNamespace(), api.DefaultNamespace) }

// parseConverted parses a generated job file, which has no access to other files or to the environment.
func parseConverted(a *cli.App, j kubernetes.Job) (jobFile, error) {
	source := &state.Submission{Source: string(j.HCL), Format: state.FormatHCL}
	parsed, err := jobspecs.SubmissionParser(a.CheckJob)(source)
	if err != nil {
		return jobFile{}, errors.New(strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	release := &state.Release{Origin: state.FromManifests}
	return jobFile{path: j.File, job: parsed, submission: source, release: release}, nil
}

// explainManifests prints how the jobs differ from the manifests, and the agent configuration that they require.
func explainManifests(a *cli.App, r *kubernetes.Result) {
	if len(r.Notes) == 0 && len(r.Agent) == 0 {
		return
	}

	fmt.Fprintln(a.Err, "Differences from Kubernetes:")
	for _, n := range r.Notes {
		printNote(a.Err, n.At, n.Text, n.Run)
	}
	printAgentConfig(a.Err, "these jobs", r.Agent)
	fmt.Fprintln(a.Err)
}
