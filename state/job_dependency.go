package state

import (
	"fmt"
	"slices"
	"strings"
)

// Conditions of a Dependency.
const (
	DependsStarted   = "started"   // all allocations have started, but may not be ready yet
	DependsHealthy   = "healthy"   // all allocations are ready
	DependsCompleted = "completed" // all allocations have finished successfully
)

// Dependency is a job or group that must meet a condition before a group starts. From level 3 on.
type Dependency struct {
	Job       string `json:",omitempty"` // job ID in the same namespace; "" means the same job
	Group     string `json:",omitempty"` // "" means all groups
	Condition string // one of the Depends constants
}

// maxDependencies limits the depends_on blocks of a job or group.
const maxDependencies = 20

// Dependencies returns the dependencies of a group, including those of its job.
func (j *Job) Dependencies(g *TaskGroup) []Dependency {
	if len(j.DependsOn) == 0 {
		return g.DependsOn
	}
	return slices.Concat(j.DependsOn, g.DependsOn)
}

func (j *Job) hasDependencies() bool {
	return len(j.DependsOn) > 0 ||
		slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return len(g.DependsOn) > 0 })
}

// On returns the ID of the job that a dependency of j refers to.
func (d Dependency) On(j *Job) string {
	if d.Job == "" {
		return j.ID
	}
	return d.Job
}

// dependencies checks the depends_on blocks of a job or of one of its groups.
func (v validation) dependencies(j *Job, all []Dependency) {
	v.atMost("depends_on", len(all), maxDependencies)
	for _, d := range all {
		if !slices.Contains([]string{DependsStarted, DependsHealthy, DependsCompleted}, d.Condition) {
			v.errorf("depends_on.condition", "must be %q, %q or %q, got %q", DependsStarted, DependsHealthy,
				DependsCompleted, truncate(d.Condition, maxNameBytes))
		}
		v.dependency(j, d)
	}
}

func (v validation) dependency(j *Job, d Dependency) {
	switch {
	case d.Job == "" && d.Group == "":
		v.errorf("depends_on", "must set job, or group for a group of the same job")
	case v.group == "" && d.On(j) == j.ID:
		v.errorf("depends_on", "a job cannot depend on itself; move the block into the group that should wait")
	case d.Job != "" && checkKey(d.Job) != nil:
		v.errorf("depends_on.job", "%q is not a valid job ID", truncate(d.Job, maxNameBytes))
	case d.On(j) == j.ID && d.Group == "":
		v.errorf("depends_on.job", "refers to the job itself; set group")
	case d.On(j) == j.ID && j.Group(d.Group) == nil:
		v.errorf("depends_on.group", "the job has no group %q", truncate(d.Group, maxNameBytes))
	case d.On(j) == j.ID && d.Condition == DependsCompleted && j.Type == JobTypeService:
		v.errorf("depends_on.condition",
			"a group of a service job never completes; use %q, or move the one-off work to a batch job", DependsHealthy)
	}
}

// groupRef identifies a group in the dependency graph of a namespace.
type groupRef struct{ job, group string }

// dependencyCycle returns a dependency cycle that is reachable from the job, such as "web.app → db.main → web.app", or
// "" if there is none. find returns another job of the namespace, or nil if it does not exist.
func (j *Job) dependencyCycle(find func(id string) *Job) string {
	if !j.hasDependencies() { // a job without dependencies cannot close a cycle
		return ""
	}
	jobs := map[string]*Job{j.ID: j}
	seen, path := map[groupRef]bool{}, []groupRef{}
	var visit func(w groupRef) bool
	visit = func(w groupRef) bool {
		if at := slices.Index(path, w); at >= 0 {
			path = append(path[at:], w)
			return true
		}
		if seen[w] {
			return false
		}
		seen[w] = true
		row, g := jobs[w.job], (*TaskGroup)(nil)
		if row != nil {
			g = row.Group(w.group)
		}
		if g == nil {
			return false
		}
		path = append(path, w)
		for _, d := range row.Dependencies(g) {
			on := d.On(row)
			if _, known := jobs[on]; !known {
				jobs[on] = find(on)
			}
			for _, next := range d.groups(jobs[on]) {
				if visit(groupRef{on, next}) {
					return true
				}
			}
		}
		path = path[:len(path)-1]
		return false
	}
	for i := range j.TaskGroups {
		if visit(groupRef{j.ID, j.TaskGroups[i].Name}) {
			var names []string
			for _, w := range path {
				names = append(names, truncate(w.job+"."+w.group, maxNameBytes))
			}
			return strings.Join(names, " → ")
		}
	}
	return ""
}

// groups returns the names of the groups of on that the dependency refers to.
func (d Dependency) groups(on *Job) (names []string) {
	if on == nil {
		return nil
	}
	for i := range on.TaskGroups {
		if name := on.TaskGroups[i].Name; d.Group == "" || d.Group == name {
			names = append(names, name)
		}
	}
	return names
}

// startIndex returns the StartIndex of a job that replaces old. A running job keeps its StartIndex.
func (t *tx) startIndex(old, j *Job) uint64 {
	switch {
	case old != nil && !old.Stop:
		return old.StartIndex
	case j.hasDependencies():
		return t.index
	}
	return 0
}

// checkDependencies rejects a job that would create a dependency cycle.
func (t *tx) checkDependencies(j *Job) error {
	cycle := j.dependencyCycle(func(id string) *Job {
		if coming := t.incoming[JobKey{j.Namespace, id}]; coming != nil {
			return coming
		}
		return t.next.Job(j.Namespace, id)
	})
	if cycle == "" {
		return nil
	}
	return fmt.Errorf("register job %q: depends_on: dependency cycle %s; remove one of these dependencies: %w", j.ID,
		cycle, ErrConflict)
}

// Dispensable returns the subset of jobs that can be removed together because no remaining job depends on them. A
// stopped job counts as a dependent, because it waits for its dependencies again when it is started. A dependency that
// is itself stopped satisfies no condition and is dispensable.
func (s *Snapshot) Dispensable(jobs []JobKey) []JobKey {
	if len(jobs) == 0 {
		return nil
	}
	removable := make(map[JobKey]bool, len(jobs))
	for _, k := range jobs {
		removable[k] = true
	}
	var retainDependencies func(j *Job)
	retainDependencies = func(j *Job) {
		for i := range j.TaskGroups {
			for _, d := range j.Dependencies(&j.TaskGroups[i]) {
				k := JobKey{j.Namespace, d.On(j)}
				if on := s.Job(k.Namespace, k.ID); removable[k] && on != nil && !on.Stop {
					delete(removable, k)
					retainDependencies(on)
				}
			}
		}
	}
	for j := range s.Jobs() {
		if !removable[JobKey{j.Namespace, j.ID}] && !j.Purge {
			retainDependencies(j)
		}
	}
	return slices.DeleteFunc(slices.Clone(jobs), func(k JobKey) bool { return !removable[k] })
}
