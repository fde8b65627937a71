package sched

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// A job that runs on every node has a slot for each: an index stands for a node as long as an allocation there is
// remembered. So roll-outs, budgets and retries are those of other jobs; only where an allocation goes is settled.

// everywhere are the slots of a group that runs on every node.
type everywhere struct {
	slots   map[string]int // positions among the group's slots, by node
	at      map[int]int    // nodes' places in the fleet, by index
	crowded []slot         // without an allocation, and without room for one: they hold up nobody
	left    []*state.Alloc // that stay on nodes without a slot
	lacking map[int]bool   // places of the nodes that explanations are about
}

// onEveryNode gives a group a slot on each node that the version in force is for.
func (g *groupDiff) onEveryNode(d *jobDiff) {
	g.every = &everywhere{slots: map[string]int{}, at: map[int]int{}}
	g.slots = nil
	if g.ask.group.Count == 0 {
		return
	}
	to, other := g.ask, g.stable
	if other != nil && !g.rolls() {
		to, other = other, to
	}
	wanted, either := d.suiting(to), d.suiting(other)
	index := d.indexes(g.ask.group.Name)
	for pos, n := range d.leaving.fleet.nodes {
		if !wanted(pos) {
			continue
		}
		s := slot{index: index(n.node.ID)}
		if other != nil && !either(pos) {
			s.only = to
		}
		g.every.slots[n.node.ID] = len(g.slots)
		g.every.at[s.index] = pos
		g.slots = append(g.slots, s)
	}
}

// sameNodes reports whether no node has come, gone or changed.
func (f *fleet) sameNodes(old *fleet) bool {
	return slices.EqualFunc(f.nodes, old.nodes, func(a, b *fleetNode) bool { return a.node == b.node })
}

// suiting returns what tells whether a version of a group is for a node, however much is free there.
func (d *jobDiff) suiting(a *ask) func(pos int) bool {
	classes := map[int]bool{}
	return func(pos int) bool {
		n := d.siteAt(pos)
		if !n.ready() {
			return false
		}
		suits, known := classes[n.fleetNode.class]
		if !known {
			suits = a.suits(n)
			classes[n.fleetNode.class] = suits
		}
		return suits && a.offered(n)
	}
}

func (d *jobDiff) siteAt(pos int) *site {
	return &site{vacancy: d.leaving.fleet.vacancy(pos), pos: pos, now: d.now}
}

// offered reports whether a node has what a group asks for by name: volumes, devices, unique attributes.
func (a *ask) offered(n *site) bool {
	for i := range a.volumes {
		if lacksVolume(a, &a.volumes[i], n) != nil {
			return false
		}
	}
	for i := range a.devices {
		if a.devices[i].trouble(&n.node.Resources, nil) != "" {
			return false
		}
	}
	return len(failedChecks(a.uniques, n.node)) == 0
}

// indexes returns what gives each node its index in a group: that of its allocations, or else the lowest that is free.
func (d *jobDiff) indexes(group string) func(node string) int {
	of, taken := map[string]int{}, map[int]bool{}
	for _, live := range []bool{true, false} { // an old plan may have given an index a second time
		for a := range d.snap.AllocsByJob(d.job.Namespace, d.job.ID) {
			if _, has := of[a.NodeID]; a.TaskGroup == group && d.snap.Live(a) == live && !has && !taken[a.Index] {
				of[a.NodeID], taken[a.Index] = a.Index, true
			}
		}
	}
	next := 0
	return func(node string) int {
		index, has := of[node]
		if !has {
			for taken[next] {
				next++
			}
			index, taken[next] = next, true
		}
		return index
	}
}

// slotOf is the slot that an allocation is in, nil for none.
func (g *groupDiff) slotOf(a *state.Alloc) *slot {
	i := a.Index
	if g.every != nil {
		at, there := g.every.slots[a.NodeID]
		i = at
		if !there {
			return nil
		}
	}
	if i < 0 || i >= len(g.slots) {
		return nil
	}
	return &g.slots[i]
}

