package prereq

import (
	"fmt"

	"github.com/drover-io/drover/state"
)

// missingVariable is a variable that does not exist or lacks items.
type missingVariable struct {
	namespace, path string
	items           []string // the items that are read and missing
	jobs            []*state.Job
}

// checkVariables reports the variables that templates would wait for. The items that all jobs read from a variable are
// in one command, because `drover var put` replaces all items.
func (c *checker) checkVariables(jobs []*state.Job, itemNames func(*state.Variable) []string) {
	var missing []*missingVariable
	byPath := map[[2]string]*missingVariable{}
	for _, job := range jobs {
		for _, v := range c.checkAccess(job) {
			absent, items := v.Missing(func(path string) ([]string, bool) {
				if stored := c.snap.Variable(v.Namespace, path); stored != nil {
					return itemNames(stored), true
				}
				return nil, false
			})
			if absent {
				items = v.Items
			} else if len(items) == 0 {
				continue
			}
			key := [2]string{v.Namespace, v.Path}
			if byPath[key] == nil {
				byPath[key] = &missingVariable{namespace: v.Namespace, path: v.Path}
				missing = append(missing, byPath[key])
			}
			m := byPath[key]
			m.items, m.jobs = union(m.items, items), append(m.jobs, job)
		}
	}
	for _, m := range missing {
		p := m.prerequisite(c.snap.Variable(m.namespace, m.path) != nil)
		for _, job := range m.jobs {
			c.add(job, p)
		}
	}
}

// prerequisite describes the variable.
func (m *missingVariable) prerequisite(exists bool) state.Prerequisite {
	p := state.Prerequisite{Kind: state.PrerequisiteVariable, Namespace: m.namespace, Path: m.path, Items: m.items,
		Summary: fmt.Sprintf("Variable %q does not exist%s.", m.path, inNamespace(m.namespace))}
	items, verb := m.items, "put"
	if exists {
		p.Summary = fmt.Sprintf("Variable %q%s lacks %s.", m.path, inNamespace(m.namespace), quoteAll(items, ", "))
		verb = "set"
	}
	if len(items) == 0 { // the templates do not name the items
		items = []string{"ITEM"}
	}
	args := []string{"var", verb, m.path}
	for _, item := range items {
		args = append(args, item+"=VALUE")
	}
	p.Command = command(m.namespace, args...)
	return p
}
