package sched

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// What one answer of ExplainNode may cost.
const (
	maxNodeGroups = 200     // groups that are held against the node
	maxNodeAllocs = 100_000 // allocations that are counted for their limits
	maxMore       = 10_000  // allocations of one group that are said to fit: more than a group may have
)

// nodeWhy is one answer in the making.
type nodeWhy struct {
	snap   *state.Snapshot
	fleet  *fleet
	node   site
	here   map[state.JobKey]map[string]int // live allocations on the node
	allocs int                             // counted so far
}

// ExplainNode answers what could still fit on a node: what is free, why blocked jobs do not fit, and how many more
// allocations of each group would. It returns nil when there is no such node.
func ExplainNode(snap *state.Snapshot, id string, now int64) *state.NodeExplanation {
	n := snap.Node(id)
	if n == nil {
		return nil
	}
	f := newFleet(snap)
	pos := f.position(id)
	w := &nodeWhy{
		snap: snap, fleet: f, node: site{vacancy: f.vacancy(pos), pos: pos, now: now},
		here: map[state.JobKey]map[string]int{},
	}
	for a := range snap.AllocsByNode(id) {
		if snap.Live(a) && !a.TerminalDesired() {
			key := state.JobKey{Namespace: a.Namespace, ID: a.JobID}
			if w.here[key] == nil {
				w.here[key] = map[string]int{}
			}
			w.here[key][a.TaskGroup]++
		}
	}
	e := &state.NodeExplanation{
		NodeID: n.ID, NodeName: n.Name, Status: n.Status, SchedulingEligibility: n.Eligibility,
		Total: roomView(roomOf(&n.Resources), &n.Resources, nil, nil),
		Free:  roomView(w.node.room, &n.Resources, w.node.claims, w.node.ports),
	}
	for _, f := range []filter{statusFilter{}, eligibilityFilter{}} {
		for _, r := range f.rejects(nil, &w.node) {
			e.Problems = append(e.Problems, sentence(r, nil, &w.node))
		}
	}
	if w.node.held(now) {
		e.Problems = append(e.Problems, "flapping: "+w.node.whyHeld(now))
	}
	w.groups(e)
	return e
}

// roomView shows an amount of everything; nothing is taken where taken and ports are nil.
func roomView(r room, of *state.NodeResources, taken *claims, ports *state.PortSet) state.NodeRoom {
	out := state.NodeRoom{CPU: r.CPU, MemoryMB: r.MemoryMB, DiskMB: r.DiskMB, Cores: len(taken.freeCores(of))}
	if lo, hi := max(1, of.MinDynamicPort), min(65535, of.MaxDynamicPort); hi >= lo {
		out.DynamicPorts = hi - lo + 1 - ports.TakenBetween(lo, hi)
	}
	for i := range of.Devices {
		d := &of.Devices[i]
		free := len(taken.freeInstances(d))
		out.Devices = append(out.Devices, state.DeviceRoom{ID: d.ID(), Instances: free, Shared: d.Shared})
	}
	return out
}

// groups holds the groups of all jobs against the node: those that are blocked first, then by priority.
func (w *nodeWhy) groups(e *state.NodeExplanation) {
	var jobs []*state.Job
	for j := range w.snap.Jobs() {
		if !j.Stop {
			jobs = append(jobs, j)
		}
	}
	slices.SortStableFunc(jobs, func(a, b *state.Job) int {
		blocked := constraint.Sign(a.Blocked != nil && b.Blocked == nil, a.Blocked == nil && b.Blocked != nil)
		return cmp.Or(blocked, cmp.Compare(b.Priority, a.Priority))
	})
	seen := 0
	for _, j := range jobs {
		if seen += len(j.TaskGroups); seen > maxNodeGroups || w.allocs > maxNodeAllocs {
			e.LeftOut += len(j.TaskGroups)
			continue
		}
		for _, fit := range w.job(j) {
			if fit.Unplaced > 0 {
				e.Blocked = append(e.Blocked, fit)
			} else {
				e.Groups = append(e.Groups, fit)
			}
		}
	}
}

// job holds the groups of one job against the node.
func (w *nodeWhy) job(j *state.Job) []state.NodeFit {
	var asks []*ask
	limited := false
	for i := range j.TaskGroups {
		a := newAsk(j, &j.TaskGroups[i]).in(w.snap)
		asks = append(asks, a)
		limited = limited || len(a.limits) > 0
	}
	n := w.node
	n.presence = newPresence(w.fleet, asks)
	n.presence.snap = w.snap
	if limited {
		for a := range w.snap.AllocsByJob(j.Namespace, j.ID) {
			w.allocs++
			if w.snap.Live(a) && !a.TerminalDesired() {
				n.presence.add(a.TaskGroup, w.fleet.position(a.NodeID), 1)
			}
		}
	}
	var out []state.NodeFit
	for _, a := range asks {
		fit := state.NodeFit{
			Namespace: j.Namespace, JobID: j.ID, TaskGroup: a.group.Name,
			Here: w.here[state.JobKey{Namespace: j.Namespace, ID: j.ID}][a.group.Name],
		}
		if j.Blocked != nil {
			fit.Unplaced = j.Blocked.Groups[a.group.Name]
		}
		for _, r := range a.rejections(&n) {
			fit.Failed = append(fit.Failed, sentence(r, a, &n))
			fit.LimitedBy = cmp.Or(fit.LimitedBy, r.filter())
		}
		if len(fit.Failed) == 0 {
			fit.More, fit.LimitedBy = a.more(&n)
		}
		if state.OnEveryNode(j.Type) && fit.Here+fit.More > 1 {
			fit.More = max(0, 1-fit.Here)
			fit.LimitedBy = filterEveryNode
		}
		out = append(out, fit)
	}
	return out
}

