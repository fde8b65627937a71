package pinning

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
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

	uses, warnings := r.takingNewest(j, selected)
	queries, err := r.resolveAgain(ctx, uses)
	if err != nil {
		return nil, nil, err
	}

	for i, u := range uses {
		switch q := queries[i]; q.newest() {
		case u.Digest:
		case "":
			warnings = append(warnings, q.warning(u.Digest))
		default:
			pin := api.ImagePin{Task: u.Task.Name, TaskGroup: u.Group.Name, Digest: q.newest()}
			pin.Imported = q.answer.Imported
			pins = addWithSiblings(pins, u.Group, pin)
		}
	}

	SetDigests(j, pins)
	slices.Sort(warnings)
	return pins, slices.Compact(warnings), nil
}

// Check resolves the tags of pinned images again, and returns a result for each.
func (r *Resolver) Check(ctx context.Context, uses []images.Use) (results []images.CheckResult) {
	var admitted []images.Use
	refusals := map[*state.Job]error{}
	for _, u := range uses {
		if _, known := refusals[u.Job]; !known {
			refusals[u.Job] = r.Snapshot.CheckNamespace(u.Job) // as in Pin
		}
		if err := refusals[u.Job]; err != nil {
			results = append(results, images.CheckResult{Use: u, Error: err.Error()})
		} else {
			admitted = append(admitted, u)
		}
	}

	limited := *r
	limited.Query = stopAtRateLimit(r.Query)
	queries, _ := limited.resolveAgain(ctx, admitted) // a panic is recorded, and leaves its query without an answer
	for i, u := range admitted {
		result := images.CheckResult{Use: u, Newest: queries[i].newest(), CutOff: queries[i].cutOff}
		if result.CutOff {
			result.Error = "the time for the check ran out, because this or another registry does not respond"
		} else if result.Newest == "" {
			result.Error = cmp.Or(queries[i].reason(), "the registry gave no valid digest")
		}
		results = append(results, result)
	}
	return results
}

// queryFunc is the type of Resolver.Query.
type queryFunc = func(context.Context, *state.Job, *state.TaskGroup, api.ImageQuestion) api.ImageAnswer

// stopAtRateLimit returns a function that sends no more queries with the credentials that a registry has rate limited.
func stopAtRateLimit(send queryFunc) queryFunc {
	var limited sync.Map // a set of namespace, registry and credentials
	return func(ctx context.Context, j *state.Job, g *state.TaskGroup, q api.ImageQuestion) api.ImageAnswer {
		key := fmt.Sprintln(j.Namespace, taskconfig.RegistryOf(q.Image), q.Auth)
		if _, found := limited.Load(key); found {
			const refusal = "not queried, because the registry has rate limited another query of this check"
			return api.ImageAnswer{Image: q.Image, Error: refusal, Cause: cause.RateLimited}
		}

		answer := send(ctx, j, g, q)
		if answer.Cause == cause.RateLimited {
			limited.Store(key, true)
		}
		return answer
	}
}

// resolveAgain returns an answered query for the tag of each use. Equal queries are sent once.
func (r *Resolver) resolveAgain(ctx context.Context, uses []images.Use) (answered []*query, _ error) {
	queries := map[queryKey]*query{}
	for _, u := range uses {
		q, err := r.queryFor(u.Job, u.Group, u.Task, u.Image)
		if img := r.Snapshot.FindImageFor(u.Job.Namespace, state.ImageRef{Name: u.Name}); img != nil {
			q.answer = api.ImageAnswer{Digest: img.Digest, Imported: true}
		} else if err != nil {
			q.answer.Error = err.Error()
		} else {
			q = cmp.Or(queries[q.queryKey], q)
			queries[q.queryKey] = q
		}
		answered = append(answered, q)
	}
	return answered, r.askAll(ctx, queries)
}

// newest returns the digest of an answer, or "". That of a mirror could replace a build by an older one.
func (q *query) newest() string {
	if q.answer.RegistryError != "" || !state.ValidDigest(q.answer.Digest) {
		return ""
	}
	return q.answer.Digest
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
					g.Name, j.Version, wording.InlineCommand("job status", j.Namespace, j.ID)))
			}
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// takingNewest returns the selected tasks that ask for the newest build, and whose digest the cluster has chosen.
func (r *Resolver) takingNewest(j *state.Job, selected api.JobPullRequest) (uses []images.Use, warnings []string) {
	for _, u := range images.Pinned(j) {
		if !takesNewest(selected, u.Group, u.Task) {
			continue
		}

		switch source := u.Source(r.Snapshot); {
		case source == nil:
			warnings = append(warnings, fmt.Sprintf("image %s keeps its digest %s, because the job was submitted "+
				"with it, and without a job file", u.Image, state.ShortDigest(u.Digest)))
		case !images.NamesDigest(source, u.Digest):
			uses = append(uses, u)
		}
	}
	return uses, warnings
}

// SetDigests applies pins to j, a shallow copy of a stored job.
func SetDigests(j *state.Job, pins []api.ImagePin) {
	j.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		g.Tasks = slices.Clone(g.Tasks)
		for k := range g.Tasks {
			g.Tasks[k].Config = maps.Clone(g.Tasks[k].Config)
		}
	}
	api.ApplyPins(j, pins)
}
