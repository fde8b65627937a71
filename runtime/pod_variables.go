package runtime

import (
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
)

// readsPodVariable reports whether a template belongs to a secret block whose changes never reach a running pod.
func (r *renderer) readsPodVariable(i int) bool {
	tpl := &r.task.Templates[i]
	reads := func(v state.PodVariable) bool { return strings.Contains(tpl.EmbeddedTmpl, strconv.Quote(v.Path)) }

	return slices.ContainsFunc(r.rec.Job.PodVariables[r.rec.Alloc.TaskGroup], reads) &&
		(tpl.Directory || r.secretUse(i) != nil)
}

// keepsPodValues reports whether a task restarts with a template's existing file. The servers may no longer have the
// values of a long-running pod.
func (r *renderer) keepsPodValues(i int) bool {
	return !state.RunsToEnd(r.rec.Job.Type) && r.rec.Tasks[r.task.Name].State.StartedAt != 0 && r.readsPodVariable(i)
}
