package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/docker"
	"github.com/drover-io/drover/cmd/drover/internal/dockermove"
	"github.com/drover-io/drover/jobspecs/compose"
)

// dockerOptions holds the flags for a project that Docker has.
type dockerOptions struct {
	move       bool
	back       string
	startEmpty bool
	inPlace    []string
}

func (o *dockerOptions) addFlags(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.BoolVar(&o.move, "from-docker", false, "move the Compose project from Docker, with its images, data and ports")
	fs.StringArrayVar(&o.inPlace, "in-place", nil,
		"with --from-docker, use a mounted `directory` where it is instead of copying it (repeatable)")
	fs.StringVar(&o.back, "back-to-docker", "", "undo the move of a `project` from Docker")
	fs.BoolVar(&o.startEmpty, "start-empty", false, "start a new Compose project without its data in Docker")

	for _, other := range []string{"back-to-docker", "start-empty", "pull"} {
		cmd.MarkFlagsMutuallyExclusive("from-docker", other)
	}
	cmd.MarkFlagsMutuallyExclusive("back-to-docker", "dry-run")
}

// checkDockerFlags rejects the combinations that the command line cannot.
func (o *applyOptions) checkDockerFlags() error {
	switch {
	case o.git != nil && (o.docker.move || o.docker.back != ""):
		return errors.New("a stack that follows Git cannot use Docker; first move it with `drover apply --from-docker`")
	case len(o.docker.inPlace) > 0 && !o.docker.move:
		return errors.New("--in-place requires --from-docker; later applies keep the choice")
	case o.docker.back != "" && len(o.paths) > 0:
		return errors.New("--back-to-docker takes the name of the project, and no files")
	}
	return nil
}

// newMover finds the engine. Only a command that names Docker may cause it to start.
func (o *applyOptions) newMover(ctx context.Context, a *cli.App) (*dockermove.Mover, error) {
	find := docker.FindRunning
	if o.docker.move || o.docker.back != "" {
		find = docker.Find
	}

	engine, err := find(ctx, a.Getenv)
	if err != nil {
		return nil, dockermove.EngineError{Err: err}
	}
	c, err := a.Client()
	return &dockermove.Mover{App: a, Engine: engine, Cluster: c}, err
}

// explainEngine adds to an error of the engine how to reach it.
func explainEngine(err error) error {
	if !errors.As(err, new(dockermove.EngineError)) || errors.Is(err, context.Canceled) {
		return err
	}
	return fmt.Errorf("%w\n  The command needs the program docker, and a user for whom `docker ps` works. DOCKER_HOST "+
		"selects an engine on another machine", err)
}

// goBack implements --back-to-docker.
func (o *applyOptions) goBack(ctx context.Context, a *cli.App) error {
	m, err := o.newMover(ctx, a)
	if err != nil {
		return explainEngine(err)
	}
	return m.GoBack(ctx, o.docker.back, dockermove.Consent{Yes: o.yes, Prune: o.prune})
}

// dockerProject describes the project as it is converted now.
func (o *applyOptions) dockerProject() dockermove.Project {
	dir, _ := filepath.Abs(o.projectInput.Dir) // the conversion has reported the error
	return dockermove.Project{
		Job: o.projectJob, Stored: o.storedProject, Dir: dir, Files: o.inputFiles(dir),
		Fills: o.project.Fills, Builds: o.project.Builds,
		Prune: o.allow.Removals, AllowMoves: o.allow.Moves, Yes: o.yes, DryRun: o.dryRun, Timeout: o.timeout,
	}
}

// moveFromDocker implements --from-docker. isDone is false if the project has moved before, so that an ordinary apply
// is due.
func (o *applyOptions) moveFromDocker(ctx context.Context, a *cli.App, files *jobFiles) (isDone bool, err error) {
	if o.project == nil || len(files.valid)+len(files.invalid) > 1 {
		return true, errors.New("--from-docker moves one Compose project, and no other files")
	}
	if err := files.err(); err != nil {
		return true, err
	}

	m, err := o.newMover(ctx, a)
	if err != nil {
		return true, explainEngine(err)
	}
	defer m.Release(ctx)
	survey, err := m.Survey(ctx, o.dockerProject())
	if err != nil {
		return true, explainEngine(err)
	}
	stage, err := survey.Stage()
	if err != nil {
		return true, err
	}

	o.wait, o.allow.BesideDocker = true, true
	c, _ := a.Client() // the mover has it
	steps := &moveSteps{importer: importer{a, c}, o: o, files: files}
	survey.SayInterrupted()

	switch stage {
	case dockermove.Done:
		fmt.Fprintf(a.Out, "Project %q has already moved from Docker, so nothing is copied or built.\n", o.project.Name)
		o.build.never = true // like the move, its repeat keeps Docker's builds
		return false, nil
	case dockermove.Submitted:
		return true, survey.Finish(ctx, steps)
	}

	if survey, err = o.chooseCopies(ctx, a, survey, files); err != nil {
		return true, err
	}
	o.project.Builds = survey.Unbuilt()
	o.projectFile(files).release.DockerNode = survey.NodeID()
	if err := o.prepareProject(ctx, a, files); err != nil {
		return true, err
	}
	return true, survey.Move(ctx, steps)
}

