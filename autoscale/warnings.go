package autoscale

import (
	"fmt"
	"regexp"
	"slices"
	"sync"

	"github.com/drover-io/drover/state"
)

// maxWarnings limits the warnings about calls inside the cluster.
const maxWarnings = 5

// Warner warns about jobs that are being registered. It remembers which jobs scale to zero, so that most registrations
// need not read the other jobs. The zero value is ready to use, and it is safe for concurrent use.
type Warner struct {
	mu         sync.Mutex
	generation uint64
	index      uint64 // of the newest snapshot that sleepers covers
	sleepers   map[state.JobKey]struct{}
}

// Warnings returns warnings about a job: its groups that cannot sleep, and calls inside the cluster from or to the job
// that would not wake a sleeping service. It considers only the job's namespace. snap must not be from a dry run.
func (w *Warner) Warnings(snap *state.Snapshot, job *state.Job) (out []string) {
	for i := range job.TaskGroups {
		if g := &job.TaskGroups[i]; g.Scaling.ScalesToZero() && job.SleepObstacle(g) != "" {
			out = append(out, fmt.Sprintf("group %q never scales to zero: %s", g.Name, job.SleepObstacle(g)))
		}
	}
	out = append(out, untestedWarnings(snap, job)...)
	isNeighbor := func(j *state.Job) bool {
		return j != nil && j.Namespace == job.Namespace && j.ID != job.ID && !j.Stop && j.ParentID == ""
	}
	limit := len(out) + maxWarnings
	if scalesToZero(job) {
		callers := []*state.Job{job}
		for j := range snap.JobsByPrefix(job.Namespace, "") {
			if isNeighbor(j) {
				callers = append(callers, j)
			}
		}
		out = append(out, providerWarnings(job, callers)...)
	}
	for _, id := range w.sleepersIn(snap, job.Namespace) {
		if provider := snap.Job(job.Namespace, id); isNeighbor(provider) && len(out) < limit {
			out = append(out, providerWarnings(provider, []*state.Job{job})...)
		}
	}
	return out[:min(len(out), limit)]
}

// sleepersIn returns the sorted IDs of a namespace's jobs that scale to zero, as of snap or a later state.
func (w *Warner) sleepersIn(snap *state.Snapshot, namespace string) (ids []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	update := func(k state.JobKey, j *state.Job) {
		if j != nil && scalesToZero(j) {
			w.sleepers[k] = struct{}{}
		} else {
			delete(w.sleepers, k)
		}
	}
	if w.sleepers == nil || w.generation != snap.Generation() || w.index < snap.DirtyFloor() {
		w.sleepers, w.generation, w.index = map[state.JobKey]struct{}{}, snap.Generation(), snap.Index()
		for j := range snap.Jobs() {
			update(state.JobKey{Namespace: j.Namespace, ID: j.ID}, j)
		}
	} else if w.index < snap.Index() {
		for k := range snap.JobsDirtySince(w.index) {
			update(k, snap.Job(k.Namespace, k.ID))
		}
		w.index = snap.Index()
	}
	for k := range w.sleepers {
		if k.Namespace == namespace {
			ids = append(ids, k.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

func scalesToZero(j *state.Job) bool {
	for i := range j.TaskGroups {
		if j.TaskGroups[i].Scaling.ScalesToZero() {
			return true
		}
	}
	return false
}

// providerWarnings returns the warnings about the callers of each group of a job that can sleep.
func providerWarnings(provider *state.Job, callers []*state.Job) (out []string) {
	for i := range provider.TaskGroups {
		g := &provider.TaskGroups[i]
		if g.Scaling.ScalesToZero() && provider.SleepObstacle(g) == "" && len(out) < maxWarnings {
			out = append(out, callWarnings(Group{provider, g}, callers)...)
		}
	}
	return out
}

// untestedWarnings returns a warning for each group that starts asleep and has never been woken.
func untestedWarnings(snap *state.Snapshot, job *state.Job) (out []string) {
	stored := snap.Job(job.Namespace, job.ID)
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		if g.Count > 0 || !g.Scaling.ScalesToZero() || g.Scaling.Max == 0 {
			continue
		}
		if stored != nil && stored.Group(g.Name) != nil &&
			(stored.Group(g.Name).Count > 0 || len(stored.Scaled[g.Name].Events) > 0) {
			continue
		}
		out = append(out, fmt.Sprintf("group %q has never run, because its count is 0; remove count to test it before "+
			"the first request arrives", g.Name))
	}
	return out
}

// callWarnings returns a warning for each of the jobs that appears to call a service of g directly.
func callWarnings(g Group, callers []*state.Job) (out []string) {
	for _, def := range g.AllServices() {
		service := state.ServiceKey{Namespace: g.Job.Namespace, Name: def.Name}
		reference, err := referenceTo(service)
		if err != nil {
			continue // the name is not valid text, so nothing can refer to it
		}
		for _, j := range callers {
			if slices.ContainsFunc(j.TaskGroups, func(caller state.TaskGroup) bool {
				return (j != g.Job || caller.Name != g.Name) && calls(Group{j, &caller}, g, service, reference)
			}) {
				out = append(out, fmt.Sprintf("job %q uses service %q, which scales to zero; calls inside the cluster "+
					"neither wake it nor keep it awake, so call it through the ingress or set min = 1", j.ID, def.Name))
			}
		}
	}
	return out
}

// referenceTo returns a pattern for the ways in which text refers to a service: a template query, a URL, a host with a
// port, or a qualified DNS name.
func referenceTo(k state.ServiceKey) (*regexp.Regexp, error) {
	name := regexp.QuoteMeta(k.Name)
	return regexp.Compile(`[sS]ervice\s+(\d+\s+\S+\s+)?"([\w-]+\.)?` + name + `[|@"]` +
		`|(://|@)` + name + `([:/"'\s]|$)` +
		`|(^|[\s=,"'])` + name + `:\d{2,5}\b` +
		`|(^|[^\w.-])` + name + `\.(service\.|` + regexp.QuoteMeta(k.Namespace) + `\b)`)
}

// calls reports whether a group appears to need a service of the group on.
func calls(caller, on Group, service state.ServiceKey, reference *regexp.Regexp) bool {
	j := caller.Job
	depends := func(d state.Dependency) bool { return d.On(j) == on.Job.ID && (d.Group == "" || d.Group == on.Name) }
	upstream := func(u state.Upstream) bool { return u.Service(j.Namespace) == service }
	if slices.ContainsFunc(j.Dependencies(caller.TaskGroup), depends) ||
		slices.ContainsFunc(caller.Upstreams(), upstream) {
		return true
	}
	for i := range caller.Tasks {
		t := &caller.Tasks[i]
		texts := []string{fmt.Sprintf("%q", t.Config["args"])}
		for _, value := range t.Env {
			texts = append(texts, value)
		}
		for _, template := range t.Templates {
			texts = append(texts, template.EmbeddedTmpl)
		}
		if slices.ContainsFunc(texts, reference.MatchString) {
			return true
		}
	}
	return false
}
