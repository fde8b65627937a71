package job

import (
	"fmt"
	"sort"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// observation is the state of a job at one time.
type observation struct {
	job    *state.Job // as stored
	allocs []api.AllocListItem
	// same reports whether a group of an older version asks for the same work as the current one.
	same func(version uint64, group string) bool
	// proven reports whether an allocation has been running long enough to count.
	proven func(x api.AllocListItem) bool
	// every says on which nodes a job is to run that runs on every node; nil for others.
	every *state.Explanation
	// overdue reports whether an allocation has missed its deadline for becoming ready; nil if there is none.
	overdue func(x api.AllocListItem) bool
	// untilHealthy has allocations count only once they are healthy, also where no older version is replaced.
	untilHealthy bool
}

// counts counts the allocations of a group by state. Each wanted allocation is in exactly one of Running to Unknown;
// Leaving, Unplaced and Kept overlap with them.
type counts struct {
	Group    string
	Wanted   int
	Running  int // for long enough
	Proving  int // not for long enough yet
	Starting int
	Complete int // successfully, of a batch job
	Failed   int
	Overdue  int // not ready within their healthy_deadline
	Old      int // of a version that is being replaced
	Missing  int // not placed yet
	Unknown  int // on a node that does not respond

	Leaving  int // surplus ones that have not ended
	Unplaced int // those of Old, Missing, Failed and Kept that fit on no node
	Kept     int // placed by an older version that asks for the same
	Queued   int // those of Missing that wait for others to end: only so many run at once
	parallel int // max_parallel; 0 means all at once
	batch    bool
	failed   []api.AllocListItem
}

// outcome is the result of monitoring a job.
type outcome int

// Outcomes of a group; the largest one is that of the job.
const (
	ready    outcome = iota // all allocations are as wanted
	awaiting                // the canaries are healthy, and a user is to promote them
	failing                 // some failed, the rest is done
	blocked                 // some cannot be placed, the rest is done
	going                   // something will still change
)

// slotView is one wanted allocation: its group and index, and the best candidate.
type slotView struct{ best api.AllocListItem }

// slotsOf picks the allocation that counts for each wanted one: a live one, or else the newest. They are sorted by
// name.
func slotsOf(allocs []api.AllocListItem) []slotView {
	best := map[string]api.AllocListItem{}
	for _, x := range allocs {
		if x.DesiredStatus != state.DesiredRun || x.Canary {
			continue
		}
		old, known := best[x.Name]
		if !known || alloc.IsTerminal(old) && !alloc.IsTerminal(x) || alloc.IsTerminal(old) == alloc.IsTerminal(x) &&
			x.CreateIndex > old.CreateIndex {
			best[x.Name] = x
		}
	}
	var out []slotView
	for _, name := range cli.SortedKeys(best) {
		out = append(out, slotView{best[name]})
	}
	return out
}

// count counts the allocations of every group, including removed groups that still run.
func (p observation) count() []counts {
	byGroup := map[string]*counts{}
	for i := range p.job.TaskGroups {
		g := &p.job.TaskGroups[i]
		t := &counts{Group: g.Name, parallel: g.Update.MaxParallel, batch: state.RunsToEnd(p.job.Type)}
		if !p.job.Stop {
			t.Wanted = p.wanted(g)
			t.Missing = t.Wanted
		}
		if p.job.Blocked != nil {
			t.Unplaced = p.job.Blocked.Groups[g.Name]
		}
		byGroup[g.Name] = t
	}
	of := func(group string) *counts {
		if byGroup[group] == nil {
			byGroup[group] = &counts{Group: group}
		}
		return byGroup[group]
	}
	for _, s := range slotsOf(p.allocs) {
		switch t := of(s.best.TaskGroup); {
		case p.left(s.best): // it stays, and counts nowhere
		case s.best.Index < t.Wanted, p.every != nil && t.Wanted > 0:
			p.add(t, s.best)
		case stoppable(s.best):
			t.Leaving++
		}
	}
	for _, x := range p.allocs {
		if x.DesiredStatus != state.DesiredRun && stoppable(x) {
			of(x.TaskGroup).Leaving++
		}
	}
	var out []counts
	for _, name := range cli.SortedKeys(byGroup) {
		t := *byGroup[name]
		t.Queued = t.queued(p.job.Group(name))
		out = append(out, t)
	}
	return out
}

// queued is how many allocations wait for others to end.
func (t counts) queued(g *state.TaskGroup) int {
	if g == nil || g.MaxParallel == 0 || t.Starting+t.Running+t.Unplaced == 0 {
		return 0
	}
	return max(0, t.Missing-t.Unplaced)
}

// arrived reports whether a running allocation is as far as monitoring waits for: healthy if it replaces an older
// version, and otherwise ready if it has checks.
func (p observation) arrived(x api.AllocListItem) bool {
	switch r := p.job.Rollout; {
	case state.RunsToEnd(p.job.Type):
		return true
	case p.untilHealthy, r != nil && !r.Fresh:
		return alloc.IsHealthy(x)
	}
	return passesChecks(p.job, x)
}

// stoppable reports whether an allocation has not ended and its node responds.
func stoppable(x api.AllocListItem) bool {
	return x.ClientStatus == state.ClientPending || x.ClientStatus == state.ClientRunning
}

// ending reports whether an allocation is about to end although its status does not say so: its node still cleans up.
func ending(x api.AllocListItem) bool {
	lives := len(x.TaskStates) == 0
	for _, t := range x.TaskStates {
		if t.State == state.TaskDead && t.Failed {
			return true
		}
		lives = lives || t.State != state.TaskDead
	}
	return !lives
}

// add counts one wanted allocation.
func (p observation) add(t *counts, x api.AllocListItem) {
	same := x.JobVersion == p.job.Version || p.same(x.JobVersion, x.TaskGroup)
	if x.ClientStatus == state.ClientLost || alloc.IsTerminal(x) && !same {
		return // it will be replaced
	}
	t.Missing--
	*p.countOf(t, x, same)++
	if same && x.JobVersion != p.job.Version {
		t.Kept++
	}
}

// countOf is the counter for an allocation.
func (p observation) countOf(t *counts, x api.AllocListItem, same bool) *int {
	switch {
	case x.ClientStatus == state.ClientUnknown:
		return &t.Unknown
	case !same:
		return &t.Old
	case stoppable(x):
		return p.countOfLive(t, x)
	case x.ClientStatus == state.ClientComplete && t.batch:
		return &t.Complete
	}
	t.failed = append(t.failed, x) // a service that ended counts, too
	return &t.Failed
}

// countOfLive is the counter for a pending or running allocation of the wanted version.
func (p observation) countOfLive(t *counts, x api.AllocListItem) *int {
	switch {
	case p.overdue != nil && p.overdue(x) && !ending(x):
		return &t.Overdue
	case x.ClientStatus == state.ClientPending:
		return &t.Starting
	case (t.batch || p.proven(x) && !ending(x)) && p.arrived(x):
		return &t.Running
	}
	return &t.Proving
}

// outcome is what following one group has come to.
func (t counts) outcome() outcome {
	waiting := t.Missing - t.Queued + t.Old
	switch {
	case t.Starting+t.Proving > 0, t.batch && t.Running > 0:
		return going
	case t.Unplaced > 0 && waiting <= t.Unplaced && waiting+t.Failed+t.Kept > 0:
		return blocked // Kept: its node no longer fits, and no other does
	case waiting+t.Failed+t.Overdue+t.Unknown+t.Leaving == 0:
		return ready
	case t.Failed+t.Overdue > 0 && waiting == 0:
		return failing
	case t.Failed > 0 && t.Missing == 0 && t.parallel > 0 && t.Failed >= t.parallel:
		return failing // the rollout waits for the failed ones
	}
	return going
}

// outcomeOf is the result for all groups.
func outcomeOf(groups []counts) outcome {
	worst := ready
	for _, t := range groups {
		worst = max(worst, t.outcome())
	}
	return worst
}

// sum adds the groups up.
func sum(groups []counts) counts {
	var s counts
	for _, t := range groups {
		s.Wanted += t.Wanted
		s.Running += t.Running
		s.Proving += t.Proving
		s.Starting += t.Starting
		s.Complete += t.Complete
		s.Failed += t.Failed
		s.Overdue += t.Overdue
		s.Old += t.Old
		s.Missing += t.Missing
		s.Queued += t.Queued
		s.Unknown += t.Unknown
		s.Leaving += t.Leaving
		s.Unplaced += t.Unplaced
		s.Kept += t.Kept
		s.batch = s.batch || t.batch
		s.failed = append(s.failed, t.failed...)
	}
	sort.SliceStable(s.failed, func(i, j int) bool { return s.failed[i].CreateIndex > s.failed[j].CreateIndex })
	return s
}

// words lists the counts that are not 0: "2 of 3 running, 1 starting".
func (t counts) words() string {
	done, what := t.Running+t.Proving, "running"
	if t.batch {
		done, what = t.Complete, "complete"
	}
	parts := []string{fmt.Sprintf("%d of %d %s", done, t.Wanted, what)}
	add := func(n int, what string) {
		if n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, what))
		}
	}
	if t.batch {
		add(t.Running, "running")
	}
	add(t.Starting, "starting")
	add(max(0, t.Missing-t.Unplaced-t.Queued), "to place")
	add(t.Queued, "waiting")
	add(t.Unplaced, "cannot be placed")
	add(t.Old, "of an older version")
	add(t.Failed, "failed")
	add(t.Overdue, "not ready")
	add(t.Unknown, "unknown")
	add(t.Leaving, "stopping")
	return strings.Join(parts, ", ")
}

// bar draws the share of allocations that are running.
func (t counts) bar(width int) string {
	full, done := width, t.Running+t.Proving
	if t.batch {
		done = t.Complete
	}
	if t.Wanted > 0 {
		full = min(width, width*done/t.Wanted)
	}
	return "[" + strings.Repeat("=", full) + strings.Repeat(" ", width-full) + "]"
}