// chooseCopies checks the project, and converts it again whenever the user leaves directories in place.
func (o *applyOptions) chooseCopies(ctx context.Context, a *cli.App, survey *dockermove.Survey, files *jobFiles) (
	*dockermove.Survey, error,
) {
	paths, err := survey.NamedInPlace(o.docker.inPlace)
	if err != nil {
		return nil, err
	}

	for {
		if len(paths) > 0 {
			if err := o.leaveInPlace(ctx, a, files, paths); err != nil {
				return nil, err
			}
			if survey, err = survey.Survey(ctx, o.dockerProject()); err != nil {
				return nil, err
			}
		}

		if err := survey.Check(ctx); err != nil {
			return nil, err
		}
		if paths, err = survey.OfferInPlace(ctx); len(paths) == 0 {
			return survey, err
		}
	}
}

// leaveInPlace replaces the project's job with one that mounts some directories from the node.
func (o *applyOptions) leaveInPlace(ctx context.Context, a *cli.App, files *jobFiles, paths map[string]string) error {
	maps.Copy(paths, o.projectInput.InPlace)
	o.projectInput.InPlace = paths

	project, err := compose.Convert(ctx, o.projectInput)
	if err != nil {
		return fmt.Errorf("nothing was moved because the Compose project cannot be converted:\n%w", err)
	}
	f, err := parseProject(a, o.projectInput, project)
	if err != nil {
		return err
	}

	o.project, o.projectJob = project, f.job
	f.release.Args = o.projectArgs()
	files.valid[0] = f
	return nil
}

// isFirstApply reports whether a user applies a project that the cluster lacks.
func (o *applyOptions) isFirstApply() bool {
	return o.project != nil && o.git == nil && (o.storedProject == nil || o.storedProject.Purge)
}

// surveyFirst compares the first apply of a project with the user's Docker. The survey is nil unless the apply has to
// import builds from there.
func (o *applyOptions) surveyFirst(ctx context.Context, a *cli.App) (*dockermove.Survey, error) {
	if !o.isFirstApply() {
		return nil, nil
	}

	var survey *dockermove.Survey
	m, err := o.newMover(ctx, a)
	if err == nil {
		defer m.Release(ctx)
		survey, err = m.Survey(ctx, o.dockerProject())
	}
	if err == nil {
		err = survey.CheckFirst(ctx, o.docker.startEmpty)
	}

	switch {
	case errors.Is(err, docker.ErrNone):
		return nil, nil
	case errors.As(err, new(dockermove.EngineError)) && ctx.Err() == nil:
		return nil, o.softenForDryRun(a, o.withoutEngine(ctx, a, err))
	}
	if err := o.softenForDryRun(a, err); err != nil {
		return nil, err
	}

	o.allow.BesideDocker = o.allow.BesideDocker || survey.CoversCluster()
	survey.WarnOfRestarts()
	if o.pull || !survey.KeepBuilds(ctx) {
		return nil, nil
	}
	return survey, nil
}

// softenForDryRun turns a refusal into a warning, because a preview usually precedes the copy of Docker's data.
func (o *applyOptions) softenForDryRun(a *cli.App, err error) error {
	r, isRefusal := errors.AsType[*dockermove.Refusal](err)
	if !isRefusal || !o.dryRun {
		return err
	}

	a.Warnf("the apply would be refused because %s\n  %s", r.Problem, r.Remedy)
	o.allow.BesideDocker = true
	return nil
}

// withoutEngine decides a first apply if Docker does not tell what it has. It refuses if a volume would start empty.
func (o *applyOptions) withoutEngine(ctx context.Context, a *cli.App, cause error) error {
	if o.docker.startEmpty {
		return nil
	}
	c, err := a.Client()
	if err != nil {
		return err
	}

	for _, name := range o.unsuppliedVolumes() {
		_, _, err := c.Volume(ctx, name, api.QueryOptions{Namespace: o.projectJob.Namespace})
		if cli.IsNotFound(err) {
			return &dockermove.Refusal{
				Problem: fmt.Sprintf("volume %q would start empty, and it is unknown whether Docker has its data: %v",
					name, cause),
				Remedy: "Run the command when `docker ps` works for your user. To start without Docker's data, add " +
					"--start-empty",
			}
		}
	}

	a.Warnf("it is unknown whether Docker has this project, so no build or data is taken from it: %v", cause)
	return nil
}

// unsuppliedVolumes returns the volumes that the project creates and writes, and that the checkout does not fill.
func (o *applyOptions) unsuppliedVolumes() (names []string) {
	j := o.projectJob
	for _, g := range j.TaskGroups {
		for _, r := range g.Volumes {
			isFilled := slices.ContainsFunc(o.project.Fills, func(f compose.Fill) bool { return f.Volume == r.Source })
			if name := r.SourceOf(0); r.Create && !isFilled && j.StoresData(name) {
				names = append(names, name)
			}
		}
	}

	slices.Sort(names)
	return names
}

// prepareBesideDocker is prepareProject for an apply without --from-docker. A first one gets Docker's builds.
func (o *applyOptions) prepareBesideDocker(ctx context.Context, a *cli.App, files *jobFiles) error {
	survey, err := o.surveyFirst(ctx, a)
	if err != nil {
		return err
	}
	if err := o.prepareProject(ctx, a, files); err != nil || survey == nil || o.dryRun {
		return err
	}

	c, _ := a.Client() // the survey has it
	if err := o.checkBeforeBuilds(ctx, c, files.valid); err != nil {
		return err
	}
	if err := survey.Import(ctx, importer{a, c}, survey.NodeID()); err != nil {
		return fmt.Errorf("nothing was applied: %w\n  To run the current builds of the tags instead, add --pull", err)
	}
	return nil
}
