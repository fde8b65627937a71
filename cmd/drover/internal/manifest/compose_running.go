package manifest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// Earlier releases left more values in a project's job, and copied its directories once. Changing that restarts a
// service, so it waits for an apply that restarts the service anyway.

// spareRunning gives the project's unchanged services the form in which they run.
func (o *applyOptions) spareRunning(ctx context.Context, a *cli.App, files *jobFiles) error {
	if o.storedProject == nil {
		return nil
	}
	defer warnOfDroppedVolumes(a.Err, o.storedProject, o.projectJob)

	isCurrent := func(g state.TaskGroup) bool {
		stored := o.storedProject.Group(g.Name)
		return stored == nil || sameInputs(stored, &g)
	}
	groups := slices.DeleteFunc(slices.Clone(o.projectJob.TaskGroups), isCurrent)
	if len(groups) == 0 || o.storedProject.Stop {
		return nil
	}

	_, former, err := o.convertAsRunning(ctx, a, groups)
	if isImpossible := err != nil; isImpossible { // so no release has deployed these files
		return nil
	}
	if groups, err = o.unchangedGroups(ctx, a, former.job, groups); err != nil || len(groups) == 0 {
		return err
	}
	r, former, err := o.convertAsRunning(ctx, a, groups)
	if err != nil {
		return err
	}

	for _, g := range groups {
		takeInputs(o.projectJob.Group(g.Name), former.job.Group(g.Name))
	}
	o.project.Secrets, o.project.Fills = r.Secrets, r.Fills
	for i := range files.valid {
		if files.valid[i].job == o.projectJob {
			files.valid[i].submission = former.submission
		}
	}

	for _, n := range r.Postponed {
		fmt.Fprintf(a.Err, "Warning: %s: %s.\n", n.At, n.Text)
	}
	if len(r.Postponed) > 0 {
		fmt.Fprintf(a.Err, "  To end that now, run %s and apply again.\n",
			suggest.Inline("job stop", o.storedProject.Namespace, o.storedProject.ID))
	}
	return nil
}

// convertAsRunning converts the project again, with the services of some groups in compose.Input.Running.
func (o *applyOptions) convertAsRunning(ctx context.Context, a *cli.App, groups []state.TaskGroup) (
	*compose.Result, jobFile, error,
) {
	in := o.projectInput
	in.Running = taskNames(groups)
	r, err := compose.Convert(ctx, in)
	if err != nil {
		return nil, jobFile{}, err
	}
	f, err := parseProject(a, in, r)
	return r, f, err
}

// unchangedGroups returns those of groups that would keep running with the inputs that they have in former.
func (o *applyOptions) unchangedGroups(ctx context.Context, a *cli.App, former *state.Job, groups []state.TaskGroup) (
	[]state.TaskGroup, error,
) {
	trial := *o.projectJob
	trial.TaskGroups = slices.Clone(trial.TaskGroups)
	groups = slices.DeleteFunc(groups, func(g state.TaskGroup) bool {
		stored, next := o.storedProject.Group(g.Name), trial.Group(g.Name)
		if !sameInputs(stored, former.Group(g.Name)) {
			return true
		}
		takeInputs(next, former.Group(g.Name))
		return !takeDigests(next, stored)
	})
	if len(groups) == 0 {
		return nil, nil
	}

	c, err := a.Client()
	if err != nil {
		return nil, err
	}
	s, err := o.readSet(ctx, a, c, []jobFile{{job: &trial}})
	if err != nil {
		return nil, err
	}
	s.Stops, s.Pin = nil, o.pin.Mode()

	// The apply itself reports why the cluster rejects the job.
	if plan, err := c.PlanApply(ctx, &s.ApplyRequest); err == nil {
		groups = slices.DeleteFunc(groups, func(g state.TaskGroup) bool { return restarts(&plan.Jobs[0], g.Name) })
	}
	return groups, nil
}

// restarts reports whether a plan changes a group, and keeps none of its allocations.
func restarts(plan *api.JobPlanResponse, group string) bool {
	changes := func(d state.DiffLine) bool { return strings.HasPrefix(d.Path, "group."+group+".") }
	replaces := func(g state.GroupPlan) bool {
		isDown := g.Unplaced > 0 && g.Ignore+g.InPlace == 0
		return g.TaskGroup == group && (g.Replace > 0 || isDown)
	}
	return slices.ContainsFunc(plan.Diff, changes) && slices.ContainsFunc(plan.Groups, replaces)
}

// sameInputs reports whether a stored group already has the environments, files and project directories of next.
func sameInputs(stored, next *state.TaskGroup) bool {
	for name, v := range next.Volumes {
		ofProject := v.Origin != "" || isCopy(v.Source)
		if _, has := stored.Volumes[name]; ofProject && !has {
			return false
		}
	}

	sameFile := func(a, b state.Template) bool { return a.DestPath == b.DestPath && a.EmbeddedTmpl == b.EmbeddedTmpl }
	return slices.EqualFunc(stored.Tasks, next.Tasks, func(a, b state.Task) bool {
		return a.Name == b.Name && maps.Equal(a.Env, b.Env) && slices.EqualFunc(a.Templates, b.Templates, sameFile)
	})
}

// takeInputs replaces what compose.Input.Running affects. It changes no task or map that g shares with another group.
func takeInputs(g, from *state.TaskGroup) {
	g.Volumes, g.Tasks = from.Volumes, slices.Clone(g.Tasks)
	for i := range g.Tasks {
		t, source := &g.Tasks[i], &from.Tasks[i]
		t.Env, t.Templates, t.VolumeMounts = source.Env, source.Templates, source.VolumeMounts

		t.Config = maps.Clone(t.Config)
		delete(t.Config, "volumes")
		if mounts, has := source.Config["volumes"]; has {
			t.Config["volumes"] = mounts
		}
	}
}

// takeDigests pins the images of a group as in its stored version, and reports whether they are then the same.
func takeDigests(g, stored *state.TaskGroup) bool {
	for i := range g.Tasks {
		image, _ := g.Tasks[i].TaskImage()
		pinned, _ := stored.Tasks[i].TaskImage()
		if image != pinned && (strings.Contains(image, "@") || !sameImage(image, pinned)) {
			return false
		}
		g.Tasks[i].Config["image"] = pinned
	}
	return true
}
