package state

import (
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// maxReplacedBy limits Job.ReplacedBy, because any number of jobs may have a task of the same name.
const maxReplacedBy = 32

// rename is a pruned job that is running, and the applied jobs that resemble it.
type rename struct {
	old        JobKey
	successors []int // indexes of the applied jobs
}

// renameKeys returns what a group may keep when its job is renamed: services, routes, volumes and static ports, and as
// weaker evidence the names of its tasks or being a singleton.
func renameKeys(namespace string, g *TaskGroup) (strong, weak []string) {
	keys := func(kind string, names ...string) (all []string) {
		for _, name := range names {
			all = append(all, rowKey(namespace, kind+" "+name))
		}
		return all
	}

	t := traitsOf(g)
	strong = append(keys("service", t.services...), keys("volume", t.volumes...)...)
	for _, p := range g.network().ReservedPorts {
		strong = append(strong, keys("port", portName(p.Value))...)
	}

	weak = keys("task", t.tasks...)
	if g.Singleton {
		weak = append(weak, keys("singleton", "")...)
	}
	return strong, weak
}

// indexNewGroups returns the indexes of the jobs that start a long-running group, by its renameKeys. A stored group
// that does not run counts too, because an earlier apply may have left it waiting for the old job.
func (s *Snapshot) indexNewGroups(jobs []AppliedJob) map[string][]int {
	index := map[string][]int{}
	for i, a := range jobs {
		stored := s.Job(a.Job.Namespace, a.Job.ID)
		running := map[string]bool{}
		for alloc := range s.AllocsByJob(a.Job.Namespace, a.Job.ID) {
			if alloc.IsToRun() && alloc.ClientStatus == ClientRunning {
				running[alloc.TaskGroup] = true
			}
		}

		for _, g := range a.Job.TaskGroups {
			exists := stored != nil && !stored.Stop && stored.Group(g.Name) != nil
			if exists && running[g.Name] || RunsToEnd(a.Job.Type) {
				continue
			}

			keys, weak := renameKeys(a.Job.Namespace, &g)
			if !exists {
				keys = append(keys, weak...)
			}
			for _, key := range keys {
				if len(index[key]) < maxReplacedBy && !slices.Contains(index[key], i) {
					index[key] = append(index[key], i)
				}
			}
		}
	}
	return index
}

// findRenames matches the jobs that are about to be pruned with those that are about to be applied.
func (s *Snapshot) findRenames(jobs []AppliedJob, stops []JobAt) (all []rename) {
	if s.Level() < feature.PrepareFirst || len(stops) == 0 {
		return nil
	}

	index := s.indexNewGroups(jobs)
	for _, at := range stops {
		old := s.Job(at.Namespace, at.ID)
		if old == nil || old.Stop || RunsToEnd(old.Type) {
			continue
		}

		successors := successorsIn(index, s.WithRetainedGroups(old))
		for _, id := range append([]string{old.ID}, old.Replaces...) { // an earlier rename may be unfinished
			j := s.Job(old.Namespace, id)
			waits := j == old || j != nil && slices.Contains(j.ReplacedBy, old.ID)
			if waits && len(successors) > 0 && s.anyToRun(j) {
				all = append(all, rename{JobKey{j.Namespace, id}, successors})
			}
		}
	}
	return all
}

// successorsIn looks up the groups of a pruned job in the result of indexNewGroups.
func successorsIn(index map[string][]int, old *Job) (found []int) {
	lookUp := func(keys []string) (matches bool) {
		for _, key := range keys {
			found = append(found, index[key]...)
			matches = matches || len(index[key]) > 0
		}
		return matches
	}
	for i := range old.TaskGroups {
		if strong, weak := renameKeys(old.Namespace, &old.TaskGroups[i]); !lookUp(strong) {
			lookUp(weak)
		}
	}

	slices.Sort(found)
	found = slices.Compact(found)
	return found[:min(len(found), maxReplacedBy)]
}

// recordRename adds to the ReplacedBy of a pruned job, unless the same command has started it again.
func (t *tx) recordRename(r rename, jobs []AppliedJob) {
	j := *t.next.Job(r.old.Namespace, r.old.ID)
	if !j.Stop {
		return
	}

	ids := slices.DeleteFunc(slices.Clone(j.ReplacedBy), func(id string) bool {
		next := t.next.Job(j.Namespace, id)
		return next == nil || next.Stop
	})
	for _, i := range r.successors {
		ids = append(ids, jobs[i].Job.ID)
	}
	ids = sortedSet(ids)
	j.ReplacedBy = ids[:min(len(ids), maxReplacedBy)]
	t.putJob(&j)
}

func (s *Snapshot) anyToRun(j *Job) bool {
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		if a.IsToRun() {
			return true
		}
	}
	return false
}

// finishRenames clears the ReplacedBy of the jobs whose last allocation this entry has stopped.
func (t *tx) finishRenames() {
	var last JobKey
	for _, a := range t.changes.allocs {
		if a.IsToRun() || last == (JobKey{a.Namespace, a.JobID}) {
			continue
		}

		last = JobKey{a.Namespace, a.JobID}
		if old := t.next.Job(a.Namespace, a.JobID); old != nil && len(old.ReplacedBy) > 0 && !t.next.anyToRun(old) {
			j := *old
			j.ReplacedBy = nil
			t.putJob(&j)
		}
	}
}

// InService reports whether the job is not stopped, or runs until it is replaced. Its routes, middlewares and exports
// are then in effect.
func (j *Job) InService() bool { return !j.Stop || len(j.ReplacedBy) > 0 }
