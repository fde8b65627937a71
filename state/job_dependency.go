package state

import (
	"fmt"
	"slices"
	"strings"
)

// Conditions of a Dependency.
const (
	DependsStarted   = "started"   // all allocations have started, though they may not serve yet
	DependsHealthy   = "healthy"   // all allocations serve
	DependsCompleted = "completed" // all allocations have ended well
)

// Dependency is work that must be there before a group starts: a job, or one group. From level 3 on.
type Dependency struct {
	Job       string `json:",omitempty"` // its ID, in the same namespace; "" is the job itself
	Group     string `json:",omitempty"` // "" means all
	Condition string // a constant above
}

// maxDependencies bounds the blocks of a job, and of a group.
const maxDependencies = 20

// Dependencies are what a group waits for before it starts: its job's dependencies and its own.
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

// On is the ID of the job that a dependency of j is about.
func (d Dependency) On(j *Job) string {
	if d.Job == "" {
		return j.ID
	}
	return d.Job
}

// dependencies checks the blocks of a job, or of a group of it.
func (v validation) dependencies(j *Job, all []Dependency) {
	v.atMost("depends_on", len(all), maxDependencies)
	for _, d := range all {
		if !slices.Contains([]string{DependsStarted, DependsHealthy, DependsCompleted}, d.Condition) {
			v.refuse("depends_on.condition", "must be %q, %q or %q, is %q", DependsStarted, DependsHealthy,
				DependsCompleted, truncate(d.Condition, maxNameBytes))
		}
		v.dependency(j, d)
	}
}

func (v validation) dependency(j *Job, d Dependency) {
	switch {
	case d.Job == "" && d.Group == "":
		v.refuse("depends_on", "names nothing; set job, or group for a group of the same job")
	case v.group == "" && d.On(j) == j.ID:
		v.refuse("depends_on", "a job cannot wait for itself; write the block into the group that is to wait")
	case d.Job != "" && checkKey(d.Job) != nil:
		v.refuse("depends_on.job", "%q is not the ID of a job", truncate(d.Job, maxNameBytes))
	case d.On(j) == j.ID && d.Group == "":
		v.refuse("depends_on.job", "is the job itself; name the group")
	case d.On(j) == j.ID && j.Group(d.Group) == nil:
		v.refuse("depends_on.group", "the job has no group %q", truncate(d.Group, maxNameBytes))
	case d.On(j) == j.ID && d.Condition == DependsCompleted && j.Type == JobTypeService:
		v.refuse("depends_on.condition", "a group of a service never completes; wait until it is %q, or put what "+
			"runs once into a batch job", DependsHealthy)
	}
}

// waiter is a group that may wait for others.
type waiter struct{ job, group string }

// dependencyCycle finds a way on which a group of a job waits for itself, by names such as
// "web.app → db.main → web.app"; "" when there is none. find knows the other jobs of the namespace, nil for
// one that does not exist.
func (j *Job) dependencyCycle(find func(id string) *Job) string {
	if !j.hasDependencies() { // who closes a circle waits for something
		return ""
	}
	jobs := map[string]*Job{j.ID: j}
	seen, path := map[waiter]bool{}, []waiter{}
	var visit func(w waiter) bool
	visit = func(w waiter) bool {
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
				if visit(waiter{on, next}) {
					return true
				}
			}
		}
		path = path[:len(path)-1]
		return false
	}
	for i := range j.TaskGroups {
		if visit(waiter{j.ID, j.TaskGroups[i].Name}) {
			var names []string
			for _, w := range path {
				names = append(names, truncate(w.job+"."+w.group, maxNameBytes))
			}
			return strings.Join(names, " → ")
		}
	}
	return ""
}

// groups are the names of those that a dependency on a job is about.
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

// startOf is the StartIndex of a job that takes the place of another: a job that runs is not started again.
func (t *tx) startOf(old, j *Job) uint64 {
	switch {
	case old != nil && !old.Stop:
		return old.StartIndex
	case j.hasDependencies():
		return t.index
	}
	return 0
}

// mayDepend refuses a job that closes a circle of jobs that wait for each other.
func (t *tx) mayDepend(j *Job) error {
	cycle := j.dependencyCycle(func(id string) *Job {
		if coming := t.incoming[JobKey{j.Namespace, id}]; coming != nil {
			return coming
		}
		return t.next.Job(j.Namespace, id)
	})
	if cycle == "" {
		return nil
	}
	return fmt.Errorf("register job %q: depends_on: nothing of %s could ever start, because each waits for the next; "+
		"remove one of these dependencies: %w", j.ID, cycle, ErrConflict)
}

// Dispensable returns those of some jobs that can be removed together: no job that remains depends on them. A stopped
// job counts as a dependent, because it waits for its dependencies again when it is started. A dependency that is
// stopped itself satisfies no condition, and is dispensable.
func (s *Snapshot) Dispensable(jobs []JobKey) []JobKey {
	if len(jobs) == 0 {
		return nil
	}
	going := make(map[JobKey]bool, len(jobs))
	for _, k := range jobs {
		going[k] = true
	}
	var keepFor func(j *Job)
	keepFor = func(j *Job) {
		for i := range j.TaskGroups {
			for _, d := range j.Dependencies(&j.TaskGroups[i]) {
				k := JobKey{j.Namespace, d.On(j)}
				if on := s.Job(k.Namespace, k.ID); going[k] && on != nil && !on.Stop {
					delete(going, k)
					keepFor(on)
				}
			}
		}
	}
	for j := range s.Jobs() {
		if !going[JobKey{j.Namespace, j.ID}] && !j.Purge {
			keepFor(j)
		}
	}
	return slices.DeleteFunc(slices.Clone(jobs), func(k JobKey) bool { return !going[k] })
}
