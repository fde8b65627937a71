package manifest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/hcltext"
	"github.com/drover-io/drover/internal/task/taskconfig"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/compose"
)

// composeOptions holds the flags of `apply` and `convert` for Compose projects.
type composeOptions struct {
	envFiles, profiles []string
	name, hostPaths    string
	oneGroup           bool
}

func (o *composeOptions) addFlags(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringArrayVar(&o.envFiles, "env-file", nil,
		"read environment variables from this `file` instead of .env (repeatable)")
	fs.StringArrayVar(&o.profiles, "profile", nil, "include the services of a `profile` (repeatable)")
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
	if o.name != "" || o.hostPaths != "" {
		return errors.New("--project-name and --host-paths apply only to Compose files")
	}
	return nil
}

// input reads the files of a project. The first determines its directory.
func (o *composeOptions) input(a *cli.App, found *inputs, paths []string) (compose.Input, error) {
	in := compose.Input{
		Dir: ".", Environ: os.Environ(), EnvFiles: o.envFiles, Profiles: o.profiles, OneGroup: o.oneGroup,
		HostPaths: o.hostPaths, DefaultCaps: taskconfig.DefaultCaps(),
	}
	if !slices.Contains([]string{"", "volumes", "node"}, o.hostPaths) {
		return in, fmt.Errorf("invalid --host-paths %q: use volumes or node", o.hostPaths)
	}
	if o.name != "" {
		in.Environ = append(in.Environ, "COMPOSE_PROJECT_NAME="+o.name)
	}
	if found.piped[paths[0]] == nil {
		in.Dir = filepath.Dir(paths[0])
	}

	for _, path := range paths {
		text, err := found.read(a, path, jobspecs.MaxSource)
		if err != nil {
			return in, err
		}
		in.Files = append(in.Files, compose.Source{Name: sourceName(path), Text: text})
	}
	return in, nil
}

// composeFilesIn returns the files that Docker Compose reads in a directory when none is specified.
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
	text = hcltext.ToUTF8(text)

	if flowStart.Match(text) {
		return composeKey.Match(text) && !jsonJobKey.Match(text)
	}
	named := isYAML(path) && !jobBlock.Match(text)
	return named || hcltext.IsYAML(text) && composeKey.Match(text)
}

// takeProject removes the Compose files from in.others, and returns them with directories expanded. A directory that
// has job files is not a project.
func (in *inputs) takeProject(recursive bool) ([]string, error) {
	var files []string
	in.others = slices.DeleteFunc(in.others, func(path string) bool {
		found := composeFilesIn(path)
		switch {
		case len(found) > 0 && !hasJobFiles(path, recursive):
			files = append(files, found...)
		case !isDir(path) && in.isCompose(path):
			files = append(files, path)
		default:
			return false
		}
		return true
	})

	// Compose would merge them into the first project.
	mains := slices.DeleteFunc(slices.Clone(files), func(path string) bool {
		return !mainComposeName.MatchString(filepath.Base(path))
	})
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
