package state

import (
	"cmp"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/varref"
)

// SecretPrefix starts the names under which a task's configuration refers to secrets, such as "secret.db.password".
// Such names in an environment file are available only to the configuration.
const SecretPrefix = "secret."

// JobVariables is the path prefix of the variables that are named after jobs.
const JobVariables = "nomad/jobs"

// ReadsVariable reports whether a task may read a variable in its namespace. A task may read nomad/jobs, the paths
// below it that are named after its job, group and task, and the paths that its templates refer to. TemplateAccess
// adds the effect of policies.
func (j *Job) ReadsVariable(g *TaskGroup, t *Task, name string) bool {
	return slices.ContainsFunc(j.readableVariables(g, t), func(n variablePattern) bool { return n.matches(name) })
}

// VariablesOfTask yields the newest version of each variable whose path starts with prefix and that a task may list,
// sorted by path.
func (s *Snapshot) VariablesOfTask(j *Job, g *TaskGroup, t *Task, prefix string) iter.Seq[*Variable] {
	return s.TemplateAccess(j, g, t).List(j.Namespace, prefix)
}

// matchingVariables yields the variables with a prefix that match a pattern, sorted by path. It visits no others.
func (s *Snapshot) matchingVariables(namespace string, patterns []variablePattern, prefix string) iter.Seq[*Variable] {
	return func(yield func(*Variable) bool) {
		for _, r := range pathRanges(patterns, prefix) {
			if !r.Prefix {
				if v := s.Variable(namespace, r.Path); v != nil && !yield(v) {
					return
				}
				continue
			}
			for v := range s.Variables(namespace, r.Path) {
				if !yield(v) {
					return
				}
			}
		}
	}
}

// pathRanges returns disjoint, sorted reads that cover the paths that start with prefix and match a pattern.
func pathRanges(patterns []variablePattern, prefix string) (ranges []VariableDependency) {
	var all []VariableDependency
	for _, n := range patterns {
		switch below := n.below(); {
		case n.exact:
		case strings.HasPrefix(prefix, below):
			return []VariableDependency{{Path: prefix, Prefix: true}}
		case strings.HasPrefix(below, prefix):
			all = append(all, VariableDependency{Path: below, Prefix: true})
		}
		if strings.HasPrefix(n.path, prefix) && (n.exact || !n.partial) {
			all = append(all, VariableDependency{Path: n.path})
		}
	}
	slices.SortFunc(all, func(a, b VariableDependency) int { return strings.Compare(a.Path, b.Path) })
	for _, r := range all {
		switch last := len(ranges) - 1; {
		case last >= 0 && ranges[last].Covers(r):
		case last >= 0 && r.Covers(ranges[last]): // the same path, as a prefix
			ranges[last] = r
		default:
			ranges = append(ranges, r)
		}
	}
	return ranges
}

func (j *Job) readableVariables(g *TaskGroup, t *Task) []variablePattern {
	patterns := append(j.templateVariables(g, t), variablePattern{path: JobVariables, exact: true})
	for _, job := range slices.Compact([]string{j.ID, j.IdentityID()}) {
		own := JobVariables
		for _, part := range []string{job, g.Name, t.Name} {
			own += "/" + part
			patterns = append(patterns, variablePattern{path: own, exact: true})
		}
	}
	return patterns
}

// VariablesOn returns the variables that a node could have read, in order: those of its known allocations, or all of
// them for a server.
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
		for _, v := range s.shareCredentials(a) {
			read[v] = true
		}
		g := j.Group(a.TaskGroup)
		for i := range g.Tasks {
			s.eachVariable(j.Namespace, j.readableVariables(g, &g.Tasks[i]), func(v *Variable) { read[v] = true })
			s.TemplateAccess(j, g, &g.Tasks[i]).eachReadable(func(v *Variable) { read[v] = true })
		}
	}
	return slices.DeleteFunc(all, func(v *Variable) bool { return !read[v] })
}

// variablePattern matches variable paths.
type variablePattern struct {
	path  string
	exact bool // if false, paths below it match too
	// partial is set if path ends within a segment that a template completes, as in printf "app-%s".
	partial bool
}

// below returns the prefix of the paths that match in addition to n.path, unless n is exact.
func (n variablePattern) below() string {
	if n.partial {
		return n.path
	}
	return n.path + "/"
}

