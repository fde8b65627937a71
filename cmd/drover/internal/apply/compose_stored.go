package apply

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// readProject returns the input of a project, with what the cluster keeps of it in place of what the user has omitted.
func (o *applyOptions) readProject(ctx context.Context, a *cli.App, found *inputs, paths []string) (
	compose.Input, error,
) {
	if o.noLocal && o.git == nil {
		found.onlyTracked = trackingIn(ctx, paths[0])
	}
	in, err := o.compose.input(a, found, paths)
	if err != nil {
		return in, err
	}
	in.JobDir, in.Apply, in.NamesFiles = in.Dir, true, !slices.ContainsFunc(paths, isDir)
	o.completeFromGit(a, &in)
	if o.git == nil {
		in.Tracking = trackingIn(ctx, in.Dir)
	}

	// A file that is to be ignored may still name the project.
	name := in.ProjectName()
	in.NoLocal = o.noLocal
	if in.ProjectName() != name {
		in.Environ = append(in.Environ, "COMPOSE_PROJECT_NAME="+name)
	}

	c, err := a.Client()
	if err != nil {
		return in, err
	}
	stored, _, err := c.ProjectInputs(ctx, name, api.QueryOptions{Namespace: selectedNamespace(a)})
	if err != nil {
		return in, err
	}

	o.storedProject, o.storedRelease = stored.Job, stored.Release
	o.filled, o.stackIndex = stored.Filled, stored.StackModifyIndex
	in.Kept, in.Copies, in.Stored = stored.Kept, copiesOf(stored.Job), stored.Job
	in.KeepCopies, in.Unguarded = !stored.MayFill, stored.Level < feature.Healing
	o.keepFlags(&in)
	return in, o.keepFileList(a, found, &in, paths)
}

// keepFlags gives a project the flags of its last apply that this one omits.
func (o *applyOptions) keepFlags(in *compose.Input) {
	args, omits := o.storedRelease.Args, func(flag string) bool { return !o.flags.Changed(flag) }
	for _, name := range args.EnvFiles {
		if omits("env-file") {
			in.EnvFiles = append(in.EnvFiles, inProject(in.Dir, name))
		}
	}
	for _, path := range in.EnvFiles {
		if slices.Contains(args.EnvFiles, recordedPath(in.Dir, path)) {
			in.KeptEnvFiles = append(in.KeptEnvFiles, path)
		}
	}

	if omits("profile") {
		in.KeptProfiles = args.Profiles
	}
	if !slices.Contains(o.compose.scale, "") {
		in.KeptScale = args.Scale
	}
	if omits("host-paths") {
		in.HostPaths = args.HostPaths
	}
	in.InPlace = args.InPlace
	if omits("one-group") {
		in.OneGroup = args.OneGroup
	}
}

// keepFileList replaces the default files of a directory with those that the last apply named. The cluster refuses the
// result if it lacks one.
func (o *applyOptions) keepFileList(a *cli.App, found *inputs, in *compose.Input, paths []string) error {
	var kept []string
	for _, name := range o.storedRelease.Args.Files {
		kept = append(kept, inProject(in.Dir, name))
	}

	o.namesFiles = len(paths) > 1 || !isDir(paths[0]) || len(in.ListedFiles()) > 0
	if !o.namesFiles && len(kept) > 0 && isFile(kept[0]) {
		files, err := found.composeSources(a, slices.DeleteFunc(kept, func(path string) bool { return !isFile(path) }))
		if err != nil {
			return err
		}
		in.Files, o.namesFiles, o.keptFiles = files, true, true
	}

	if o.noLocal && o.git == nil {
		isLocal := func(f compose.Source) bool { return in.Tracking(f.Name) > compose.Modified }
		in.Files = append(in.Files[:1], slices.DeleteFunc(in.Files[1:], isLocal)...)
	}
	return nil
}

// projectArgs returns the flags with which the project was converted.
func (o *applyOptions) projectArgs() state.ProjectArgs {
	in := o.projectInput
	args := state.ProjectArgs{
		Profiles: o.project.Profiles, Scale: o.project.Scale, HostPaths: in.HostPaths, OneGroup: in.OneGroup,
		InPlace: in.InPlace,
	}

	for _, path := range in.EnvFiles {
		args.EnvFiles = append(args.EnvFiles, recordedPath(in.Dir, path))
	}
	isPiped := func(f compose.Source) bool { return !isFile(f.Name) }
	if o.namesFiles && !slices.ContainsFunc(in.Files, isPiped) {
		for _, f := range in.Files {
			args.Files = append(args.Files, recordedPath(in.Dir, f.Name))
		}
	}
	return args
}

