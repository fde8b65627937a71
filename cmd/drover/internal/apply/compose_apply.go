package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// loadProject converts the Compose project of an apply, if it has one, and adds its job to files.
func (o *applyOptions) loadProject(ctx context.Context, a *cli.App, in *inputs, files *jobFiles) error {
	paths, err := in.takeProject(o.recursive)
	if err != nil {
		return err
	}
	if len(paths) == 0 {
		return o.compose.rejectFlags()
	}
	if err := o.checkProjectFlags(a, in); err != nil {
		return err
	}

	project, err := o.readProject(ctx, a, in, paths)
	if err != nil {
		return err
	}
	if all := composeFilesIn(project.Dir); len(paths) == 1 && len(all) > 1 && all[0] == filepath.Clean(paths[0]) {
		fmt.Fprintf(a.Err, "Skipped %s, as `docker compose -f` does; to include it, name it or its directory "+
			"with -f.\n", all[1])
	}

	if o.project, err = o.convertProject(ctx, a, &project); err != nil {
		return fmt.Errorf("nothing was applied because the Compose project cannot be converted:\n%w", err)
	}
	if o.storedProject != nil && o.storedProject.ID != o.project.Name {
		return fmt.Errorf("nothing was applied because the kept values of project %q would rename it to %q\n  "+
			"Choose one with --project-name", o.storedProject.ID, o.project.Name)
	}
	o.projectInput = project
	o.explainProject(a)
	o.printKept(a.Out)

	f, err := parseProject(a, project, o.project)
	if err != nil {
		return err
	}
	o.projectJob, f.release.Args = f.job, o.projectArgs()
	files.add(f)
	return nil
}

func (o *applyOptions) checkProjectFlags(a *cli.App, in *inputs) error {
	switch {
	case selectedNamespace(a) == api.AllNamespaces:
		return errors.New("a job must be in a single namespace; '*' is only valid for listing")
	case len(in.others)+len(in.manifests) > 0 && o.stack == "":
		return fmt.Errorf("%s is not part of the Compose project\n  Apply it separately, or add --stack NAME to "+
			"apply both as one stack", slices.Concat(in.others, in.manifests)[0])
	case len(in.others) == 0 && o.file.HasVariables():
		return errors.New("--var and --var-file apply only to job files\n  Set the variables of a Compose project in " +
			"the environment, in .env or with --env-file")
	}
	return nil
}

// parseProject parses the job file of a project, which may read the project's files.
func parseProject(a *cli.App, in compose.Input, r *compose.Result) (jobFile, error) {
	name := in.Files[0].Name
	job, diags := jobspecs.Parse(jobspecs.Source{Data: r.Job}, jobspecs.Inputs{BaseDir: in.JobDir, Check: a.CheckJob})

	var errs []error
	for _, d := range diags {
		if d.Severity == jobspecs.Error {
			errs = append(errs, fmt.Errorf("%s: %s", name, d.Message))
		}
	}
	if len(errs) > 0 {
		return jobFile{}, fmt.Errorf("nothing was applied because the project's job is invalid:\n%w\n  To see the "+
			"job and the position of each error, run `drover convert`", errors.Join(errs...))
	}

	job.Namespace = selectedNamespace(a)
	source := &state.Submission{Source: string(r.Job), Format: state.FormatHCL}
	release := &state.Release{Origin: state.FromCompose, Extended: r.Extended, Notes: noteIDs(r)}
	return jobFile{path: name, job: job, submission: source, release: release}, nil
}

// compareProject finds the services of the project that would stop, and chooses the stack unless the user has.
func (o *applyOptions) compareProject() {
	j := o.projectJob
	if j == nil {
		return
	}

	stack := j.ID
	if stored := o.storedProject; stored != nil && !stored.Stop {
		stack = cmp.Or(stored.Stack, stack)
		kept := taskNames(j.TaskGroups)
		o.orphans = slices.DeleteFunc(taskNames(stored.TaskGroups), func(name string) bool {
			return slices.Contains(kept, name)
		})
	}

	// Other jobs are pruned only from a stack that the user has named.
	if o.stack == "" {
		o.stack, o.prune = stack, false
	}
}

// prepareProject completes the job of the project, if there is one, from what the cluster has.
func (o *applyOptions) prepareProject(ctx context.Context, a *cli.App, files *jobFiles) error {
	if o.project == nil {
		return nil
	}

	if err := o.recordCheckout(ctx, o.projectFile(files).release); err != nil {
		return err
	}
	if err := o.buildProject(ctx, a, files.valid); err != nil {
		return err
	}

	o.warnOfMounts(a)
	return nil
}

// projectFile returns the entry of files that has the project's job. It is a spare one if the job was rejected.
func (o *applyOptions) projectFile(files *jobFiles) *jobFile {
	for i := range files.valid {
		if files.valid[i].job == o.projectJob {
			return &files.valid[i]
		}
	}
	return &jobFile{submission: &state.Submission{}, release: &state.Release{}}
}

// taskNames returns the sorted names of all tasks, which are those of the Compose services.
func taskNames(groups []state.TaskGroup) []string {
	names := map[string]bool{}
	for _, g := range groups {
		for _, t := range g.Tasks {
			names[t.Name] = true
		}
	}
	return cli.SortedKeys(names)
}

// checkPublished returns an error if another program holds a port that the running project publishes. Docker Compose
// fails then too, because clients reach that program.
func (o *applyOptions) checkPublished(ctx context.Context, c *api.Client) error {
	j := o.projectJob
	if j == nil || !o.wait {
		return nil
	}
	found, _, err := c.JobProblems(ctx, j.ID, api.QueryOptions{Namespace: j.Namespace})
	if err != nil {
		return fmt.Errorf("the project runs, but its ports cannot be checked: %w", err)
	}

	for _, p := range found.ForeignPorts {
		if p.HostIP != "" && publishesTCP(j, p.Port) {
			return fmt.Errorf("the project runs, but port %d at %s belongs to another program", p.Port, p.HostIP)
		}
	}
	return nil
}

func publishesTCP(j *state.Job, number int) bool {
	matches := func(p state.Port) bool { return p.Value == number && p.Protocol != state.PortUDP }
	for _, g := range j.TaskGroups {
		for _, n := range g.Networks {
			if n.Mode == state.NetworkBridge && slices.ContainsFunc(n.ReservedPorts, matches) {
				return true
			}
		}
	}
	return false
}
