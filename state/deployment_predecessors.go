package state

import (
	"fmt"
	"slices"
)

// Predecessor is a group whose work a deployment moves to other groups: it was renamed, split or merged, or one of its
// services moves. It keeps serving until its successors are healthy. From level 5 on.
type Predecessor struct {
	Group      string
	Version    uint64   // the job version that it runs meanwhile
	Count      int      // 0 if it has no allocation that is worth keeping
	Successors []string // groups of the new version
	Removed    bool     `json:",omitempty"` // the new version lacks the group
}

// Retained reports whether the group keeps running although the new version lacks it.
func (p *Predecessor) Retained() bool { return p != nil && p.Removed && p.Count > 0 }

// Predecessors returns the predecessors of a deployment that is in progress or has failed.
func (j *Job) Predecessors() []Predecessor {
	if r := j.Rollout; r != nil && !j.Stop && (!r.Ended() || r.Failed()) {
		return r.Predecessors
	}
	return nil
}

// Predecessor returns the element of Predecessors for a group, or nil.
func (j *Job) Predecessor(group string) *Predecessor {
	all := j.Predecessors()
	if i := slices.IndexFunc(all, func(p Predecessor) bool { return p.Group == group }); i >= 0 {
		return &all[i]
	}
	return nil
}

// AddsSuccessor reports whether a group is new, and falls back to its predecessors instead of an older version.
func (j *Job) AddsSuccessor(group string) bool {
	return len(j.Predecessors()) > 0 && slices.Contains(j.Rollout.Added, group)
}

// WithRetainedGroups returns a copy of a job with its retained predecessors after its own groups, or j if it has none.
func (s *Snapshot) WithRetainedGroups(j *Job) *Job {
	for _, p := range j.Predecessors() {
		v := s.JobVersion(j.Namespace, j.ID, p.Version)
		if !p.Retained() || j.Group(p.Group) != nil || v == nil || v.Group(p.Group) == nil {
			continue
		}

		g := *v.Group(p.Group)
		g.Count = p.Count
		j = new(*j)
		j.TaskGroups = append(slices.Clip(j.TaskGroups), g)
	}
	return j
}

// Interchanged reports whether one of two groups, each from some version of the job j, replaces the other under another
// name. From level 5 on.
func (s *Snapshot) Interchanged(j *Job, a, b JobGroup) bool {
	removed := func(name string) bool { return j.Group(name) == nil || j.Predecessor(name).Retained() }
	replaces := func(next, old JobGroup) bool {
		if !removed(old.Group.Name) || next.Job.Group(old.Group.Name) != nil {
			return false
		}
		if p := j.Predecessor(old.Group.Name); p != nil && !removed(next.Group.Name) {
			return slices.Contains(p.Successors, next.Group.Name)
		}
		return old.Job.Group(next.Group.Name) == nil
	}
	return s.meta.Level >= 5 && a.Group != nil && b.Group != nil && (replaces(a, b) || replaces(b, a))
}

// JobGroupOf returns the job version and the group that an allocation runs. Both are nil if the version is not stored.
func (s *Snapshot) JobGroupOf(a *Alloc) JobGroup {
	return JobGroup{s.JobVersion(a.Namespace, a.JobID, a.JobVersion), s.groupOf(a)}
}

// planPredecessors adds the predecessors to the rollout of the new version j, and plans the groups that succeed them.
func (t *tx) planPredecessors(old, j *Job) {
	if t.next.meta.Level < 5 || old == nil || old.Stop || j.Rollout == nil || j.Rollout.succeeded() {
		return
	}

	before := t.next.WithRetainedGroups(old)
	var candidates []predecessorCandidate
	for i := range before.TaskGroups {
		if c := t.predecessorCandidate(before, j, &before.TaskGroups[i]); c.from != nil {
			candidates = append(candidates, c)
		}
	}
	isNew := func(group string) bool { return old.Group(group) == nil || old.AddsSuccessor(group) }
	j.Rollout.Predecessors = matchSuccessors(j, candidates, isNew)

	for _, p := range j.Rollout.Predecessors {
		if s, scaled := old.Scaled[p.Group]; scaled && p.Retained() { // keeps the sizes of its tasks
			t.recordScale(j, p.Group, s, ScalingEvent{From: p.Count, To: p.Count})
		}
	}

	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		switch p := old.Predecessor(g.Name); {
		case !g.RollsOut():
		case p.Retained(): // the group returns, and is updated like any other
			r := GroupRollout{Since: t.now, Count: p.Count}
			t.planCanaries(old, j, g, &r)
			j.Rollout.Groups[g.Name] = r
			if t.next.StableVersion(j, g.Name) == nil { // it can only fall back to its predecessors
				t.planSuccessor(before, j, g)
			}
		case isNew(g.Name):
			t.planSuccessor(before, j, g)
		}
	}
}