// recordedPath returns a path in the form that finds the same file from every checkout of the project in dir.
func recordedPath(dir, path string) string {
	dir, _ = filepath.Abs(dir) // the conversion reports the error
	abs, _ := filepath.Abs(path)
	if rel, err := filepath.Rel(dir, abs); err == nil && (filepath.IsLocal(rel) || !filepath.IsAbs(path)) {
		path = rel
	}
	return filepath.ToSlash(path)
}

// inProject is the inverse of recordedPath.
func inProject(dir, name string) string {
	if name = filepath.FromSlash(name); filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(dir, name)
}

// printKept names the flags and the inputs that the project has from its last apply.
func (o *applyOptions) printKept(w io.Writer) {
	args, omits := o.projectArgs(), func(flag string) bool { return !o.flags.Changed(flag) }
	var kept []string
	add := func(isKept bool, flag string, values ...string) {
		for _, value := range values {
			if isKept && value != "" {
				kept = append(kept, flag+value)
			}
		}
	}

	add(o.keptFiles, "-f ", args.Files...)
	add(omits("env-file") && len(o.storedRelease.Args.EnvFiles) > 0, "--env-file ", args.EnvFiles...)
	add(omits("profile") && slices.Equal(args.Profiles, o.storedRelease.Args.Profiles), "--profile ", args.Profiles...)
	for _, service := range cli.SortedKeys(args.Scale) {
		_, isGiven := o.projectInput.Scale[service]
		add(!isGiven, "--scale ", fmt.Sprint(service, "=", args.Scale[service]))
	}
	add(omits("host-paths"), "--host-paths ", args.HostPaths)
	add(o.storedProject != nil, "--in-place ", cli.SortedKeys(args.InPlace)...)
	add(omits("one-group") && args.OneGroup, "", "--one-group")
	add(true, "", o.project.Kept...)

	if len(kept) > 0 {
		fmt.Fprintf(w, "Kept from the previous release: %s.\n", strings.Join(kept, ", "))
	}
}

// trackingIn returns a function that asks the repository of a project about a file.
func trackingIn(ctx context.Context, dir string) func(path string) compose.Tracking {
	succeeds := func(dir string, args ...string) bool {
		args = append([]string{"--no-optional-locks", "-C", dir}, args...)
		return exec.CommandContext(ctx, "git", args...).Run() == nil
	}
	inGit := sync.OnceValue(func() bool { return succeeds(dir, "rev-parse", "--is-inside-work-tree") })

	known := map[string]compose.Tracking{}
	return func(path string) compose.Tracking {
		tracking, found := known[path]
		parent, name := filepath.Dir(path), "./"+filepath.Base(path) // a submodule answers for its own files
		switch {
		case found:
		case !inGit():
			tracking = compose.Untracked
		case succeeds(parent, "--literal-pathspecs", "ls-files", "--error-unmatch", name):
			tracking = compose.Tracked
			if !succeeds(parent, "--literal-pathspecs", "diff", "--quiet", "HEAD", "--", name) {
				tracking = compose.Modified
			}
		case succeeds(parent, "check-ignore", "--quiet", name):
			tracking = compose.Ignored
		default:
			tracking = compose.Untracked
		}

		known[path] = tracking
		return tracking
	}
}

// printSecrets reports the new secrets of a Compose project by their names.
func printSecrets(w io.Writer, plan api.Plan, verb string) {
	for _, s := range plan.Secrets {
		if s.Path != "" || s.Action == api.PlanKeep {
			continue
		}

		subject, detail := "The set of passwords", ""
		switch {
		case s.File != "":
			subject = "The file " + s.File
		case s.EnvFile:
			subject = "The env_file"
		}
		if s.File == "" && s.Action == api.PlanUpdate {
			detail = ": " + describeItems(s)
		}
		fmt.Fprintf(w, "%s of %s %s stored as a secret%s.\n", subject, strings.Join(s.Services, ", "), verb, detail)
	}
}

func describeItems(s api.PlannedSecret) string {
	byVerb := map[string][]string{"added": s.Added, "changed": s.Changed, "removed": s.Removed}
	var parts []string
	for _, verb := range cli.SortedKeys(byVerb) {
		if len(byVerb[verb]) > 0 {
			parts = append(parts, strings.Join(byVerb[verb], ", ")+" "+verb)
		}
	}
	return strings.Join(parts, "; ")
}
