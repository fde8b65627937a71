package sched

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/sched/internal/garbage"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status"
)

// A system or sysbatch job has one slot per node. An index stays tied to a node as long as an allocation on that node
// is in the state. Rollouts, budgets and rescheduling therefore work as for other jobs, except that each slot's node is
// fixed.

// systemSlots holds the slots of a group that runs on every node.
type systemSlots struct {
	slots      map[string]int // index into groupDiff.slots, by node ID
	positions  map[int]int    // fleet position, by allocation index
	full       []slot         // empty slots on full nodes; they do not block the rollout
	slotless   []*state.Alloc // allocations that stay on nodes without a slot
	unmatched  []string       // IDs of the working nodes that an older version uses, and the desired one cannot
	unplacedOn map[int]bool   // positions of the nodes that explanations cover
	past       bool           // see isPastRun
}

// initSystemSlots gives a group one slot on each node that matches the version in effect.
func (g *groupDiff) initSystemSlots(d *jobDiff) {
	g.system = &systemSlots{slots: map[string]int{}, positions: map[int]int{}, past: d.isPastRun()}
	g.slots = nil
	if g.spec.group.Count == 0 || g.system.past {
		return
	}
	to, other := g.spec, g.fallback
	if other != nil && !g.rolling() {
		to, other = other, to
	}
	wanted, either := d.nodeMatcher(to), d.nodeMatcher(other)
	index := d.indexAssigner(g.spec.group.Name)
	for pos, n := range d.evacuations.fleet.nodes {
		if !wanted(pos) {
			continue
		}
		s := slot{index: index(n.node.ID)}
		if other != nil && !either(pos) {
			s.onlySpec = to
		}
		g.system.slots[n.node.ID] = len(g.slots)
		g.system.positions[s.index] = pos
		g.slots = append(g.slots, s)
	}
}

// sameNodes reports whether no node has been added, removed or changed.
func (f *fleet) sameNodes(old *fleet) bool {
	return slices.EqualFunc(f.nodes, old.nodes, func(a, b *fleetNode) bool { return a.node == b.node })
}

// nodeMatcher returns a function that reports whether a node matches a version of a group, ignoring free resources.
func (d *jobDiff) nodeMatcher(spec *groupSpec) func(pos int) bool {
	classes := map[int]bool{}
	return func(pos int) bool {
		n := d.candidateAt(pos)
		if !n.ready() {
			return false
		}
		matches, known := classes[n.fleetNode.class]
		if !known {
			matches = spec.matchesClass(n)
			classes[n.fleetNode.class] = matches
		}
		return matches && spec.providedBy(n)
	}
}

func (d *jobDiff) candidateAt(pos int) *candidateNode {
	return d.evacuations.fleet.candidateAt(pos)
}

// providedBy reports whether a node has the volumes, devices and unique attributes that the group requires.
func (spec *groupSpec) providedBy(n *candidateNode) bool {
	for i := range spec.volumes {
		if r := &spec.volumes[i]; volumeReason(spec, r, n) != nil || staysElsewhere(spec, r, n) {
			return false
		}
	}
	for i := range spec.devices {
		if spec.devices[i].problem(&n.node.Resources, nil) != "" {
			return false
		}
	}
	return len(failedChecks(spec.uniqueChecks, n.node)) == 0
}

// indexAssigner returns a function that gives each node its index in a group: the index of its allocations, or else the
// lowest free one.
func (d *jobDiff) indexAssigner(group string) func(node string) int {
	byNode, taken := map[string]int{}, map[int]bool{}
	for _, live := range []bool{true, false} { // an old plan may have assigned an index twice
		for a := range d.allocs() {
			if _, has := byNode[a.NodeID]; a.TaskGroup == group && d.snap.Live(a) == live && !has && !taken[a.Index] {
				byNode[a.NodeID], taken[a.Index] = a.Index, true
			}
		}
	}
	next := 0
	return func(node string) int {
		index, has := byNode[node]
		if !has {
			for taken[next] {
				next++
			}
			index, taken[next] = next, true
		}
		return index
	}
}