// predecessorCandidate is a running group that becomes a Predecessor if it has successors.
type predecessorCandidate struct {
	Predecessor
	from   *Job // the row of Version
	traits groupTraits
}

// predecessorCandidate determines the version and count with which a group of old would keep running.
func (t *tx) predecessorCandidate(old, j *Job, g *TaskGroup) (c predecessorCandidate) {
	c.Group, c.Removed = g.Name, j.Group(g.Name) == nil
	c.Version, c.Count = old.Version, old.CountInForce(g)
	if old.Sleeps(g) { // requests wake only the groups of the current version
		c.Count = 1
	}

	unproven := old.Rollout != nil && !old.Rollout.succeeded() && old.Rollout.covers(g.Name)
	switch p, fallback := old.Predecessor(g.Name), t.next.FallbackVersion(old, g.Name); {
	case p != nil:
		c.Version = p.Version
	case unproven && fallback != nil:
		c.Version = fallback.Version
	case unproven:
		count, version := t.workingSlots(old, g.Name)
		if c.Count = min(c.Count, count); c.Count > 0 {
			c.Version = version
		}
	}

	if v := t.next.JobVersion(j.Namespace, j.ID, c.Version); v != nil && v.Group(g.Name) != nil {
		c.from, c.traits = v, traitsOf(v.Group(g.Name))
	}
	return c
}

// workingSlots returns the count that includes every working allocation of a group without a stable version, and the
// newest version that one of them runs.
func (t *tx) workingSlots(j *Job, group string) (n int, version uint64) {
	for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
		unpromoted := a.Canary || a.JobVersion == j.Version && j.Rollout.awaitsPromotion(a)
		if a.TaskGroup != group || !a.IsToRun() || unpromoted {
			continue
		}
		if a.Serves() || !j.AddsSuccessor(group) && a.ClientStatus == ClientRunning {
			n, version = max(n, a.Index+1), max(version, a.JobVersion)
		}
	}
	return n, version
}

// groupTraits holds the names by which a group is recognized after it was renamed.
type groupTraits struct {
	services []string // service names and route keys
	volumes  []string // those that it writes to
	tasks    []string
}

// traitsOf returns the traits of a group. One that is nil or never runs has none.
func traitsOf(g *TaskGroup) (t groupTraits) {
	if g == nil || g.MaxCount() == 0 {
		return t
	}

	for _, s := range g.sharedServices() {
		t.services = append(t.services, s.Name)
		if s.Ingress != nil {
			t.services = append(t.services, s.Ingress.routeKeys()...)
		}
	}
	for _, v := range g.VolumeRequests() {
		if !v.ReadOnly {
			t.volumes = append(t.volumes, v.Source)
		}
	}
	for i := range g.Tasks {
		t.tasks = append(t.tasks, g.Tasks[i].Name)
	}
	return groupTraits{sortedSet(t.services), sortedSet(t.volumes), sortedSet(t.tasks)}
}

// How likely it is that a group takes over the work of another, in ascending order.
const (
	unrelated = iota
	addedTogether
	takesTask
	takesServiceOrVolume
)

// likeness rates a group with the traits has as the successor of c. had are its traits in the version of c, and kept
// are the traits of c in the new version.
func (c *predecessorCandidate) likeness(has, had, kept groupTraits, isNew bool) int {
	moves := func(names, has, had, kept []string) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			return inSorted(has, name) && !inSorted(had, name) && !inSorted(kept, name)
		})
	}

	switch {
	case moves(c.traits.services, has.services, had.services, kept.services):
		return takesServiceOrVolume
	case !c.Removed:
		return unrelated
	case moves(c.traits.volumes, has.volumes, had.volumes, nil):
		return takesServiceOrVolume
	case moves(c.traits.tasks, has.tasks, had.tasks, nil):
		return takesTask
	case isNew:
		return addedTogether
	}
	return unrelated
}

