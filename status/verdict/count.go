package verdict

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// survey derives one verdict.
type survey struct {
	*Input
	Query
	batch bool

	slots      []*Alloc
	untargeted map[string]bool // allocations of a system job on nodes that receive no new ones, by ID
	current    map[groupVersion]bool

	groups map[string]*state.VerdictCounts
	listed []state.VerdictAlloc
}

type groupVersion struct {
	group   string
	version uint64
}

func newSurvey(in *Input, q Query) *survey {
	s := &survey{
		Input: in, Query: q, batch: state.RunsToEnd(in.Job.Type), slots: slotsOf(in.Allocs),
		untargeted: map[string]bool{}, current: map[groupVersion]bool{}, groups: map[string]*state.VerdictCounts{},
	}

	if in.Targets != nil {
		for _, g := range in.Targets.Groups {
			for _, id := range g.Left {
				s.untargeted[id] = true
			}
		}
	}
	return s
}

// slotsOf returns the allocation that fills each slot, sorted by group and name. A slot is one wanted allocation.
// Canaries fill none.
func slotsOf(allocs []Alloc) []*Alloc {
	byName := map[string]*Alloc{}
	for i := range allocs {
		x := &allocs[i]
		if x.DesiredStatus != state.DesiredRun || x.Canary {
			continue
		}
		if other := byName[x.Name]; other == nil || x.takesPrecedence(other) {
			byName[x.Name] = x
		}
	}

	return slices.SortedFunc(maps.Values(byName), func(a, b *Alloc) int {
		return cmp.Or(cmp.Compare(a.TaskGroup, b.TaskGroup), cmp.Compare(a.Name, b.Name))
	})
}

// takesPrecedence reports whether x rather than other fills the slot that they share.
func (x *Alloc) takesPrecedence(other *Alloc) bool {
	if x.terminal() != other.terminal() {
		return !x.terminal()
	}
	return x.CreateIndex > other.CreateIndex
}

// isCurrent reports whether an allocation belongs to the current version, or is retained by it.
func (s *survey) isCurrent(x *Alloc) bool {
	if x.JobVersion == s.Job.Version {
		return true
	}

	key := groupVersion{x.TaskGroup, x.JobVersion}
	if _, known := s.current[key]; !known {
		older := s.Version(x.JobVersion)
		s.current[key] = older != nil && UpToDate(older, s.Job, x.TaskGroup)
	}
	return s.current[key]
}

// count returns a verdict that has no code yet.
func (s *survey) count() state.Verdict {
	for i := range s.Job.TaskGroups {
		g := &s.Job.TaskGroups[i]
		c := s.group(g.Name)
		c.Wanted = s.wanted(g)
		c.Missing = c.Wanted
		if s.Job.Blocked != nil {
			c.Unplaced = s.Job.Blocked.Groups[g.Name]
		}
	}

	for _, x := range s.slots {
		s.countSlot(x)
	}
	for i := range s.Allocs {
		switch x := &s.Allocs[i]; {
		case !x.active():
		case x.DesiredStatus != state.DesiredRun:
			s.group(x.TaskGroup).Stopping++
		case !s.isCurrent(x) && !s.untargeted[x.ID]:
			s.group(x.TaskGroup).Superseded++
		}
	}

	v := state.Verdict{Version: s.Job.Version, Groups: map[string]state.VerdictCounts{}, Allocations: s.listed}
	for name, c := range s.groups {
		c.Queued = queued(c, s.Job.Group(name))
		v.Groups[name] = *c
	}
	v.Total = sum(v.Groups)
	return v
}

func (s *survey) group(name string) *state.VerdictCounts {
	if s.groups[name] == nil {
		s.groups[name] = &state.VerdictCounts{}
	}
	return s.groups[name]
}

// wanted returns the number of allocations that a task group should have.
func (s *survey) wanted(g *state.TaskGroup) int {
	switch {
	case s.Job.Stop:
		return 0
	case s.Targets == nil:
		return g.Count
	}

	for i := range s.Targets.Groups {
		if e := &s.Targets.Groups[i]; e.TaskGroup == g.Name {
			return e.Wanted
		}
	}
	return 0
}