// slotOf returns the slot of an allocation, or nil.
func (g *groupDiff) slotOf(a *state.Alloc) *slot {
	i := a.Index
	if g.system != nil {
		at, ok := g.system.slots[a.NodeID]
		i = at
		if !ok {
			return nil
		}
	}
	if i < 0 || i >= len(g.slots) {
		return nil
	}
	return &g.slots[i]
}

// handleSlotless handles an allocation on a node that has no slot in its group. The allocation stays unless
// slotlessStopReason returns a reason.
func (g *groupDiff) handleSlotless(d *jobDiff, a *state.Alloc) {
	if a.TerminalDesired() {
		return
	}

	n := d.snap.Node(a.NodeID)
	usable := n != nil && n.TakesWork()
	if usable && d.snap.Live(a) && (!d.runsVersion(a, g.spec.job) || d.misplaced(a, g.spec)) {
		g.system.unmatched = append(g.system.unmatched, a.NodeID)
	}

	switch reason := g.slotlessStopReason(d, a); {
	case reason.stops() && n != nil && n.Drain != nil: // no other node takes over its work
		d.forceStop(a, reason)
	case reason.stops():
		d.addStop(a, reason)
	default:
		g.system.slotless = append(g.system.slotless, a)
		if !a.TerminalClient() {
			d.live = append(d.live, a)
		}
	}
}

func (g *groupDiff) slotlessStopReason(d *jobDiff, a *state.Alloc) stopReason {
	n := d.snap.Node(a.NodeID)
	switch {
	case g.system.past:
	case g.spec.group.Count == 0:
		return countWasLowered(a.TaskGroup)
	case n == nil:
		return because("its node was removed from the cluster")
	case n.Status == state.NodeStatusDown:
		return g.downStopReason(d, a, n)
	case g.finishedOnExcludedNode(d, a, n):
		return d.excludedStopReason()
	case a.TerminalClient() || n.Status != state.NodeStatusReady: // keep it until the node returns
		return stopReason{}
	case a.MustMigrate():
		return because("stopped at a user's request")
	case n.Drain != nil:
		return d.drainStopReason(a, n.Drain)
	case (a.JobVersion != d.job.Version || a.InPlace > 0) && (g.fallback == nil || g.rolling()) && !g.spec.admits(n),
		g.leftBehind(d, a):
		return d.excludedStopReason()
	}
	return stopReason{}
}

// excludedStopReason stops an allocation on a node that the job no longer matches, and so must not wait for.
func (d *jobDiff) excludedStopReason() stopReason {
	reason := because("its node does not match job version %d", d.job.Version)
	if state.RunsToEnd(d.job.Type) {
		reason.cause.Code = cause.NodeExcluded
	}
	return reason
}

// downStopReason gives up an allocation once its node has been down for long, or is removed.
func (g *groupDiff) downStopReason(d *jobDiff, a *state.Alloc, n *state.Node) stopReason {
	isRun := status.IsRun(d.job)
	hasFailed := a.ClientStatus == state.ClientFailed && g.spec.group.ReschedulePolicy.Exhausted(a)
	switch {
	case !state.RunsToEnd(d.job.Type):
	case isRun && (hasFailed || a.ClientStatus == state.ClientComplete):
		return stopReason{} // it is part of the run's result
	case isRun && d.snap.WasRemoved(n.ID):
		return stopReason{"its node was removed from the cluster", state.StopCause{Code: cause.NodeDown}}
	case isRun:
	case len(g.slots) == 0 && a.ClientStatus == state.ClientComplete && d.sameTasks(a, g.spec.job):
		return stopReason{} // it may be the only record that the job has run
	case d.snap.WasRemoved(n.ID):
		return because("its node was removed from the cluster")
	case d.sameTasks(a, g.spec.job):
		return stopReason{} // the node may return, and must then run the job only if it has not done so
	}

	if !d.hasLasted(n.StatusUpdatedAt, garbage.NodeAfter) {
		return stopReason{}
	}

	reason := because("its node has been down for %s", garbage.NodeAfter)
	if isRun {
		reason.cause.Code = cause.NodeDown // see status.WasAbandoned
	}
	return reason
}

