package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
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
	// Ordered applies a dependency to updates too, and within a job in reverse when it stops. From level 6 on.
	Ordered bool `json:",omitempty"`
}

// maxDependencies limits the depends_on blocks of a job or group. It lets a group wait for all others.
const maxDependencies = maxGroups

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

func hasOrder(all []Dependency) bool {
	return slices.ContainsFunc(all, func(d Dependency) bool { return d.Ordered })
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
	case d.IsHook(j):
		v.hookDependency(j, d)
	case d.On(j) == j.ID && d.Condition == DependsCompleted && j.Type == JobTypeService &&
		!j.Group(d.Group).MayComplete():
		v.errorf("depends_on.condition",
			"a group of a service job never completes without restart.on_failure; set that, or use %q", DependsHealthy)
	}
}

// groupRef identifies a group in the dependency graph, or all groups of a job if group is "".
type groupRef struct{ namespace, job, group string }

// cycleSearch is a depth-first search of the dependency graph.
type cycleSearch struct {
	find    func(id string) *Job
	acyclic map[groupRef]bool // groups from which no cycle is reachable; false for those on path
	path    []groupRef
}

// dependencyCycle returns a dependency cycle that is reachable from the job, such as "web.app → db.main → web.app", or
// "" if there is none. find returns another job of the namespace, or nil if it does not exist. Searches of the same
// graph may share acyclic until one finds a cycle, so that they visit each group once. It may be nil.
func (j *Job) dependencyCycle(find func(id string) *Job, acyclic map[groupRef]bool) string {
	if !j.hasDependencies() { // a job without dependencies cannot close a cycle
		return ""
	}
	if acyclic == nil {
		acyclic = map[groupRef]bool{}
	}

	s := cycleSearch{acyclic: acyclic, find: func(id string) *Job {
		if id == j.ID {
			return j
		}
		return find(id)
	}}
	if !s.follow(groupRef{j.Namespace, j.ID, ""}) {
		return ""
	}

	var names []string
	for _, w := range s.path {
		names = append(names, truncate(w.job+"."+w.group, maxNameBytes))
	}
	return strings.Join(names, " → ")
}

// follow reports whether a cycle is reachable from the groups that a dependency refers to. If so, s.path is that cycle.
func (s *cycleSearch) follow(to groupRef) bool {
	if s.acyclic[to] {
		return false
	}
	j := s.find(to.job)
	for i := 0; j != nil && i < len(j.TaskGroups); i++ {
		g := &j.TaskGroups[i]
		if referenced := to.group == "" || to.group == g.Name; referenced && s.visit(j, g) {
			return true
		}
	}
	s.acyclic[to] = true
	return false
}

// visit is like follow for one group.
func (s *cycleSearch) visit(j *Job, g *TaskGroup) bool {
	w := groupRef{j.Namespace, j.ID, g.Name}
	switch done, started := s.acyclic[w]; {
	case done:
		return false
	case started:
		s.path = append(s.path[slices.Index(s.path, w):], w)
		return true
	}

	s.acyclic[w], s.path = false, append(s.path, w)
	for _, d := range j.Dependencies(g) {
		if s.follow(groupRef{j.Namespace, d.On(j), d.Group}) {
			return true
		}
	}
	s.acyclic[w], s.path = true, s.path[:len(s.path)-1]
	return false
}

// startIndex returns the StartIndex of a job that replaces old. A running job keeps its StartIndex.
func (t *tx) startIndex(old, j *Job) uint64 {
	switch {
	case old != nil && !old.Stop:
		return old.StartIndex
	case j.hasDependencies():
		return t.index
	case old == nil || t.next.meta.Level < feature.ImageSharing:
		return 0
	}

	for a := range t.next.AllocsByJob(old.Namespace, old.ID) {
		if a.IsToRun() { // the stop has not taken effect
			return old.StartIndex
		}
	}
	return t.index
}

// checkDependencies rejects a job that would create a dependency cycle.
func (t *tx) checkDependencies(j *Job) error {
	cycle := j.dependencyCycle(func(id string) *Job {
		if coming := t.incoming[JobKey{j.Namespace, id}]; coming != nil {
			return coming
		}
		return t.next.Job(j.Namespace, id)
	}, t.acyclic)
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

// OrderedDependencies returns the direct and indirect ordered dependencies of a group, which need not exist.
func (j *Job) OrderedDependencies(group string) (out []Dependency) {
	add := func(g *TaskGroup) {
		if g == nil {
			return
		}
		for _, d := range g.DependsOn {
			if d.Ordered && !slices.Contains(out, d) {
				out = append(out, d)
			}
		}
	}

	add(j.Group(group))
	for i := 0; i < len(out); i++ {
		add(j.Group(out[i].Group))
	}
	return out
}

// heldVersion returns a version that a group has an allocation of, or nil. The group is healed with it while its update
// cannot start. Below level 8, that must wait for a command, a snapshot, a restore, a dependency or a preparation.
func (s *Snapshot) heldVersion(j *Job, g *TaskGroup, version uint64) *Job {
	awaitsData := s.RestoreHolding(j) != nil || (j.Rollout != nil && j.Rollout.Unrestored)
	held := s.Level() >= feature.OlderVersionMoves || awaitsData || j.Rollout.AwaitsBefore() ||
		j.Rollout.AwaitsSnapshots()
	if !held && !hasOrder(j.Dependencies(g)) && len(s.Preparations(j)) == 0 {
		return nil
	}

	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup == g.Name && a.JobVersion == version && a.CreateIndex >= j.CreateIndex {
			return s.JobVersion(j.Namespace, j.ID, version)
		}
	}
	return nil
}
