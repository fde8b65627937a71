package state

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state/varref"
)

// VariableDependency records that a template read a variable, or listed those with a prefix, and what it found. Any
// write raises Index and any purge lowers Count, so comparing both with the store detects every change.
type VariableDependency struct {
	Path   string // "@namespace//path" for a variable in another namespace
	Prefix bool   `json:",omitempty"` // all variables whose paths start with Path were read
	Index  uint64 `json:",omitempty"` // the highest ModifyIndex found
	Count  int    `json:",omitempty"` // the number of variables found
	// Failed is set when the template could not be rendered with this result, so that its file is out of date.
	Failed bool `json:",omitempty"`
	// Refused is set when there is no result because the server refused the read. The node retries it.
	Refused bool `json:",omitempty"`
}

const (
	// maxVariableReadBytes limits the size of one task's reads in a report.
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

// UnlistedDependencies returns the placeholder for more reads than a report can hold. The leader then tracks every
// variable that the task is allowed to read.
func UnlistedDependencies() []VariableDependency {
	return []VariableDependency{{Prefix: true, Count: tooManyReads}}
}

// StaleVariables returns the sorted paths of the variables whose current value an allocation has not applied. A prefix
// that a template lists ends in "*". A path in another namespace is followed by "@namespace".
func (s *Snapshot) StaleVariables(a *Alloc) []string {
	paths := s.stalePodVariables(a)
	s.eachStaleRead(a, &readChecker{snap: s}, func(r VariableDependency, _ bool) {
		if r.Prefix {
			r.Path += "*"
		}
		paths = append(paths, varref.Display(r.Path))
	})
	slices.Sort(paths)
	return slices.Compact(paths)
}

// VariableChanges returns a function that reports whether a variable was written or purged since an allocation's
// templates last read it. Unlike StaleVariables, it leaves out values that were read but could not be rendered.
// It lists a prefix once for all allocations
// of a job version, and is not safe for concurrent use.
func (s *Snapshot) VariableChanges() func(*Alloc) bool {
	checker := &readChecker{snap: s}
	return func(a *Alloc) (found bool) {
		s.eachStaleRead(a, checker, func(_ VariableDependency, changed bool) { found = found || changed })
		return found
	}
}

// eachStaleRead calls visit for each read of an allocation that has failed or whose result has changed.
func (s *Snapshot) eachStaleRead(a *Alloc, checker *readChecker, visit func(r VariableDependency, changed bool)) {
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
			visit(VariableDependency{Path: varref.Join(v.Namespace, v.Path, j.Namespace)}, true)
		}
	}
	for i := range g.Tasks {
		task := &g.Tasks[i]
		if len(task.Templates) == 0 {
			continue
		}
		if !exact { // an older agent: assume that it reads every path in its templates
			s.eachVariable(j.Namespace, j.templateVariables(g, task), newer)
			continue
		}
		t := a.TaskStates.withoutTimes(task.Name)
		if t == nil {
			continue
		}
		for _, r := range t.Variables {
			kept := s.keepsVariable(a, j, r.Path)
			if kept && j.PodVariable(g.Name, r.Path) != nil {
				continue // see stalePodVariables
			}

			if r.Count == tooManyReads {
				checker.access(j, g, task).eachReadable(newer)
			} else if changed := checker.changed(a, checker.access(j, g, task), r); changed || r.Failed {
				visit(r, changed && !kept)
			}
		}
	}
}

// Covers reports whether every change that affects another read also affects r.
func (r VariableDependency) Covers(other VariableDependency) bool {
	namespace, _ := varref.Split(r.Path, "")
	if otherNamespace, _ := varref.Split(other.Path, ""); otherNamespace != namespace {
		return false
	}
	return r.Prefix && strings.HasPrefix(other.Path, r.Path) || !other.Prefix && r.Path == other.Path
}

// RenewVariables permits running allocations to read the current values of their variables and, from level 4 on, to
// carry out their pending restarts.
type RenewVariables struct {
	Term   uint64
	Allocs []string
	Time   int64
}

func (c RenewVariables) info() commandInfo {
	return commandInfo{kind: "RenewVariables", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c RenewVariables) apply(t *tx) (any, error) {
	var renewed []*Alloc
	for _, id := range c.Allocs {
		if old := t.next.Alloc(id); old != nil && old.IsToRun() {
			renewed = append(renewed, t.withHealthReset(old))
		}
	}
	t.changeInPlace(renewed, func(g *AllocGroup) { g.VariablesIndex = t.index })
	return Done{Index: t.index}, nil
}