// remains decides about an allocation on a node that takes no new one of its group. It stays, unless there is a reason.
func (g *groupDiff) remains(d *jobDiff, a *state.Alloc) {
	if a.TerminalDesired() {
		return
	}
	if why := g.whyNot(d, a); why != "" {
		d.stops = append(d.stops, stop{a, why})
	} else {
		g.every.left = append(g.every.left, a)
		if !a.TerminalClient() {
			d.live = append(d.live, a)
		}
	}
}

func (g *groupDiff) whyNot(d *jobDiff, a *state.Alloc) string {
	n := d.snap.Node(a.NodeID)
	switch {
	case g.ask.group.Count == 0:
		return fmt.Sprintf("count of group %s was lowered", a.TaskGroup)
	case n == nil:
		return "its node was removed from the cluster"
	case n.Status == state.NodeStatusDown && d.now >= n.StatusUpdatedAt+int64(garbageNodeAfter):
		return fmt.Sprintf("its node has been down for %s", garbageNodeAfter)
	case a.TerminalClient() || n.Status != state.NodeStatusReady: // it is remembered, and runs on when the node returns
		if n.Status == state.NodeStatusDown {
			d.due = earlier(d.due, n.StatusUpdatedAt+int64(garbageNodeAfter))
		}
		return ""
	case a.Migrate:
		return "stopped at the request of a user"
	case n.Drain != nil:
		return d.whyDrained(a, n.Drain)
	case (a.JobVersion != d.job.Version || a.InPlace > 0) && (g.stable == nil || g.rolls()) && !g.ask.admits(n):
		return fmt.Sprintf("job version %d is not for its node", d.job.Version)
	}
	return ""
}

// whyDrained has what serves a node leave it last, and what runs to its end stay until the deadline.
func (d *jobDiff) whyDrained(a *state.Alloc, drain *state.Drain) string {
	switch {
	case drain.Spares(a):
		return ""
	case state.RunsToEnd(a.JobType) && drain.Deadline != 0 && drain.Deadline <= d.now:
		return "the deadline of its node's drain has passed"
	case state.RunsToEnd(a.JobType):
		if drain.Deadline != 0 {
			d.due = earlier(d.due, drain.Deadline)
		}
		return ""
	}
	for other := range d.snap.AllocsByNode(a.NodeID) {
		if other.JobType != state.JobTypeSystem && !other.TerminalClient() {
			d.lingers = true
			return ""
		}
	}
	return "its node is drained"
}

// setAside takes the nodes without room out of the group's slots.
func (g *groupDiff) setAside(d *jobDiff) {
	if g.every == nil {
		return
	}
	var roomy []slot
	for _, s := range g.slots {
		if len(s.live) == 0 && s.leaving == nil && !g.want(d, &s).fits(d.siteAt(g.every.at[s.index])) {
			g.every.crowded = append(g.every.crowded, s)
		} else {
			roomy = append(roomy, s)
		}
	}
	g.slots = roomy
}

// askAnyway has the nodes without room be tried: the answer says what they lack.
func (g *groupDiff) askAnyway(d *jobDiff) {
	for i := range g.every.crowded {
		s := &g.every.crowded[i]
		g.request(d, request{index: s.index, ask: g.want(d, s)}, s.ended)
	}
}

// chooseTrials chooses the nodes that try a new version until it is promoted: those that have it, or are about to, stay
// chosen.
func (g *groupDiff) chooseTrials(d *jobDiff) {
	if !g.ro.Canarying() || g.status != state.RolloutRunning {
		return
	}
	left := g.ro.Canaries
	for _, begun := range []bool{true, false} {
		for i := range g.slots {
			s := &g.slots[i]
			has := len(s.live) == 0 || d.is(s.live[0], d.job)
			if left > 0 && g.mayTry(s) && has == begun {
				s.trial = true
				left--
			}
		}
	}
}

