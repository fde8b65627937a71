package overrides

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/inputs"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// Project is what comes with a job that was just converted from a Compose project.
type Project struct {
	Kept   *inputs.Kept                 // merged with the checkout's inputs
	Values map[string]map[string]string // before Store.Bind
}

// Repeat makes the changes that a release has inherited in its job, and forgets those whose own value has changed.
// source and release may be nil. Without a project, the job may be the copy of a version that has the changes.
func Repeat(spec *state.Job, source *state.Submission, release *state.Release, store *inputs.Store, project *Project) (
	warnings []string, err error,
) {
	if release == nil || release.Overrides == "" {
		return nil, nil
	}

	project = cmp.Or(project, &Project{})
	j, err := Open(spec, *release, func(path string) (map[string]string, error) {
		if items := project.Values[path]; items != nil {
			return items, nil
		}
		return store.Read(path)
	})
	if err != nil {
		return nil, err
	}

	j.unbound = project.Values
	warnings = j.repeat(project.Kept)
	return warnings, errs.First(j.Save(store, source), j.Record(release, store))
}

func (j *Job) repeat(kept *inputs.Kept) (warnings []string) {
	recorded := slices.SortedFunc(maps.Values(j.changes), func(a, b change) int {
		return cmp.Or(cmp.Compare(a.Task, b.Task), cmp.Compare(a.Block, b.Block), cmp.Compare(a.Name, b.Name))
	})
	j.changes = map[place]change{}

	var names []string
	for _, t := range j.tasks {
		names = append(names, j.repeatItems(t, recorded, kept == nil)...)
		for _, c := range recorded {
			if c.Task == t.id && c.Block == "" && j.repeatVariable(t, c, kept) {
				names = append(names, c.Name)
			}
		}
	}
	for _, t := range j.tasks {
		j.repeatInURLs(t)
	}

	if len(names) == 0 {
		return nil
	}

	slices.Sort(names)
	return []string{fmt.Sprintf("job %q keeps %s as changed with `drover job env`, until its file has another value; "+
		"to change that, use %s", j.spec.ID, strings.Join(slices.Compact(names), ", "),
		wording.InlineCommand("job env set", j.spec.Namespace, j.spec.ID))}
}

// repeatItems returns the names of the items that it has changed.
func (j *Job) repeatItems(t *task, recorded []change, mayBeCopy bool) (names []string) {
	repeat := func(c change) {
		_, isDone := j.changes[c.place]
		if !isDone && t.blocks[c.Block].stored != nil && equal(t.item(c.place), c.Own) {
			t.put(c.place, c.Value)
			j.changes[c.place], names = c, append(names, c.Name)
		}
	}

	for _, c := range recorded {
		if c.Task != t.id || c.Block == "" {
			continue
		}
		repeat(c)
		if mayBeCopy && equal(t.item(c.place), c.Value) {
			j.changes[c.place] = c
		}
	}

	// A service that was added or renamed must not get the password that the others have given up.
	for _, c := range recorded {
		if c.Block != "" && c.Own != nil && c.Value != nil {
			for _, c.Block = range []string{passwords, envFile} {
				c.Task = t.id
				repeat(c)
			}
		}
	}
	return names
}

// repeatInURLs gives a changed password to the URLs that an edited file has built from the replaced one.
func (j *Job) repeatInURLs(t *task) {
	for _, c := range slices.Collect(maps.Values(j.changes)) {
		if c.Block == "" || c.Own == nil || c.Value == nil || *c.Own == "" {
			continue
		}

		for _, label := range []string{passwords, envFile} {
			for name, text := range t.blocks[label].items {
				p := place{t.id, label, name}
				if _, isChanged := j.changes[p]; !isChanged && strings.Contains(text, ":"+*c.Own+"@") {
					j.changes[p] = change{place: p, Own: &text, Value: new(withPassword(text, *c.Own, *c.Value))}
					t.put(p, j.changes[p].Value)
				}
			}
		}
	}
}

// repeatVariable reports whether it has changed what the container gets.
func (j *Job) repeatVariable(t *task, c change, kept *inputs.Kept) bool {
	own, before := j.own(t, c.Name), t.current(c.Name)
	isCopy := kept == nil && c.InEnv && lookup(t.Env, c.Name) == nil && equal(before, c.Value)
	isDropped := c.Dropped && (kept == nil || keptVariable(kept, c.Name) == nil)

	switch {
	case equal(own, c.Own), isCopy, isDropped:
	case own != nil && equal(own, c.Value): // the file has caught up; moving the value into it would restart the task
		c.Own, c.InEnv = own, lookup(t.Env, c.Name) != nil
	default:
		delete(t.blocks[assigned].items, c.Name)
		return false
	}

	t.put(c.place, c.Value)
	j.changes[c.place] = c
	return !equal(before, c.Value)
}

// keptVariable returns a variable of a Compose project, or nil if it has no value.
func keptVariable(kept *inputs.Kept, name string) *api.Input {
	if in := kept.Find(state.InputVariable, name); in != nil && !in.Absent {
		return in
	}
	return nil
}
