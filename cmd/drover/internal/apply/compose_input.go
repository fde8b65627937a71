package apply

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/textfile"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/drover-io/drover/jobspecs/taskconfig"
)

// composeOptions holds the flags of `apply` and `convert` for Compose projects.
type composeOptions struct {
	envFiles, profiles []string
	name, hostPaths    string
	oneGroup           bool
	scale              []string
}

func (o *composeOptions) addFlags(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringArrayVar(&o.envFiles, "env-file", nil,
		"read environment variables from this `file` instead of .env (repeatable)")
	fs.StringArrayVar(&o.profiles, "profile", nil, "include the services of a `profile` (repeatable)")
	fs.StringArrayVar(&o.scale, "scale", nil, "set the scale of a Compose service, as `SERVICE=N` (repeatable)")
	fs.StringVarP(&o.name, "project-name", "p", "", "`name` of the Compose project and its job")
	fs.StringVar(&o.hostPaths, "host-paths", "",
		"`place` for data directories outside the Compose project: volumes or node")
	fs.BoolVar(&o.oneGroup, "one-group", false,
		"put all services in one task group, so that they run on one node as with Compose")
}

// rejectFlags returns an error if a flag is set. It is for input without Compose files.
func (o *composeOptions) rejectFlags() error {
	if len(o.envFiles) > 0 || len(o.profiles) > 0 || o.oneGroup {
		return errors.New("--env-file, --profile and --one-group apply only to Compose files")
	}
	if len(o.scale) > 0 {
		return errors.New("--scale applies only to Compose files")
	}
	if o.name != "" || o.hostPaths != "" {
		return errors.New("--project-name and --host-paths apply only to Compose files")
	}
	return nil
}

// input reads the files of a project, for which a directory may stand. The first determines its directory.
func (o *composeOptions) input(a *cli.App, found *inputs, paths []string) (compose.Input, error) {
	in := compose.Input{
		Dir: ".", Environ: found.environ, EnvFiles: withoutReset(o.envFiles), Profiles: o.profiles,
		OneGroup: o.oneGroup, HostPaths: o.hostPaths, DefaultCaps: taskconfig.DefaultCaps(), Scale: map[string]int{},
		Decrypt: found.keys.Decrypt, Recipient: found.keys.Recipient,
	}
	if !slices.Contains([]string{"", "volumes", "node"}, o.hostPaths) {
		return in, fmt.Errorf("invalid --host-paths %q: use volumes or node", o.hostPaths)
	}
	for _, entry := range withoutReset(o.scale) {
		service, number, _ := strings.Cut(entry, "=")
		n, err := strconv.ParseUint(number, 10, 16)
		if err != nil {
			return in, fmt.Errorf("invalid --scale %q: write SERVICE=N", entry)
		}
		in.Scale[service] = int(n)
	}
	if o.name != "" {
		in.Environ = append(in.Environ, "COMPOSE_PROJECT_NAME="+o.name)
	}

	paths = found.expandDirectories(&in, paths)
	if found.piped[paths[0]] == nil {
		in.Dir = filepath.Dir(paths[0])
	}

	var err error
	in.Files, err = found.composeSources(a, paths)
	return in, err
}

// withoutReset drops the empty value with which a user resets a kept flag.
func withoutReset(values []string) []string {
	return slices.DeleteFunc(slices.Clone(values), func(value string) bool { return value == "" })
}

func (in *inputs) composeSources(a *cli.App, paths []string) (files []compose.Source, err error) {
	for _, path := range paths {
		text, err := in.read(a, path, jobspecs.MaxSource)
		if err != nil {
			return nil, err
		}
		files = append(files, compose.Source{Name: sourceName(path), Text: text})
	}
	return files, nil
}

// expandDirectories replaces each directory with the files that Docker Compose reads there when none is specified.
func (in *inputs) expandDirectories(project *compose.Input, paths []string) (files []string) {
	for _, path := range paths {
		if !isDir(path) {
			files = append(files, path)
			continue
		}

		listed := compose.Input{
			Dir: path, Environ: project.Environ, EnvFiles: project.EnvFiles, Decrypt: project.Decrypt,
			Tracking: in.onlyTracked, NoLocal: in.onlyTracked != nil,
		}.ListedFiles()
		switch {
		case len(listed) == 0:
			listed = composeFilesIn(path)
		case len(project.EnvFiles) == 0: // the first file may be in another directory, and then both .env files count
			both := []string{filepath.Join(filepath.Dir(listed[0]), ".env"), filepath.Join(path, ".env")}
			project.EnvFiles = slices.DeleteFunc(slices.Compact(both), func(name string) bool { return !isFile(name) })
		}
		files = append(files, listed...)
	}
	return files
}

// composeFilesIn returns the Compose files of a directory that have the default names.
func composeFilesIn(dir string) []string {
	var found []string
	for _, names := range [][]string{
		{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"},
		{"compose.override.yaml", "compose.override.yml", "docker-compose.override.yml",
			"docker-compose.override.yaml"},
	} {
		i := slices.IndexFunc(names, func(name string) bool { return isFile(filepath.Join(dir, name)) })
		if i < 0 {
			break
		}
		found = append(found, filepath.Join(dir, names[i]))
	}
	return found
}

var (
	// mainComposeName matches the default names of a project's first file.
	mainComposeName = regexp.MustCompile(`^(docker-)?compose\.ya?ml$`)
	composeKey      = regexp.MustCompile(`(?m)(^|[\r{,])[ \t]*["']?(services|include)["']?[ \t]*:`)
	// jsonJobKey matches the start of a job's groups in JSON, whose keys are not case-sensitive.
	jsonJobKey = regexp.MustCompile(`(?i)"taskgroups"\s*:|"job"\s*:\s*[\[{](?s:.*)"(group|task)"\s*:`)
	flowStart  = regexp.MustCompile(`\A(\s|#.*\n)*[{%]`)
)

// isCompose reports whether a file or pipe that has no manifests is a Compose file rather than a job file.
func (in *inputs) isCompose(path string) bool {
	text := in.piped[path]
	if text == nil {
		text = peek(path)
	}
	text, _ = textfile.Decode(text) // parsing reports the error

	if flowStart.Match(text) {
		return composeKey.Match(text) && !jsonJobKey.Match(text)
	}
	named := isYAML(path) && !jobBlock.Match(text)
	return named || hcltext.IsYAML(text) && composeKey.Match(text)
}

// takeProject removes the Compose files from in.others, and returns them. A directory stands for its files, unless it
// has job files.
func (in *inputs) takeProject(recursive bool) ([]string, error) {
	var files, mains []string
	in.others = slices.DeleteFunc(in.others, func(path string) bool {
		switch {
		case len(composeFilesIn(path)) > 0 && !hasJobFiles(path, recursive):
		case !isDir(path) && in.isCompose(path):
		default:
			return false
		}

		files = append(files, path)
		if isDir(path) || mainComposeName.MatchString(filepath.Base(path)) {
			mains = append(mains, path)
		}
		return true
	})

	// Compose would merge them into the first project.
	if len(mains) > 1 {
		return nil, fmt.Errorf("%s and %s are separate Compose projects; nothing was applied\n  Apply them one at a "+
			"time. To merge them, rename the second file, for example to compose.prod.yml", mains[0], mains[1])
	}
	return files, nil
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
