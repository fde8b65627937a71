package state

import (
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/varref"
)

// The values that a long-running pod uses are part of its job's version. Its allocations keep reading those values, and
// a change reaches them through the deployment of a new version.

// PodVariable describes how a group with a pod block uses a variable.
type PodVariable struct {
	Path string
	Keys []string // sorted; "*" stands for all
	// Index is the Raft index at which one of the keys had last changed when the version was created. It is 0 if none
	// had existed, and in a job that runs to its end.
	Index uint64 `json:",omitempty"`
	// Adopted is set if the group already had these values before it got its pod block.
	Adopted bool `json:",omitempty"`
	// Revision identifies the values, but is not derived from them. Unlike Index, it repeats when a change is undone.
	Revision string `json:",omitempty"`
}

// matches reports whether a version of the variable, which may be nil, has the values of long-running pods.
func (used *PodVariable) matches(v *Variable) bool {
	return v.lastChange(used.Keys) == used.Index || v.revision(used.Keys) == used.Revision
}

// podVariableKeys returns the keys that the secret blocks of a pod use, by path. Pull secrets do not count.
func (g *TaskGroup) podVariableKeys() map[string][]string {
	if g.Pod == nil {
		return nil
	}

	keys := map[string][]string{}
	for _, t := range g.Tasks {
		var blocks []string
		for _, tpl := range t.Templates {
			if strings.HasPrefix(tpl.EmbeddedTmpl, "{{ droverSecret") {
				blocks = append(blocks, tpl.EmbeddedTmpl)
			}
		}
		if len(blocks) == 0 {
			continue
		}

		t.Config, t.Templates = maps.Clone(t.Config), nil
		delete(t.Config, "auth")
		for _, item := range varref.UsedItems(blocks, string(marshal(t))) {
			keys[item.Path] = append(keys[item.Path], item.Name)
		}
	}

	for path := range keys {
		if g.hasOwnTemplateFor(path) {
			keys[path] = []string{varref.AllKeys}
		}
	}
	return keys
}

// hasOwnTemplateFor reports whether a template reads a variable, other than those of secret blocks with options.
func (g *TaskGroup) hasOwnTemplateFor(path string) bool {
	read := `nomadVar "` + path + `"`
	return slices.ContainsFunc(g.Tasks, func(t Task) bool {
		return slices.ContainsFunc(t.Templates, func(tpl Template) bool {
			_, rest, reads := strings.Cut(tpl.EmbeddedTmpl, read)
			return reads && !(strings.HasPrefix(tpl.DestPath, "secrets/") && strings.HasPrefix(rest, " | toJSON"))
		})
	})
}

// podVariables returns Job.PodVariables for the version of a job that follows old, which may be nil.
func (t *tx) podVariables(old, j *Job) map[string][]PodVariable {
	all := map[string][]PodVariable{}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		keys := g.podVariableKeys()
		for _, path := range sortedKeys(keys) {
			v := PodVariable{Path: path, Keys: sortedSet(keys[path])}
			if !RunsToEnd(j.Type) {
				stored := t.next.Variable(j.Namespace, path)
				v.Index, v.Revision = stored.lastChange(v.Keys), stored.revision(v.Keys)
				v.Adopted = old != nil && t.adopts(old, g.Name, v)
			}
			all[g.Name] = append(all[g.Name], v)
		}
	}

	if len(all) == 0 {
		return nil
	}
	return all
}

// adopts determines PodVariable.Adopted for the version that follows old.
func (t *tx) adopts(old *Job, group string, v PodVariable) bool {
	if g := old.Group(group); g != nil && g.Pod == nil {
		for a := range t.next.AllocsByJob(old.Namespace, old.ID) {
			if a.TaskGroup != group || !a.IsToRun() {
				continue
			}

			// A pod from before the block was removed must still match its version after a revert.
			had := t.next.JobVersion(a.Namespace, a.JobID, a.JobVersion).PodVariable(group, v.Path)
			if had != nil && !had.Adopted || a.hasReadBefore(v.Path, v.Index) {
				return false
			}
		}
		return v.Index < t.index
	}

	for _, version := range t.next.JobVersions(old.Namespace, old.ID) {
		if had := version.PodVariable(group, v.Path); had != nil && had.Revision == v.Revision {
			return had.Adopted
		}
	}
	return false
}