func (n variablePattern) matches(path string) bool {
	return n.path == path || !n.exact && strings.HasPrefix(path, n.below())
}

// StaticEnv returns the environment variables of a task whose values follow from the job alone.
func (j *Job) StaticEnv(g *TaskGroup, t *Task) map[string]string {
	builtin := map[string]string{
		"JOB_ID": j.ID, "JOB_NAME": j.Name, "JOB_PARENT_ID": j.ParentID, "GROUP_NAME": g.Name, "TASK_NAME": t.Name,
		"NAMESPACE": j.Namespace,
	}
	if len(j.Datacenters) == 1 && !strings.Contains(j.Datacenters[0], "*") {
		builtin["DC"] = j.Datacenters[0]
	}

	env := make(map[string]string, 2*(len(builtin)+len(j.Meta)+len(g.Meta)+len(t.Meta))+len(t.Env))
	for name, value := range builtin {
		env["NOMAD_"+name], env["DROVER_"+name] = value, value
	}
	for _, meta := range []map[string]string{j.Meta, g.Meta, t.Meta} {
		for key, value := range meta {
			env["NOMAD_META_"+key], env["DROVER_META_"+key] = value, value
		}
	}
	isDynamic := func(_, value string) bool { return strings.Contains(value, "${") }
	maps.DeleteFunc(env, isDynamic)

	own := map[string]string{}
	left := maxEnvBytes // references can repeat a large value thousands of times
	for _, name := range sortedKeys(t.Env) {
		own[name] = interpolate(t.Env[name], func(name string) (string, bool) {
			v, ok := env[name]
			left -= len(v)
			return v, ok && left >= 0
		})
	}
	maps.Copy(env, own)
	maps.DeleteFunc(env, isDynamic)
	return env
}

// templateVariables returns patterns for the variables that a task's templates may read. The candidates are all quoted
// strings in the templates, the values of meta and env, which templates can read, and the names of the job and its
// parts, as far as those strings refer to them.
func (j *Job) templateVariables(g *TaskGroup, t *Task) (patterns []variablePattern) {
	if len(t.Templates) == 0 {
		return nil
	}
	var candidates []string
	for _, tpl := range t.Templates {
		quote := func(r rune) bool { return r == '"' || r == '`' }
		candidates = append(candidates, strings.FieldsFunc(tpl.EmbeddedTmpl, quote)...)
	}
	for _, values := range []map[string]string{j.Meta, g.Meta, t.Meta, t.Env} {
		candidates = slices.AppendSeq(candidates, maps.Values(values))
	}
	starts, continued := j.pathStarts(g, t, candidates)
	for _, candidate := range candidates {
		patterns = appendPatterns(patterns, candidate)
	}
	for _, start := range starts {
		patterns = appendPatterns(patterns, start)
		for _, separator := range continued {
			patterns = appendPatterns(patterns, start+string(separator))
		}
	}
	return patterns
}

// nameSeparators are the characters that join the parts of one path segment.
const nameSeparators = "-_."

// pathStarts returns the values that candidates read from the environment, any of which may start a path. It also
// returns the separators with which a candidate such as "%s-prod/db" continues the segment after such a value.
func (j *Job) pathStarts(g *TaskGroup, t *Task, candidates []string) (starts []string, continued string) {
	names := map[string][]string{
		"JOB_ID": {j.ID}, "JOB_NAME": {j.Name}, "JOB_PARENT_ID": {j.ParentID}, "GROUP_NAME": {g.Name},
		"TASK_NAME": {t.Name}, "NAMESPACE": {j.Namespace}, "DC": j.Datacenters, "REGION": {j.Region},
	}
	var readsOwn bool
	for _, candidate := range candidates {
		name, rest, _ := strings.Cut(strings.TrimPrefix(candidate, "${"), "}")
		if after, ok := strings.CutPrefix(name, "%"); ok && after != "" {
			rest = after[1:]
		}
		if rest = cmp.Or(rest, name); rest != "" && strings.Contains(nameSeparators, rest[:1]) &&
			!strings.Contains(continued, rest[:1]) {
			continued += rest[:1]
		}
		_, own := t.Env[name]
		name = strings.TrimPrefix(strings.TrimPrefix(name, "NOMAD_"), "DROVER_")
		readsOwn = readsOwn || own || strings.HasPrefix(name, "META_")
		starts = append(starts, names[name]...)
		delete(names, name)
	}
	if readsOwn && continued != "" {
		for _, values := range []map[string]string{j.Meta, g.Meta, t.Meta, t.Env} {
			starts = slices.AppendSeq(starts, maps.Values(values))
		}
	}
	return starts, continued
}

