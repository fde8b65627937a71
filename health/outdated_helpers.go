package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// maxOutdatedJobs limits the jobs that the warning about outdated helpers names.
const maxOutdatedJobs = 10

// checkOutdatedHelpers warns about allocations whose shims or init processes run another build than their agent.
func (o *overview) checkOutdatedHelpers() {
	count, jobs := o.outdatedAllocs()
	if count == 0 {
		return
	}

	p := state.Problem{
		Kind: state.ProblemUpgrade, Subject: upgrade.HelpersSubject(), Count: count,
		What: fmt.Sprintf("%d allocations still use an old version", count),
	}
	if count == 1 {
		p.What = "1 allocation still uses an old version"
	}

	names := slices.Sorted(maps.Keys(jobs))
	if i := slices.IndexFunc(names, func(name string) bool { return !state.RunsToEnd(jobs[name].Type) }); i >= 0 {
		p.Suggestions = []state.Suggested{{
			Text: "Replace a job's allocations", Command: jobCommand("restart --reschedule", jobs[names[i]]),
		}}
	}
	if more := len(names) - maxOutdatedJobs; more > 0 {
		names = append(names[:maxOutdatedJobs], fmt.Sprintf("and %d more", more))
	}
	p.Why = "Shims and init processes keep working, and get the agent's fixes when their allocation is replaced. " +
		"Jobs: " + strings.Join(names, ", ") + "."
	o.warn(p)
}

// outdatedAllocs counts the visible allocations that have outdated helpers, and returns their jobs by display name.
func (o *overview) outdatedAllocs() (count int, jobs map[string]*state.Job) {
	jobs = map[string]*state.Job{}
	for n := range o.snap.Nodes() {
		ids := n.Attributes[state.AttrOutdatedAllocs]
		if ids == "" || o.lost[n.ID] {
			continue
		}

		listed := func(a *state.Alloc) bool {
			return o.visible(a.Namespace) && strings.Contains(ids, state.ShortAllocID(a.ID))
		}
		for _, a := range o.desiredOn(n, listed) {
			if j := o.snap.Job(a.Namespace, a.JobID); j != nil {
				count++
				jobs[strings.TrimPrefix(j.Namespace+"/"+j.ID, state.NamespaceDefault+"/")] = j
			}
		}
	}
	return count, jobs
}
