package jobspecs

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/varref"
)

// secretBytes is less than the size of the templates of any secret.
const secretBytes = 200

// secretFiles converts the secret blocks of a task, its group and its job to templates. Each secret yields one template
// for its JSON file, and one for ${secret.LABEL.ITEM} and its environment variables.
func (c *collector) secretFiles(task, job, group *node) {
	if c.aborted {
		return
	}

	all := map[string]*node{}
	for _, at := range []*node{job, group, task} { // the innermost block with a label wins
		for _, s := range at.all("secret") {
			all[s.label] = s
		}
	}
	for _, label := range slices.Sorted(maps.Keys(all)) {
		s := all[label]
		if !c.grow(s.at, secretBytes+len(label)+len(s.str("path"))) {
			return
		}
		c.checkRequired(s)
		path := s.attrs["path"]
		if path.invalid || !s.has("path") {
			continue
		}
		if slices.ContainsFunc(secretOptions(), s.has) {
			c.secretWithOptions(task, s)
			continue
		}
		read := fmt.Sprintf("nomadVar %q", path.value)
		c.secretFile(task, s, s.label+".json", fmt.Sprintf("{{ %s | toJSON }}", read), false)
		var env strings.Builder
		fmt.Fprintf(&env, "{{ range $item, $value := %s }}%s%s.{{ $item }}={{ $value | toJSON }}\n{{ end }}", read,
			state.SecretPrefix, s.label)
		names, _ := values.Map(s.attrs["env"].value) // already converted, or absent
		for _, name := range slices.Sorted(maps.Keys(names)) {
			if !c.grow(s.at, len(name)+len(read)+len(names[name])) {
				return
			}
			fmt.Fprintf(&env, "%s={{ index (%s) %q | toJSON }}\n", name, read, names[name])
		}
		c.secretFile(task, s, "."+s.label+".env", env.String(), true)
	}
	task.drop("secret")
}

func (c *collector) secretFile(task, s *node, name, text string, env bool) *node {
	t := newNode(task.schema.blocks["template"], "", s.at)
	for key, value := range map[string]any{
		"data": text, "destination": "secrets/" + name, "perms": "0400", "env": env,
	} {
		t.attrs[key] = attr{value: value, at: s.at}
	}
	c.adopt(task, t)
	return t
}

// RequiredVariable is a cluster variable that a task waits for before it starts.
type RequiredVariable struct {
	// Namespace is the job's, unless a template names another one, which needs a policy.
	Namespace string
	Path      string
	Items     []string // the items that are used without a test or a default, sorted
	// Key is set if Path is read as a Consul key. Instead of the item "value", the variable may then have a single item
	// of any name, or its parent may have an item named after the last segment of Path.
	Key bool

	vaultPath string // takes precedence over Path if a variable exists there
}

// RequiredVariables returns the variables that a job's templates and secrets wait for, sorted by namespace and path. It
// omits optional reads, lists, and paths that are known only on a node.
func RequiredVariables(j *state.Job) []RequiredVariable {
	var all, merged []RequiredVariable
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for k := range g.Tasks {
			all = append(all, TaskVariables(j, g, &g.Tasks[k])...)
		}
	}
	slices.SortStableFunc(all, func(a, b RequiredVariable) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Path, b.Path))
	})
	for _, v := range all {
		if n := len(merged) - 1; n >= 0 && merged[n].Namespace == v.Namespace && merged[n].Path == v.Path {
			v.Items, v.Key = slices.Concat(v.Items, merged[n].Items), v.Key && merged[n].Key
			merged = merged[:n]
		}
		slices.Sort(v.Items)
		v.Items = slices.Compact(v.Items)
		merged = append(merged, v)
	}
	return merged
}

// TaskVariables returns the RequiredVariables of one task, unsorted and with duplicates.
func TaskVariables(j *state.Job, g *state.TaskGroup, t *state.Task) (all []RequiredVariable) {
	if len(t.Templates) == 0 {
		return nil
	}

	env := j.StaticEnv(g, t)
	if j.Periodic != nil || j.ParameterizedJob != nil { // tasks run in child jobs, which have their own names and meta
		maps.DeleteFunc(env, func(name, _ string) bool {
			return strings.Contains(name, "_JOB_") || j.ParameterizedJob != nil && strings.Contains(name, "_META_")
		})
		env["NOMAD_JOB_PARENT_ID"] = j.ID
	}
	lookup := func(name string) (string, bool) { v, ok := env[name]; return v, ok }
	for _, tpl := range t.Templates {
		text := templates.Template{Text: tpl.EmbeddedTmpl, Left: tpl.LeftDelim, Right: tpl.RightDelim}
		for _, r := range text.Requirements(lookup) {
			v := RequiredVariable{
				Namespace: cmp.Or(r.Namespace, j.Namespace), Path: r.Path, Items: r.Items, Key: r.Key,
				vaultPath: r.Literal,
			}
			if v.Namespace == "*" { // only lists cover all namespaces
				v.Namespace = j.Namespace
			}
			if r.Key {
				v.Items = []string{"value"}
			}
			if m := secretTemplate.FindStringSubmatch(tpl.DestPath); m != nil {
				v.Items = append(v.Items, referencedItems(t, m[1])...)
			}
			all = append(all, v)
		}
	}
	return all
}

var (
	// secretTemplate matches the destination of the template that provides the items of a secret block.
	secretTemplate = regexp.MustCompile(`^secrets/\.(.+)\.env$`)
	// secretItem matches ${secret.LABEL.ITEM}, and its escaped form.
	secretItem = regexp.MustCompile(`\$?\$\{\s*secret\.([^.}]+)\.([^}\s]+)\s*}`)
)

// referencedItems returns the items of a secret block that a task's env, config and commands refer to.
func referencedItems(t *state.Task, label string) (items []string) {
	for _, m := range secretItem.FindAllStringSubmatch(fmt.Sprint(t.Env, t.Config, t.Probes, t.PreStop), -1) {
		if m[1] == label && !strings.HasPrefix(m[0], "$$") {
			items = append(items, m[2])
		}
	}
	return items
}

// Missing reports whether the variable has to be created, and which of its items have to be written. lookup returns
// the item names of a variable in v.Namespace, or nil and true if it exists and its items are unknown.
func (v RequiredVariable) Missing(lookup func(path string) (names []string, exists bool)) (bool, []string) {
	names, exists := lookup(cmp.Or(v.vaultPath, v.Path))
	if !exists && v.vaultPath != "" {
		names, exists = lookup(v.Path)
	}
	if exists && (names == nil || v.Key && len(names) == 1) {
		return false, nil
	}
	if i := strings.LastIndexByte(v.Path, '/'); v.Key && i > 0 {
		if siblings, ok := lookup(v.Path[:i]); ok && (siblings == nil || slices.Contains(siblings, v.Path[i+1:])) {
			return false, nil
		}
	}
	return !exists, slices.DeleteFunc(slices.Clone(v.Items), func(item string) bool {
		return slices.Contains(names, item) || slices.Contains(names, item+varref.BinarySuffix)
	})
}