// appendPatterns appends the patterns for the paths that start with a string, up to its first printf verb or
// interpolation. It appends none if that is not a valid path.
func appendPatterns(patterns []variablePattern, candidate string) []variablePattern {
	candidate, _, _ = strings.Cut(candidate, "@") // strip a namespace or datacenter
	candidate, _, _ = strings.Cut(candidate, "?")
	literal, _, _ := strings.Cut(candidate, "%")
	literal, _, _ = strings.Cut(literal, "${")
	name := strings.Trim(literal, "/")
	if name == "" || CheckVariablePath(name) != nil {
		return patterns
	}
	partial := !strings.HasSuffix(literal, "/") &&
		(literal != candidate || strings.Contains(nameSeparators, name[len(name)-1:]))
	names := []string{name}
	for _, segment := range []string{"/data/", "/metadata/"} { // Vault's KV version 2
		if strings.Contains(name+"/", segment) {
			names = append(names, strings.TrimSuffix(strings.Replace(name+"/", segment, "/", 1), "/"))
		}
	}
	for _, name := range names {
		patterns = append(patterns, variablePattern{path: name, partial: partial})
	}
	if dir := path.Dir(name); dir != "." { // key "app/db/password" is an item of app/db
		patterns = append(patterns, variablePattern{path: dir, exact: true})
	}
	return patterns
}

// VariablesAt returns the highest ModifyIndex of the variables that a group's templates read, or 0 if there are none.
func (s *Snapshot) VariablesAt(j *Job, g *TaskGroup) (at uint64) {
	for i := range g.Tasks {
		s.eachVariable(j.Namespace, j.templateVariables(g, &g.Tasks[i]), func(v *Variable) {
			at = max(at, v.ModifyIndex)
		})
	}
	return at
}

// eachVariable calls visit with the newest version of each variable that the patterns match.
func (s *Snapshot) eachVariable(namespace string, patterns []variablePattern, visit func(*Variable)) {
	for _, n := range patterns {
		if v := s.Variable(namespace, n.path); v != nil {
			visit(v)
		}
		if n.exact {
			continue
		}
		for v := range s.Variables(namespace, n.below()) {
			visit(v)
		}
	}
}

// WaitsForVariable reports whether a task is waiting for a variable that does not exist yet.
func (a *Alloc) WaitsForVariable() bool { return a.lastEventIs(TaskEventMissing) }

// WaitsForVolume reports whether a task is waiting for a volume that its node could not mount yet.
func (a *Alloc) WaitsForVolume() bool { return a.lastEventIs(TaskEventWaitingForVolume) }

// WaitsForIdentity reports whether a task is waiting for a server to sign its workload identity.
func (a *Alloc) WaitsForIdentity() bool { return a.lastEventIs(TaskEventWaitingForIdentity) }

func (a *Alloc) lastEventIs(eventType string) bool {
	for _, t := range a.TaskStates.Map() {
		if n := len(t.Events); n > 0 && t.Events[n-1].Type == eventType {
			return true
		}
	}
	return false
}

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
	var paths []string
	s.eachStaleRead(a, &readChecker{snap: s}, func(r VariableDependency, _ bool) {
		if r.Prefix {
			r.Path += "*"
		}
		paths = append(paths, varref.Display(r.Path))
	})
	slices.Sort(paths)
	return slices.Compact(paths)
}

// VariablesChanged reports whether a variable was written or purged since the allocation's templates last read it.
// Unlike StaleVariables, it leaves out values that were read but could not be rendered.
func (s *Snapshot) VariablesChanged(a *Alloc) bool { return s.VariableChanges()(a) }

// VariableChanges returns a function that is equivalent to VariablesChanged. It lists a prefix once for all allocations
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
			if r.Count == tooManyReads {
				checker.access(j, g, task).eachReadable(newer)
			} else if changed := checker.changed(a, checker.access(j, g, task), r); changed || r.Failed {
				visit(r, changed)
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
