package state

import (
	"cmp"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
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
	allocs := slices.Collect(s.AllocsByNode(nodeID))
	for p := range s.PreparationsOn(nodeID) {
		if a := s.placeholderOf(p); a != nil {
			allocs = append(allocs, a)
		}
	}
	for _, a := range allocs {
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
		"JOB_ID": j.VisibleID(), "JOB_NAME": j.Name, "JOB_PARENT_ID": j.ParentID,
		"GROUP_NAME": g.Name, "TASK_NAME": t.Name,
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
		"JOB_ID": {j.VisibleID()}, "JOB_NAME": {j.Name}, "JOB_PARENT_ID": {j.ParentID}, "GROUP_NAME": {g.Name},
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