// finishedOnExcludedNode reports whether a sysbatch allocation has finished outdated tasks on a node that cannot run
// the current ones. The job must not wait for that node.
func (g *groupDiff) finishedOnExcludedNode(d *jobDiff, a *state.Alloc, n *state.Node) bool {
	finished := state.RunsToEnd(a.JobType) && a.TerminalClient()
	if !finished || n.Status != state.NodeStatusReady || d.sameTasks(a, g.spec.job) {
		return false
	}
	return !g.spec.admits(n) || g.leftBehind(d, a)
}

// leftBehind reports whether an allocation has outdated tasks, and its node lacks a volume or a device for the version
// that has been deployed to other nodes.
func (g *groupDiff) leftBehind(d *jobDiff, a *state.Alloc) bool {
	deployed := g.fallback == nil && len(g.slots) > 0
	pos := d.evacuations.fleet.position(a.NodeID)
	return deployed && pos >= 0 && !d.sameTasks(a, g.spec.job) && !g.spec.providedBy(d.candidateAt(pos))
}

// drainStopReason returns why a system allocation on a draining node must stop now, or no reason. System allocations
// stop after all others, and sysbatch allocations may run until the deadline.
func (d *jobDiff) drainStopReason(a *state.Alloc, drain *state.Drain) stopReason {
	switch {
	case drain.Spares(a):
		return stopReason{}
	case state.RunsToEnd(a.JobType) && d.isOverdue(drain):
		return because("the drain deadline of its node has passed")
	case state.RunsToEnd(a.JobType):
		return stopReason{}
	}
	for other := range d.snap.AllocsByNode(a.NodeID) {
		if other.JobType != state.JobTypeSystem && !other.TerminalClient() && d.snap.AllocPlugins(other) == nil {
			d.retryAlways = true
			return stopReason{}
		}
	}
	if d.keepsPlugin(a, drain) {
		return stopReason{}
	}
	return because("its node is draining")
}

// keepsPlugin reports whether an allocation on a draining node must keep running because it is a CSI plugin that has
// yet to unmount or detach a volume there. Only the unmount outlasts the deadline, since another controller can detach.
func (d *jobDiff) keepsPlugin(a *state.Alloc, drain *state.Drain) bool {
	overdue := drain.Deadline != 0 && drain.Deadline <= d.now
	keep := d.snap.PluginUser(a) != nil || !overdue && d.snap.DetachesVolume(a)
	d.retryAlways = d.retryAlways || keep
	return keep
}

// isAbandoned reports whether a run has given up the slot's node. That node may have done the work.
func (s *slot) isAbandoned() bool { return s.stopped != nil && status.WasAbandoned(s.stopped) }

// excludeFullNodes removes the empty slots of nodes without capacity from the group's slots.
func (g *groupDiff) excludeFullNodes(d *jobDiff) {
	if g.system == nil {
		return
	}
	var withCapacity []slot
	for _, s := range g.slots {
		empty := len(s.live) == 0 && s.stopping == nil && g.result(d, &s) == nil && !s.isAbandoned()
		if empty && g.isFull(d, &s) {
			g.system.full = append(g.system.full, s)
		} else {
			withCapacity = append(withCapacity, s)
		}
	}
	g.slots = withCapacity
}

