package pinning

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/imageshare"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// Newest resolves the tags of the selected tasks again, if they explicitly ask for the newest build. It gives j, a
// shallow copy of a stored job, the digests that have changed, and returns them. A task whose tag cannot be resolved
// keeps its build, with a warning.
func (r *Resolver) Newest(
	ctx context.Context, j *state.Job, selected api.JobPullRequest,
) (pins []api.ImagePin, warnings []string, err error) {
	if r.paused() {
		return nil, []string{"job registration is paused, so a newer build is not deployed"}, nil
	}

	tagged, warnings := r.withoutOwnDigests(j, selected)
	queries := map[queryKey]*query{}
	tags, err := r.tags(&api.JobPinRequest{}, tagged, queries)
	if err == nil {
		err = r.askAll(ctx, queries)
	}
	if err != nil {
		return nil, nil, err
	}

	for _, x := range tags {
		// A mirror could replace a build by an older one.
		if x.query != nil && x.query.answer.RegistryError == "" {
			x.Digest = x.query.answer.Digest
		}
		switch current := j.Group(x.TaskGroup).Task(x.Task).ImageDigest(); x.Digest {
		case current:
		case "":
			warnings = append(warnings, x.query.warning(current))
		default:
			pins = addWithSiblings(pins, j.Group(x.TaskGroup), x.ImagePin)
		}
	}

	j.TaskGroups = cloneConfigs(j.TaskGroups)
	api.ApplyPins(j, pins)
	slices.Sort(warnings)
	return pins, slices.Compact(warnings), nil
}

// addWithSiblings adds a pin for its task, and for the others in the group that have the same tag and build. Otherwise
// new code would start after the migration of an old build.
func addWithSiblings(pins []api.ImagePin, g *state.TaskGroup, pin api.ImagePin) []api.ImagePin {
	_, moved := imageOf(g.Task(pin.Task))
	for i := range g.Tasks {
		image, ref := imageOf(&g.Tasks[i])
		pin.Task = g.Tasks[i].Name
		pin.Image, _, _ = strings.Cut(image, "@")

		sameTask := func(p api.ImagePin) bool { return p.TaskGroup == g.Name && p.Task == pin.Task }
		if ref == moved && !slices.ContainsFunc(pins, sameTask) {
			pins = append(pins, pin)
		}
	}
	return pins
}

// takesNewest reports whether a task is selected, and asks for the newest build.
func takesNewest(selected api.JobPullRequest, g *state.TaskGroup, t *state.Task) bool {
	includes := func(names []string, name string) bool { return len(names) == 0 || slices.Contains(names, name) }
	return includes(selected.Groups, g.Name) && includes(selected.Tasks, t.Name) && imageshare.AsksForNewest(g, t)
}

// OutdatedBuilds warns of the selected tasks that ask for the newest build, and run another than their job has. A
// restart does not change that.
func OutdatedBuilds(snap *state.Snapshot, j *state.Job, selected api.JobPullRequest) (warnings []string) {
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		g, version := j.Group(a.TaskGroup), snap.JobVersion(j.Namespace, j.ID, a.JobVersion)
		running := a.IsToRun() && a.ClientStatus == state.ClientRunning
		if !running || g == nil || version == nil || version.Group(g.Name) == nil {
			continue
		}

		for _, old := range version.Group(g.Name).Tasks {
			if t := g.Task(old.Name); t != nil && takesNewest(selected, g, t) && t.ImageDigest() != old.ImageDigest() {
				warnings = append(warnings, fmt.Sprintf("allocations of group %q keep an older build, because version "+
					"%d is not fully deployed; see %s, and submit the job again to retry a failed deployment",
					g.Name, j.Version, suggest.Inline("job status", j.Namespace, j.ID)))
			}
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// withoutOwnDigests returns a copy of a job in which only the tasks to resolve have an image, without its digest.
func (r *Resolver) withoutOwnDigests(j *state.Job, selected api.JobPullRequest) (_ *state.Job, warnings []string) {
	tagged := *j
	tagged.TaskGroups = cloneConfigs(j.TaskGroups)
	for i := range tagged.TaskGroups {
		g := &tagged.TaskGroups[i]
		for k := range g.Tasks {
			t := &g.Tasks[k]
			image, ref := imageOf(t)
			tag, _, _ := strings.Cut(image, "@")
			delete(t.Config, "image")

			if !takesNewest(selected, g, t) || ref.Name == "" || ref.Digest == "" {
				continue
			}
			switch source := r.sourceWith(j, g.Name, t.Name, ref.Digest); {
			case source == nil:
				warnings = append(warnings, fmt.Sprintf("image %s keeps its digest %s, because the job was submitted "+
					"with it, and without a job file", tag, state.ShortDigest(ref.Digest)))
			case !namesDigest(source, ref.Digest):
				t.Config["image"] = tag
			}
		}
	}
	return &tagged, warnings
}

// sourceWith returns the file of the newest version of a job in which a task has a digest, or nil. Versions that the
// cluster has created may have no file.
func (r *Resolver) sourceWith(j *state.Job, group, task, digest string) *state.Submission {
	for _, v := range r.Snapshot.JobVersions(j.Namespace, j.ID) {
		g := v.Group(group)
		if v.CreateIndex != j.CreateIndex || g == nil || g.Task(task) == nil || g.Task(task).ImageDigest() != digest {
			continue
		}
		if source := r.Snapshot.Submission(v.Namespace, v.ID, v.Version); source != nil {
			return source
		}
	}
	return nil
}

// namesDigest reports whether a user has written a digest, which then stays.
func namesDigest(source *state.Submission, digest string) bool {
	_, digits, _ := strings.Cut(digest, ":")
	texts := append(slices.Collect(maps.Values(source.VariableFlags)), source.Source, source.Variables)
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, digits) })
}

// cloneConfigs returns groups in which the configs of tasks may be changed.
func cloneConfigs(groups []state.TaskGroup) []state.TaskGroup {
	groups = slices.Clone(groups)
	for i := range groups {
		groups[i].Tasks = slices.Clone(groups[i].Tasks)
		for k := range groups[i].Tasks {
			groups[i].Tasks[k].Config = maps.Clone(groups[i].Tasks[k].Config)
		}
	}
	return groups
}