// mayTry reports whether a node may try a new version: it is for both, and the node has run the old one.
func (g *groupDiff) mayTry(s *slot) bool { return s.only == nil && !s.fresh() }

// fresh reports whether there never was an allocation in the slot.
func (s *slot) fresh() bool { return len(s.live) == 0 && s.ended == nil && !s.past }

// rollsIn is rolls for one slot.
func (g *groupDiff) rollsIn(s *slot) bool { return g.rolls() || s.trial }

// spares reports whether a node has just joined, and another one is to prove the wanted version.
func (g *groupDiff) spares(s *slot) bool { return g.every != nil && s.fresh() && g.ro.Best == 0 }

// fixed is the version that a slot is to have whatever else goes on, nil for none.
func (g *groupDiff) fixed(s *slot) *ask {
	if s.only == nil && g.every != nil && g.ro.Canarying() && g.status == state.RolloutFailed {
		return g.stable // nothing is left of a version that nobody has promoted
	}
	return s.only
}

// onTrial counts the nodes that try a new version as its canaries.
func (s *standing) onTrial(g *groupDiff) {
	may := 0
	for i := range g.slots {
		if g.mayTry(&g.slots[i]) {
			may++
		}
	}
	s.ready, s.good = s.good, 0
	if s.ready > 0 && s.ready >= may {
		s.ready = g.ro.Canaries
	}
}

// everywhere notes where the allocations of a group go that runs on every node.
func (p *presence) everywhere(g *groupDiff) {
	if g.every == nil {
		return
	}
	if p.every == nil {
		p.every = map[string]*everywhere{}
	}
	p.every[g.ask.group.Name] = g.every
}

// find returns the one node that a request may go to, -1 when there is no room.
func (e *everywhere) find(s *search, r *request) int {
	pos, there := e.at[r.index]
	if !there {
		return -1
	}
	s.slot, s.looked = r.index+1, false
	by := 0
	if r.stop != nil && r.kind != missing {
		by = 1
	}
	s.presence.add(s.ask.group.Name, pos, -by)
	if s.possible(pos) {
		return pos
	}
	s.presence.add(s.ask.group.Name, pos, by)
	return -1
}

// whyNoOther is why a node takes no other allocation of a group that runs on every node, where none is missing.
// rejected is why it could not take one.
func (s *search) whyNoOther(pos int, rejected []reason) []reason {
	if len(rejected) == 0 || s.presence.nodes[s.ask.group.Name][pos] > 0 {
		return []reason{hasOwn{}}
	}
	return rejected
}

// setLeft has an explanation count only allocations on nodes that have a slot, and name the others.
func (g *groupDiff) setLeft(e *state.GroupExplanation) {
	if g.every == nil {
		return
	}
	for _, a := range g.every.left {
		e.Left = append(e.Left, a.ID)
		if !a.TerminalClient() {
			e.Placed--
		}
	}
}

// wanted is how many allocations the group is to have.
func (g *groupDiff) wanted() int {
	if g.every == nil {
		return len(g.slots)
	}
	return len(g.slots) + len(g.every.crowded)
}

// hasOwn is the reason of a node that runs the group.
type hasOwn struct{}

func (hasOwn) filter() string                     { return filterEveryNode }
func (hasOwn) text(a *ask) string                 { return "runs it, or is about to" }
func (hasOwn) remedy(*ask, []*site) (string, int) { return "", 0 }

// howOnNodes says in one sentence how the nodes get another version.
func (g *groupDiff) howOnNodes() string {
	nodes, most := len(g.slots), g.ask.group.Update.MaxParallel
	switch {
	case state.RunsToEnd(g.ask.job.Type) || most == 0:
		return "on all nodes at once"
	case g.ro.Canarying():
		return fmt.Sprintf("on %d of %d nodes, until it is promoted", g.ro.Canaries, nodes)
	}
	return fmt.Sprintf("%d of %d nodes at a time, old before new", min(most, nodes), nodes)
}