// isFull reports whether an empty slot's node has no capacity for the group. A node that has lost the old version
// during a deployment is not full if that version fits again.
func (g *groupDiff) isFull(d *jobDiff, s *slot) bool {
	pos := g.system.positions[s.index]
	heals := g.hasNewVersion() && !s.unused() && g.mayRunOlder(d, s) && g.fallback.fits(d.candidateAt(pos))
	return !heals && !d.mayDisplaceOn(pos) && !g.targetSpec(d, s).fits(d.candidateAt(pos))
}

// noteUnmatched handles an update that matches no node. The nodes of the old allocations count as full, so that the job
// is blocked and explanations show why.
func (g *groupDiff) noteUnmatched(d *jobDiff) {
	if g.system == nil {
		return
	}
	if state.RunsToEnd(d.job.Type) || g.spec.group.Count == 0 || g.retained || len(g.slots) > 0 {
		g.system.unmatched = nil
		return
	}

	// The older version may be between two allocations on each of its nodes.
	if len(g.system.unmatched) == 0 && g.status == state.RolloutRunning {
		for a := range d.allocs() {
			n := d.snap.Node(a.NodeID)
			excluded := a.TaskGroup == g.spec.group.Name && n != nil && n.TakesWork() && !g.spec.admits(n)
			if excluded && !slices.Contains(g.system.unmatched, n.ID) {
				g.system.unmatched = append(g.system.unmatched, n.ID)
			}
		}
	}
	if len(g.system.full) > 0 {
		return
	}

	indexOf := d.indexAssigner(g.spec.group.Name)
	for _, nodeID := range g.system.unmatched {
		index := indexOf(nodeID)
		g.system.positions[index] = d.evacuations.fleet.position(nodeID)
		g.system.full = append(g.system.full, slot{index: index, onlySpec: g.spec})
	}
}

// requestOnFullNodes requests placements on the full nodes as well, so that explanations show what they lack.
func (g *groupDiff) requestOnFullNodes(d *jobDiff) {
	for i := range g.system.full {
		s := &g.system.full[i]
		g.addRequest(d, request{index: s.index, spec: g.targetSpec(d, s)}, s.terminal)
	}
}

// chooseCanaryNodes chooses the nodes that run a new version until it is promoted. Nodes that already run it, or are
// about to, stay chosen.
func (g *groupDiff) chooseCanaryNodes(d *jobDiff) {
	if !g.rollout.Canarying() || g.status != state.RolloutRunning {
		return
	}
	left := g.rollout.Canaries
	for _, started := range []bool{true, false} {
		for i := range g.slots {
			s := &g.slots[i]
			has := len(s.live) == 0 || d.runsVersion(s.live[0], d.job)
			if g.added { // most of its slots are empty
				has = len(s.live) > 0 || !d.retainedServes(g.system.positions[s.index])
			}
			if left > 0 && g.canBeCanary(s) && has == started {
				s.canaryNode = true
				left--
			}
		}
	}
}

// canBeCanary reports whether a slot's node matches both versions and has run the old one.
func (g *groupDiff) canBeCanary(s *slot) bool { return s.onlySpec == nil && (g.added || !s.unused()) }

// unused reports whether the slot has never had an allocation.
func (s *slot) unused() bool { return len(s.live) == 0 && s.terminal == nil && !s.hadStop }

// rollingIn is like rolling for one slot.
func (g *groupDiff) rollingIn(s *slot) bool { return g.rolling() || s.canaryNode }

// sparesNewNode reports whether a slot's node has just joined and should leave it to another node to try the desired
// version first.
func (g *groupDiff) sparesNewNode(s *slot) bool {
	return g.system != nil && s.unused() && g.rollout.Best == 0
}

// forcedSpec returns the version that a slot must run regardless of the rollout's progress, or nil.
func (g *groupDiff) forcedSpec(s *slot) *groupSpec {
	if s.onlySpec == nil && g.system != nil && g.rollout.Canarying() && g.status == state.RolloutFailed {
		return g.fallback // a failed version that was never promoted is removed completely
	}
	return s.onlySpec
}