// more is how many allocations of a group fit beside what is on a node, and what ends it.
func (a *ask) more(n *site) (most int, by string) {
	most = maxMore
	least := func(filter string, fit int) {
		if fit < most {
			most, by = fit, filter
		}
	}
	want, of := a.on(n.node), &n.node.Resources
	least(filterCPU, times(want.CPU, n.room.CPU))
	least(filterMemory, times(want.MemoryMB, n.room.MemoryMB))
	least(filterDisk, times(want.DiskMB, n.room.DiskMB))
	least(filterCores, times(a.cores, len(n.claims.freeCores(of))))
	if len(a.static) > 0 {
		least(filterPort, 1)
	}
	if a.dynamic > 0 {
		least(filterPort, times(a.dynamic, freeDynamic(a, n.node, n.ports)))
	}
	for _, l := range a.limits {
		there, _ := n.presence.counted(l, n.pos)
		least(l.filter(), l.max-there)
	}
	if len(a.devices) > 0 {
		least(filterDevice, timesDevices(a, of, n.claims, most))
	}
	return most, by
}

// times is how often an ask goes into what is free.
func times(want, free int) int {
	if want <= 0 {
		return math.MaxInt
	}
	return free / want
}

// timesDevices is how many allocations can have their devices, limit at most: devices that can be shared never run out.
func timesDevices(a *ask, of *state.NodeResources, taken *claims, limit int) int {
	for n := range limit {
		ids, _, ok := findDevices(a.devices, of, taken)
		if !ok {
			return n
		}
		next := taken.with(of, pieces{devices: ids})
		if next == taken {
			return limit
		}
		taken = next
	}
	return limit
}

// roomName names the group that is made of what room is wanted for; advice does not name it.
const roomName = "room"

var withoutRoomName = strings.NewReplacer(
	" of group "+roomName, "", " for group "+roomName, "", " in group "+roomName, "", " from group "+roomName, "")

// Room answers how many allocations of an ask would fit now, and where, by the filters that placement asks.
func Room(snap *state.Snapshot, r *state.RoomAsk, now int64) *state.Room {
	a := askFor(r)
	c := newCapacity(newFleet(snap), now)
	s := c.newSearch(a, newPresence(c.fleet, []*ask{a}), BinPack)
	t := s.tally()
	out := &state.Room{
		Index: snap.Index(), Count: max(1, r.Count), NodesEvaluated: len(t.sites), NodesFeasible: t.feasible,
		Nodes: make([]state.RoomOn, 0, t.feasible),
	}
	for pos, n := range t.sites {
		if len(t.reasons[pos]) > 0 {
			continue
		}
		on := state.RoomOn{NodeID: n.node.ID, NodeName: n.node.Name}
		on.Fit, on.LimitedBy = a.more(n)
		out.Fit, out.Nodes = out.Fit+on.Fit, append(out.Nodes, on)
	}
	slices.SortStableFunc(out.Nodes, func(a, b state.RoomOn) int { return cmp.Compare(b.Fit, a.Fit) })
	out.Nodes = out.Nodes[:min(len(out.Nodes), cmp.Or(r.MaxNodes, 20))]
	if out.Fit < out.Count {
		s.whyNoMore(out)
	}
	return out
}

// whyNoMore places what fits, and says why nothing does after that: as for a job that asks for the same.
func (s *search) whyNoMore(out *state.Room) {
	reqs := make([]request, out.Fit)
	for i := range reqs {
		reqs[i] = request{index: i, ask: s.ask}
	}
	s.place(reqs, 0)
	t := s.tally()
	out.Reasons, out.Suggestions = t.view(s.ask), t.suggest(s.ask)
	if near := t.nearest(s.ask); near >= 0 {
		n := t.sites[near].node
		out.NearestMiss = &state.Miss{NodeID: n.ID, NodeName: n.Name, Failed: t.sentences(s.ask, near)}
	}
	for i := range out.Suggestions {
		out.Suggestions[i].Change = withoutRoomName.Replace(out.Suggestions[i].Change)
	}
}

// askFor is the ask of a job that nobody registers.
func askFor(r *state.RoomAsk) *ask {
	g := state.TaskGroup{
		Name: roomName, Count: max(1, r.Count), EphemeralDisk: state.EphemeralDisk{SizeMB: r.DiskMB},
		Tasks: []state.Task{{Name: roomName, Driver: r.Driver, Resources: state.Resources{
			CPU: r.CPU, Cores: r.Cores, MemoryMB: r.MemoryMB, Devices: r.Devices,
		}}},
	}
	a := newAsk(&state.Job{
		Namespace: "default", ID: roomName, Type: state.JobTypeService, Datacenters: r.Datacenters,
		NodePool: r.NodePool, Constraints: r.Constraints, TaskGroups: []state.TaskGroup{g},
	}, &g)
	if r.Driver == "" {
		a.drivers = nil
	}
	return a
}
