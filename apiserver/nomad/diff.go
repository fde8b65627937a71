package nomad

import (
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// Types of differences.
const (
	diffNone    = "None"
	diffAdded   = "Added"
	diffDeleted = "Deleted"
	diffEdited  = "Edited"
)

// jobDiff holds the differences between two job versions.
type jobDiff struct {
	Type       string
	ID         string
	Fields     []fieldDiff
	TaskGroups []groupDiff
}

type groupDiff struct {
	Type    string
	Name    string
	Fields  []fieldDiff
	Updates map[string]int `json:",omitempty"` // in a plan, the number of allocations by kind of change
}

// annotate adds the planned changes of a group, which is listed even if its fields are unchanged.
func (d *jobDiff) annotate(group string, u updates) {
	i := slices.IndexFunc(d.TaskGroups, func(g groupDiff) bool { return g.Name == group })
	if i < 0 {
		i = len(d.TaskGroups)
		d.TaskGroups = append(d.TaskGroups, groupDiff{Type: diffNone, Name: group})
	}
	counts := map[string]int{"ignore": u.Ignore, "create": u.Place, "destroy": u.Stop,
		"in-place update": u.InPlaceUpdate, "create/destroy update": u.DestructiveUpdate}
	maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 0 })
	d.TaskGroups[i].Updates = counts
}

// fieldDiff is one changed field, named by its path in a job file.
type fieldDiff struct{ Type, Name, Old, New string }

// diffOf groups changed fields by the given task groups.
func diffOf(id string, lines []state.DiffLine, groups []string) jobDiff {
	d := jobDiff{Type: diffNone, ID: id, Fields: []fieldDiff{}}
	groupIndex := map[string]int{} // index in d.TaskGroups by group name
	for _, l := range lines {
		d.Type = diffEdited
		group, path := splitGroupPath(l.Path, groups)
		f := fieldDiff{Type: typeOf(l), Name: path, Old: l.Old, New: l.New}
		if group == "" {
			d.Fields = append(d.Fields, f)
			continue
		}
		i, known := groupIndex[group]
		if !known {
			i = len(d.TaskGroups)
			groupIndex[group] = i
			d.TaskGroups = append(d.TaskGroups, groupDiff{Type: diffEdited, Name: group})
		}
		g := &d.TaskGroups[i]
		if path == "" {
			g.Type = f.Type // the group itself was added or deleted
		} else {
			g.Fields = append(g.Fields, f)
		}
	}
	return d
}

func typeOf(l state.DiffLine) string {
	switch {
	case l.Old == "":
		return diffAdded
	case l.New == "":
		return diffDeleted
	}
	return diffEdited
}

// splitGroupPath splits a path such as "group.web.count" into the group and the rest. Group names can contain dots, so
// the longest matching name wins.
func splitGroupPath(path string, groups []string) (group, rest string) {
	inside, ok := strings.CutPrefix(path, "group.")
	if !ok {
		return "", path
	}
	for _, name := range groups {
		if after, ok := strings.CutPrefix(inside+".", name+"."); ok && len(name) > len(group) {
			group, rest = name, strings.TrimSuffix(after, ".")
		}
	}
	if group == "" {
		return "", path
	}
	return group, rest
}
