package nomad

import (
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

// jobDiff is how two versions of a job differ.
type jobDiff struct {
	Type       string
	ID         string
	Fields     []fieldDiff
	TaskGroups []groupDiff
}

type groupDiff struct {
	Type   string
	Name   string
	Fields []fieldDiff
}

// fieldDiff is one changed field, named by its path in a job file.
type fieldDiff struct{ Type, Name, Old, New string }

// diffOf sorts changed fields by the task groups named.
func diffOf(id string, lines []state.DiffLine, groups []string) jobDiff {
	d := jobDiff{Type: diffNone, ID: id, Fields: []fieldDiff{}}
	at := map[string]int{} // group → its place in d.TaskGroups
	for _, l := range lines {
		d.Type = diffEdited
		group, path := groupIn(l.Path, groups)
		f := fieldDiff{Type: typeOf(l), Name: path, Old: l.Old, New: l.New}
		if group == "" {
			d.Fields = append(d.Fields, f)
			continue
		}
		i, known := at[group]
		if !known {
			i = len(d.TaskGroups)
			at[group] = i
			d.TaskGroups = append(d.TaskGroups, groupDiff{Type: diffEdited, Name: group})
		}
		g := &d.TaskGroups[i]
		if path == "" {
			g.Type = f.Type // the group itself came or went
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

// groupIn splits a path such as "group.web.count". A group's name may have dots: the longest that fits is meant.
func groupIn(path string, groups []string) (group, rest string) {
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