// countCanaryNodes counts the nodes that run the new version as canaries.
func (p *groupProgress) countCanaryNodes(g *groupDiff) {
	eligible := 0
	for i := range g.slots {
		if g.canBeCanary(&g.slots[i]) {
			eligible++
		}
	}
	p.healthyCanaries, p.healthy = p.healthy, 0
	if p.healthyCanaries > 0 && p.healthyCanaries >= eligible {
		p.healthyCanaries = g.rollout.Canaries
	}
}

// addSystemSlots records the fixed nodes of a group that runs on every node.
func (jl *jobLayout) addSystemSlots(g *groupDiff) {
	if g.system == nil {
		return
	}
	if jl.system == nil {
		jl.system = map[string]*systemSlots{}
	}
	jl.system[g.spec.group.Name] = g.system
}

// find returns the position of the request's node, or -1 if the allocation does not fit there.
func (ss *systemSlots) find(s *search, r *request) int {
	pos, ok := ss.positions[r.index]
	if !ok {
		return -1
	}
	s.slot, s.scanned = r.index+1, false
	delta := 0
	if r.stop != nil && r.kind != requestMissing {
		delta = 1
	}
	s.layout.add(s.spec.group.Name, pos, -delta)
	if s.feasible(pos) {
		return pos
	}
	s.layout.add(s.spec.group.Name, pos, delta)
	return -1
}

// systemNodeReasons returns why a node that needs no allocation of a system group gets none. rejected holds the reasons
// from the filters.
func (s *search) systemNodeReasons(pos int, rejected []reason) []reason {
	if len(rejected) == 0 || s.layout.nodes[s.spec.group.Name][pos] > 0 {
		return []reason{alreadyPlaced{}}
	}
	return rejected
}

// explainSlotless lists the allocations on nodes without a slot in e, and excludes them from the placed count.
func (g *groupDiff) explainSlotless(e *state.GroupExplanation) {
	if g.system == nil {
		return
	}
	for _, a := range g.system.slotless {
		e.Left = append(e.Left, a.ID)
		if !a.TerminalClient() {
			e.Placed--
		}
	}
}

// desiredCount returns the number of allocations that the group should have.
func (g *groupDiff) desiredCount() int {
	if g.system == nil {
		return len(g.slots)
	}
	return len(g.slots) + len(g.system.full)
}

// alreadyPlaced rejects a node that already has an allocation of a system group.
type alreadyPlaced struct{}

func (alreadyPlaced) filter() string { return filterEveryNode }
func (alreadyPlaced) text(spec *groupSpec) string {
	return "node already has an allocation, or is about to get one"
}
func (alreadyPlaced) remedy(*groupSpec, []*candidateNode) (string, int) { return "", 0 }

// describeSystemStrategy describes how the nodes of a system group are updated.
func (g *groupDiff) describeSystemStrategy() string {
	nodes, limit := len(g.slots), g.spec.group.Update.MaxParallel
	switch {
	case state.RunsToEnd(g.spec.job.Type) || limit == 0:
		return "Updates all nodes at the same time."
	case g.rollout.Canarying():
		return fmt.Sprintf("Updates %d of %d nodes as canaries, then %s.", g.rollout.Canaries, nodes,
			describePromotion(g.spec.job))
	}
	return fmt.Sprintf("Updates %d of %d nodes at a time, old before new.", min(limit, nodes), nodes)
}

// isPastRun reports whether a job is a finished run that is stored only as an outcome. A sysbatch run would otherwise
// start on each node that joins or returns, long after its scheduled time.
func (d *jobDiff) isPastRun() bool {
	j := d.job
	finished := status.IsRun(j) && j.Blocked == nil && d.snap.JobStatus(j) == state.JobStatusDead
	return finished && d.now >= status.FinishedAt(d.snap, j)+int64(j.Kept())
}
