package apply

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// VariableUsers returns the jobs that use the variable at path, which need not exist, sorted by ID. A job uses a
// variable if one of its allocations has read it, or if a template contains the path. Stopped jobs and finished runs
// are omitted.
func VariableUsers(snap *state.Snapshot, namespace, path string) []api.VariableUser {
	users := []api.VariableUser{}
	for j := range snap.JobsByPrefix(namespace, "") {
		if !j.InService() {
			continue
		}
		modes := map[string]bool{}
		user := api.VariableUser{JobID: j.ID, Allocations: countReaders(snap, j, path, modes)}
		if user.Allocations > 0 || j.ParentID == "" && jobNames(j, path) {
			user.ChangeModes = slices.Sorted(maps.Keys(modes))
			users = append(users, user)
		}
	}
	return users
}

// countReaders returns the number of live allocations of a job that depend on path, and adds their change modes to
// modes.
func countReaders(snap *state.Snapshot, j *state.Job, path string, modes map[string]bool) (n int) {
	covers := func(r state.VariableDependency) bool { return r.Covers(state.VariableDependency{Path: path}) }
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		version := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
		if !a.IsToRun() || version == nil || version.Group(a.TaskGroup) == nil {
			continue
		}
		g, reads := version.Group(a.TaskGroup), false
		for i := range g.Tasks {
			t := &g.Tasks[i]
			if len(t.Templates) == 0 {
				continue
			}
			reported := slices.ContainsFunc(a.TaskStates.Map()[t.Name].Variables, covers)
			if reported && snap.TemplateAccess(version, g, t).Reads(j.Namespace, path) || len(naming(t, path)) > 0 {
				reads = true
				addModes(modes, t, path)
			}
		}
		if reads {
			n++
		}
	}
	return n
}

// addModes adds the change modes of the templates that contain path. If none does, any of them may have built it.
func addModes(modes map[string]bool, t *state.Task, path string) {
	templates := naming(t, path)
	if len(templates) == 0 {
		templates = t.Templates
	}
	for _, tpl := range templates {
		if !tpl.Once && tpl.ChangeMode != state.ChangeNoop {
			modes[tpl.ChangeMode] = true
		}
	}
}

// naming returns the templates of a task that contain path as a string literal.
func naming(t *state.Task, path string) (found []state.Template) {
	for _, tpl := range t.Templates {
		if strings.Contains(tpl.EmbeddedTmpl, strconv.Quote(path)) {
			found = append(found, tpl)
		}
	}
	return found
}

func jobNames(j *state.Job, path string) bool {
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		return slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return len(naming(&t, path)) > 0 })
	})
}