// countSlot counts the allocation that fills a slot, which may no longer be wanted.
func (s *survey) countSlot(x *Alloc) {
	switch c := s.group(x.TaskGroup); {
	case s.untargeted[x.ID]:
		s.countUntargeted(c, x)
	case x.Index < c.Wanted, s.Targets != nil && c.Wanted > 0:
		s.countWanted(c, x)
	case !x.active():
	case s.Job.Predecessor(x.TaskGroup).Retained(): // a renamed group, which runs until its successor is deployed
		c.Outdated++
	default:
		c.Stopping++
		c.Surplus++
	}
}

func (s *survey) countWanted(c *state.VerdictCounts, x *Alloc) {
	current := s.isCurrent(x)
	willBeReplaced := x.ClientStatus == state.ClientLost || (x.terminal() && !current)
	if willBeReplaced {
		return
	}

	c.Missing--
	s.add(c, x)
	if current && x.JobVersion != s.Job.Version {
		c.Retained++
	}
}

// countUntargeted counts an allocation on an untargeted node if it is part of the result of a sysbatch job.
func (s *survey) countUntargeted(c *state.VerdictCounts, x *Alloc) {
	if !s.batch || s.Job.Group(x.TaskGroup) == nil || !s.isCurrent(x) {
		return
	}

	c.Wanted++
	if x.ClientStatus == state.ClientLost { // no other node can replace it
		c.Unknown++
	} else {
		s.add(c, x)
	}
}

func (s *survey) add(c *state.VerdictCounts, x *Alloc) {
	allocState, awaits := s.classify(x)
	*counter(c, allocState)++

	if allocState != allocComplete && allocState != allocOutdated && allocState != allocUnknown {
		s.listed = append(s.listed,
			state.VerdictAlloc{ID: x.ID, TaskGroup: x.TaskGroup, State: allocState, Awaits: awaits})
	}
}

// counter returns the field of c that counts the allocations in a state.
func counter(c *state.VerdictCounts, allocState string) *int {
	switch allocState {
	case AllocRunning:
		return &c.Running
	case AllocStabilizing:
		return &c.Stabilizing
	case AllocStarting:
		return &c.Starting
	case AllocNotReady:
		return &c.NotReady
	case AllocFailed:
		return &c.Failed
	case allocComplete:
		return &c.Complete
	case allocOutdated:
		return &c.Outdated
	}
	return &c.Unknown
}

// queued returns how many allocations are waiting for others to finish because of the group's max_parallel.
func queued(c *state.VerdictCounts, g *state.TaskGroup) int {
	if g == nil || g.MaxParallel == 0 || c.Starting+c.Running+c.Unplaced == 0 {
		return 0
	}
	return max(0, c.Missing-c.Unplaced)
}

func sum(groups map[string]state.VerdictCounts) (total state.VerdictCounts) {
	for _, c := range groups {
		total.Wanted += c.Wanted
		total.Running += c.Running
		total.Stabilizing += c.Stabilizing
		total.Starting += c.Starting
		total.Complete += c.Complete
		total.Failed += c.Failed
		total.NotReady += c.NotReady
		total.Outdated += c.Outdated
		total.Missing += c.Missing
		total.Unknown += c.Unknown
		total.Stopping += c.Stopping
		total.Surplus += c.Surplus
		total.Superseded += c.Superseded
		total.Unplaced += c.Unplaced
		total.Retained += c.Retained
		total.Queued += c.Queued
	}
	return total
}

// Summary returns the nonzero counts as text, such as "2 of 3 running, 1 starting".
func Summary(j *state.Job, c state.VerdictCounts) string {
	var parts []string
	add := func(n int, label string) {
		if n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, label))
		}
	}

	if state.RunsToEnd(j.Type) {
		parts = append(parts, fmt.Sprintf("%d of %d complete", c.Complete, c.Wanted))
		add(c.Running, "running")
	} else {
		parts = append(parts, fmt.Sprintf("%d of %d running", c.Running+c.Stabilizing, c.Wanted))
		add(c.Complete, "complete")
	}

	add(c.Starting, "starting")
	add(c.Missing-c.Unplaced-c.Queued, "to place")
	add(c.Queued, "waiting")
	add(c.Unplaced, "cannot be placed")
	add(c.Outdated, "outdated")
	add(c.Failed, "failed")
	add(c.NotReady, "not ready")
	add(c.Unknown, "unknown")
	add(c.Stopping, "stopping")
	return strings.Join(parts, ", ")
}