// matchSuccessors pairs a candidate with a group of j if either is the other's best match, and returns the candidates
// that have successors.
func matchSuccessors(j *Job, candidates []predecessorCandidate, isNew func(group string) bool) (out []Predecessor) {
	cache := map[*TaskGroup]groupTraits{}
	traits := func(g *TaskGroup) groupTraits {
		if _, known := cache[g]; !known {
			cache[g] = traitsOf(g)
		}
		return cache[g]
	}

	ratings := make([][]int, len(candidates))
	best := make([]int, len(j.TaskGroups))
	for i, c := range candidates {
		ratings[i] = make([]int, len(j.TaskGroups))
		kept := traits(j.Group(c.Group))
		if !c.Removed && slices.Equal(kept.services, c.traits.services) {
			continue
		}
		for k := range j.TaskGroups {
			if g := &j.TaskGroups[k]; g.RollsOut() && g.MaxCount() > 0 {
				ratings[i][k] = c.likeness(traits(g), traits(c.from.Group(g.Name)), kept, isNew(g.Name))
				best[k] = max(best[k], ratings[i][k])
			}
		}
	}

	for i, c := range candidates {
		for k, rating := range ratings[i] {
			if rating != unrelated && (rating == best[k] || rating == slices.Max(ratings[i])) {
				c.Successors = append(c.Successors, j.TaskGroups[k].Name)
			}
		}
		if len(c.Successors) > 0 {
			out = append(out, c.Predecessor)
		}
	}
	return out
}

// planSuccessor gives a new group its canaries and the scaled count of its predecessors, if any of them is running.
func (t *tx) planSuccessor(old, j *Job, g *TaskGroup) {
	running, scaled, canaryNodes := false, 1, 0
	for _, p := range j.Rollout.Predecessors {
		if p.Count == 0 || !slices.Contains(p.Successors, g.Name) {
			continue
		}
		running = true
		canaryNodes = max(canaryNodes, t.canaryNodes(j, &TaskGroup{Name: p.Group, Update: g.Update}))
		if s := old.Scaled[p.Group]; p.Removed && s.Count != s.Declared {
			scaled = max(scaled, p.Count)
		}
	}
	if !running {
		return
	}
	j.Rollout.Added = append(j.Rollout.Added, g.Name)

	if old.Group(g.Name) == nil {
		t.inheritCount(j, g, scaled)
		t.inheritScale(old, j, g)
	} else if t.next.Equivalent(old, j, g.Name) && old.Rollout.Ended() == j.Rollout.Ended() {
		return // its rollout continues
	}

	r := GroupRollout{Since: t.now, Count: g.Count, Canaries: min(g.Update.Canary, g.Count)}
	if OnEveryNode(j.Type) {
		r.Canaries = max(r.Canaries, canaryNodes)
	}
	j.Rollout.Groups[g.Name] = r
}

// inheritCount raises the count of a new group that has a scaling block. The message is stored, so its wording must not
// change.
func (t *tx) inheritCount(j *Job, g *TaskGroup, count int) {
	if g.Scaling == nil || g.Scaling.clamp(count) <= g.Count {
		return
	}

	declared := g.Count
	g.Count = g.Scaling.clamp(count)
	t.recordScale(j, g.Name, GroupScale{Declared: declared}, ScalingEvent{
		From: declared, To: g.Count, By: ScaledByJob, Message: fmt.Sprintf("version %d was registered", j.Version),
	})
}

// inheritScale gives a new group the task sizes that vertical scaling has set in the groups that it replaces, and the
// count that a user has set.
func (t *tx) inheritScale(old, j *Job, g *TaskGroup) {
	s, scaled := j.Scaled[g.Name]
	if !scaled {
		s.Declared = g.Count
	}

	for _, p := range j.Rollout.Predecessors {
		if !slices.Contains(p.Successors, g.Name) {
			continue
		}
		s.Tasks = append(s.Tasks, scalesInForce(old.Scaled[p.Group].Tasks, g)...)
		if o := old.ActiveOverride(p.Group, t.now); o != nil && p.Removed && g.Scaling.Automatic() {
			s.Override = o
		}
	}

	if len(s.Tasks) > 0 || s.Override != nil {
		t.recordScale(j, g.Name, s, ScalingEvent{From: g.Count, To: g.Count})
	}
}
