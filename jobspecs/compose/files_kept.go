package compose

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// keep fills f from the stored job if the checkout lacks the whole source of a read-only mount, and reports whether it
// has done so.
func (c *converter) keep(service, source string, f *embeddedFile) bool {
	if c.in.Stored == nil || !f.readOnly || path.IsAbs(c.projectPath(source)) {
		return false
	}

	// With Input.NoLocal, a mounted secret counts as missing.
	_, isSecret := c.variables.kept[inputKey{state.InputSecret, c.variables.nameOf(source)}]
	if !lacksFiles(source) && (!isSecret || !c.variables.lacks(source)) {
		return false
	}

	from, kept := storedFiles(c.in.Stored, service, f.target)
	if !slices.ContainsFunc(kept, func(t state.Template) bool { return !keepsDirectory(path.Base(t.DestPath)) }) {
		return false
	}

	f.kept, f.inMemory = kept, strings.HasPrefix(from, "secrets/local/")
	f.path = relative(c.in.JobDir, filepath.Clean(source))
	for _, t := range kept { // they may name other services
		f.texts = append(f.texts, t.EmbeddedTmpl)
	}
	return true
}

// storedFiles returns the path that a task mounts read-only at a target, and its templates with destinations relative
// to that.
func storedFiles(j *state.Job, task, target string) (from string, files []state.Template) {
	i := slices.IndexFunc(j.TaskGroups, func(g state.TaskGroup) bool { return g.Task(task) != nil })
	if i < 0 {
		return "", nil
	}

	t := j.TaskGroups[i].Task(task)
	binds, _ := values.List(t.Config["volumes"]) // the conversion writes a list
	for _, bind := range binds {
		if source, found := strings.CutSuffix(bind, ":"+target+":ro"); found {
			from = source
		}
	}

	for _, file := range t.Templates {
		if from != "" && isOrBelow(file.DestPath, from) {
			file.DestPath = strings.TrimPrefix(file.DestPath, from)
			files = append(files, file)
		}
	}
	return from, files
}

// keptTemplates writes the templates of the stored job, with the attributes that a conversion sets.
func (f *embeddedFile) keptTemplates(task *body) {
	for _, t := range f.kept {
		b := task.Block("template")
		b.Set("destination", f.dest+t.DestPath)
		b.Set("data", t.EmbeddedTmpl)
		b.SetNonEmpty("perms", t.Perms)
		if t.Uid != nil {
			b.Set("uid", *t.Uid)
		}
		if t.Gid != nil {
			b.Set("gid", *t.Gid)
		}
		b.SetNonEmpty("left_delimiter", t.LeftDelim)
		b.SetNonEmpty("right_delimiter", t.RightDelim)
	}
}