// PodVariable returns how the pods of a group use a variable, or nil. j may be nil.
func (j *Job) PodVariable(group, path string) *PodVariable {
	if j == nil {
		return nil
	}

	all := j.PodVariables[group]
	if i := slices.IndexFunc(all, func(v PodVariable) bool { return v.Path == path }); i >= 0 {
		return &all[i]
	}
	return nil
}

// podValues identifies the values whose change replaces the allocations of a group.
func (j *Job) podValues(group string) (values []PodVariable) {
	for _, v := range j.PodVariables[group] {
		if !v.Adopted && !RunsToEnd(j.Type) {
			values = append(values, PodVariable{Path: v.Path, Keys: v.Keys, Revision: v.Revision})
		}
	}
	return values
}

// OutdatedPodVariables returns the sorted paths of the variables in which a key that the long-running pods of a job
// version use has changed since. at is the cluster time of the latest such write.
func (s *Snapshot) OutdatedPodVariables(j *Job) (paths []string, at int64) {
	if RunsToEnd(j.Type) {
		return nil, 0
	}

	for _, group := range sortedKeys(j.PodVariables) {
		for _, used := range j.PodVariables[group] {
			newest := s.Variable(j.Namespace, used.Path)
			if used.matches(newest) {
				continue
			}

			paths = append(paths, used.Path)
			if v := s.VariableAt(j.Namespace, used.Path, newest.lastChange(used.Keys)); v != nil {
				at = max(at, v.ModifyTime)
			}
		}
	}
	return sortedSet(paths), at
}

// stalePodVariables returns the paths of the variables of which a pod has an old value in a key that it uses.
func (s *Snapshot) stalePodVariables(a *Alloc) (paths []string) {
	j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j == nil || !a.IsToRun() {
		return nil
	}

	for _, used := range j.PodVariables[a.TaskGroup] {
		newest := s.Variable(j.Namespace, used.Path)
		stale := !used.matches(newest)
		if RunsToEnd(j.Type) {
			stale = a.hasReadBefore(used.Path, newest.lastChange(used.Keys))
		}
		if stale {
			paths = append(paths, used.Path)
		}
	}
	return paths
}

// hasReadBefore reports whether a running task has a version of a variable from before a Raft index.
func (a *Alloc) hasReadBefore(path string, index uint64) bool {
	older := func(r VariableDependency) bool { return r.Path == path && r.Index < index }
	return a.TaskStates.any(func(t *TaskState) bool { return slices.ContainsFunc(t.Variables, older) })
}

// keepsVariable reports whether changes of a variable are not delivered to an allocation of the given version. That
// includes one whose group has got its pod block in a version that will replace it.
func (s *Snapshot) keepsVariable(a *Alloc, version *Job, path string) bool {
	if RunsToEnd(version.Type) && a.WaitsForVariable() {
		return false
	}
	return version.PodVariable(a.TaskGroup, path) != nil ||
		s.Job(a.Namespace, a.JobID).PodVariable(a.TaskGroup, path) != nil
}

// VariableFor returns the version of a variable that an allocation gets when it asks for the one at a Raft index. A
// long-running pod gets the values of its job version instead, or the current ones if those are no longer stored.
func (s *Snapshot) VariableFor(a *Alloc, namespace, path string, index uint64) (found *Variable) {
	index = max(index, a.ReadsAt())
	if namespace != a.Namespace || RunsToEnd(a.JobType) {
		return s.VariableAt(namespace, path, index)
	}

	used := s.JobVersion(a.Namespace, a.JobID, a.JobVersion).PodVariable(a.TaskGroup, path)
	if used == nil {
		return s.VariableAt(namespace, path, s.beforeSuccessors(a, path, index))
	}

	for v := range s.VariableVersions(namespace, path) {
		if (found == nil || found.ModifyIndex > index) && used.matches(v) {
			found = v
		}
	}
	if found == nil && used.Revision != "" {
		return s.Variable(namespace, path)
	}
	return found
}

// beforeSuccessors lowers a Raft index to exclude the values that are meant for the pods that replace an allocation.
func (s *Snapshot) beforeSuccessors(a *Alloc, path string, index uint64) uint64 {
	if s.Job(a.Namespace, a.JobID).PodVariable(a.TaskGroup, path) == nil {
		return index
	}

	for _, version := range s.JobVersions(a.Namespace, a.JobID) {
		if next := version.PodVariable(a.TaskGroup, path); next != nil && !next.Adopted && next.Index > a.ReadsAt() {
			index = min(index, next.Index-1)
		}
	}
	return index
}
