package state

import (
	"slices"
	"strings"
)

// VariableDependency records that a template read a variable, or listed those with a prefix, and what it found. Any
// write raises Index and any purge lowers Count, so comparing both with the store detects every change.
type VariableDependency struct {
	Path   string
	Prefix bool   `json:",omitempty"` // all variables whose paths start with Path were read
	Index  uint64 `json:",omitempty"` // the highest ModifyIndex found
	Count  int    `json:",omitempty"` // the number of variables found
	// Failed is set when the template could not be rendered with this result, so that its file is out of date.
	Failed bool `json:",omitempty"`
	// Refused is set when there is no result because the server refused the read. The node retries it.
	Refused bool `json:",omitempty"`
}

const (
	// maxVariableReadBytes bounds the size of one task's reads in a report.
	maxVariableReadBytes = 16 << 10
	// tooManyReads is the Count of the single read that replaces a longer list.
	tooManyReads = -1
)

// BoundDependencies returns a copy of reads that fits in a report. A list that is too long is replaced by
// UnlistedDependencies.
func BoundDependencies(reads []VariableDependency) []VariableDependency {
	const overhead = 48
	size := 0
	for _, r := range reads {
		size += len(r.Path) + overhead
	}
	if size > maxVariableReadBytes {
		return UnlistedDependencies()
	}
	return slices.Clone(reads)
}

// UnlistedDependencies stands for more reads than a report can hold. The leader then follows every variable that the
// task is allowed to read.
func UnlistedDependencies() []VariableDependency {
	return []VariableDependency{{Prefix: true, Count: tooManyReads}}
}

// StaleVariables returns the sorted paths of the variables whose current value an allocation has not applied. A prefix
// that a template lists ends in "*".
func (s *Snapshot) StaleVariables(a *Alloc) []string {
	var paths []string
	s.eachStaleRead(a, func(r VariableDependency, _ bool) {
		if r.Prefix {
			r.Path += "*"
		}
		paths = append(paths, r.Path)
	})
	slices.Sort(paths)
	return slices.Compact(paths)
}

// VariablesChanged reports whether a variable was written or purged since the allocation's templates last read it.
// Unlike StaleVariables, it leaves out values that were read but could not be rendered.
func (s *Snapshot) VariablesChanged(a *Alloc) (yes bool) {
	s.eachStaleRead(a, func(_ VariableDependency, changed bool) { yes = yes || changed })
	return yes
}

// eachStaleRead calls visit for each read of an allocation that has failed or whose result has changed.
func (s *Snapshot) eachStaleRead(a *Alloc, visit func(r VariableDependency, changed bool)) {
	exact := s.reportsReads(a)
	if !a.IsToRun() || exact && !a.TaskStates.any(func(t *TaskState) bool { return len(t.Variables) > 0 }) {
		return
	}
	j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j == nil || j.Group(a.TaskGroup) == nil {
		return
	}
	g := j.Group(a.TaskGroup)
	newer := func(v *Variable) {
		if v.ModifyIndex > a.ReadsAt() {
			visit(VariableDependency{Path: v.Path}, true)
		}
	}
	for i := range g.Tasks {
		task := &g.Tasks[i]
		if len(task.Templates) == 0 {
			continue
		}
		if !exact { // an older agent: assume that it reads what its templates name
			s.eachVariable(j.Namespace, j.variables(g, task), newer)
			continue
		}
		t := a.TaskStates.timeless(task.Name)
		if t == nil {
			continue
		}
		for _, r := range t.Variables {
			if r.Count == tooManyReads {
				s.eachVariable(j.Namespace, j.readable(g, task), newer)
			} else if changed := s.readChanged(j, g, task, r); changed || r.Failed {
				visit(r, changed)
			}
		}
	}
}

// readChanged reports whether repeating a read would give another result.
func (s *Snapshot) readChanged(j *Job, g *TaskGroup, t *Task, r VariableDependency) bool {
	if r.Refused {
		return false
	}
	index, count := uint64(0), 0
	if !r.Prefix {
		if v := s.Variable(j.Namespace, r.Path); v != nil {
			index, count = v.ModifyIndex, 1
		}
		return index != r.Index || count != r.Count
	}
	allowed := j.readable(g, t)
	for v := range s.Variables(j.Namespace, r.Path) {
		if slices.ContainsFunc(allowed, func(n variableName) bool { return n.means(v.Path) }) {
			index, count = max(index, v.ModifyIndex), count+1
		}
	}
	return index != r.Index || count != r.Count
}

// Covers reports whether every change that affects another read also affects r.
func (r VariableDependency) Covers(other VariableDependency) bool {
	return r.Prefix && strings.HasPrefix(other.Path, r.Path) || !other.Prefix && r.Path == other.Path
}
