package state

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// SecretPrefix begins the names by which a task's configuration has the items of its secrets: "secret.db.password". An
// environment file that has them gives them to nothing else.
const SecretPrefix = "secret."

// JobVariables is the path below which variables are called after jobs.
const JobVariables = "nomad/jobs"

// ReadsVariable reports whether a task may read a variable of its namespace: nomad/jobs, those that are called after
// its job, its group and itself below that, and what its templates name.
func (j *Job) ReadsVariable(g *TaskGroup, t *Task, name string) bool {
	return slices.ContainsFunc(j.readable(g, t), func(n variableName) bool { return n.means(name) })
}

func (j *Job) readable(g *TaskGroup, t *Task) []variableName {
	names, own := j.variables(g, t), JobVariables
	for _, part := range []string{"", j.ID, g.Name, t.Name} {
		own = strings.TrimSuffix(own+"/"+part, "/")
		names = append(names, variableName{path: own, exact: true})
	}
	return names
}

// VariablesOn are the variables that a node could read, in order: those of the allocations that it is known to have
// had, and all for a server.
func (s *Snapshot) VariablesOn(nodeID string) []*Variable {
	all := slices.Collect(s.Variables("*", ""))
	if m := s.TrustedNode(nodeID); m != nil && m.Server {
		return all
	}
	read := map[*Variable]bool{}
	for a := range s.AllocsByNode(nodeID) {
		j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
		if j == nil || j.Group(a.TaskGroup) == nil {
			continue
		}
		g := j.Group(a.TaskGroup)
		for i := range g.Tasks {
			s.eachVariable(j.Namespace, j.readable(g, &g.Tasks[i]), func(v *Variable) { read[v] = true })
		}
	}
	return slices.DeleteFunc(all, func(v *Variable) bool { return !read[v] })
}

// variableName is how a task names variables.
type variableName struct {
	path  string
	exact bool // else what is below it is meant, too
}

func (n variableName) means(path string) bool {
	return n.path == path || !n.exact && strings.HasPrefix(path, n.path+"/")
}

// variables are the names by which a task's templates may read variables: all that stands in quotes there, and the
// values of meta and env, which templates read. What is no name of a variable means none.
func (j *Job) variables(g *TaskGroup, t *Task) (names []variableName) {
	if len(t.Templates) == 0 {
		return nil
	}
	var words []string
	for _, tpl := range t.Templates {
		quote := func(r rune) bool { return r == '"' || r == '`' }
		words = append(words, strings.FieldsFunc(tpl.EmbeddedTmpl, quote)...)
	}
	for _, values := range []map[string]string{j.Meta, g.Meta, t.Meta, t.Env} {
		words = slices.AppendSeq(words, maps.Values(values))
	}
	for _, word := range words {
		word, _, _ = strings.Cut(word, "@") // a namespace
		word, _, _ = strings.Cut(word, "%") // of printf
		if word = strings.Trim(word, "/"); CheckVariablePath(word) != nil {
			continue
		}
		names = append(names, variableName{path: word})
		if dir := path.Dir(word); dir != "." { // key "app/db/password" is an item of app/db
			names = append(names, variableName{path: dir, exact: true})
		}
		if short := strings.Replace(word, "/data/", "/", 1); short != word { // of Vault's second version
			names = append(names, variableName{path: short})
		}
	}
	return names
}

// VariablesAt is the Raft index at which a variable was last written that a group's templates read; 0 for none.
func (s *Snapshot) VariablesAt(j *Job, g *TaskGroup) (at uint64) {
	for i := range g.Tasks {
		s.eachVariable(j.Namespace, j.variables(g, &g.Tasks[i]), func(v *Variable) { at = max(at, v.ModifyIndex) })
	}
	return at
}

// eachVariable calls see with the newest version of what the names mean.
func (s *Snapshot) eachVariable(namespace string, names []variableName, see func(*Variable)) {
	for _, n := range names {
		if v := s.Variable(namespace, n.path); v != nil {
			see(v)
		}
		if n.exact {
			continue
		}
		for v := range s.Variables(namespace, n.path+"/") {
			see(v)
		}
	}
}

// TaskEventMissing is the type of the event of a task that waits for a variable.
const TaskEventMissing = "Missing Variable"

// WaitsForVariable reports whether a task cannot start before somebody writes a variable.
func (a *Alloc) WaitsForVariable() bool {
	for _, t := range a.TaskStates.Map() {
		if n := len(t.Events); n > 0 && t.Events[n-1].Type == TaskEventMissing {
			return true
		}
	}
	return false
}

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
