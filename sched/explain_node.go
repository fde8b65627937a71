package sched

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// Limits on the work of ExplainNode.
const (
	maxNodeGroups  = 200     // groups evaluated against the node
	maxNodeAllocs  = 100_000 // allocations counted for distinct constraints
	maxReportedFit = 10_000  // reported capacity per group; exceeds the maximum count
)

// nodeExplainer holds the state of ExplainNode.
type nodeExplainer struct {
	snap          *state.Snapshot
	fleet         *fleet
	node          candidateNode
	liveAllocs    map[jobGroup]int // live allocations on the node
	allocsCounted int              // counted so far
}

// ExplainNode reports a node's free resources, why blocked jobs do not fit on it, and how many more allocations of each
// group would. It returns nil if the node does not exist.
func ExplainNode(snap *state.Snapshot, id string, now int64) *state.NodeExplanation {
	n := snap.Node(id)
	if n == nil {
		return nil
	}
	f := newFleet(snap)
	pos := f.position(id)
	ne := &nodeExplainer{
		snap: snap, fleet: f, node: *f.candidateAt(pos).unreserved(nil),
		liveAllocs: map[jobGroup]int{},
	}
	for a := range snap.AllocsByNode(id) {
		if snap.Live(a) {
			ne.liveAllocs[jobGroup{jobOf(a), a.TaskGroup}]++
		}
	}
	e := &state.NodeExplanation{
		NodeID: n.ID, NodeName: n.Name, Status: n.Status, SchedulingEligibility: n.Eligibility,
		Total: resourcesView(nodeResources(&n.Resources), &n.Resources, nil, nil),
		Free:  resourcesView(ne.node.available, &n.Resources, ne.node.claims, ne.node.ports),
	}
	for _, f := range []filter{statusFilter{}, eligibilityFilter{}} {
		for _, r := range f.rejects(nil, &ne.node) {
			e.Problems = append(e.Problems, describeReason(r, nil, &ne.node))
		}
	}
	if ne.node.isFlapping(now) {
		e.Problems = append(e.Problems, "flapping: "+ne.node.describeFlapping(now))
	}
	ne.explainGroups(e)
	return e
}

// resourcesView converts resources for display. If taken and ports are nil, all cores, devices and ports count as free.
func resourcesView(r resources, total *state.NodeResources, taken *claims, ports *state.PortSet) state.NodeRoom {
	out := state.NodeRoom{CPU: r.CPU, MemoryMB: r.MemoryMB, DiskMB: r.DiskMB, Cores: len(taken.freeCores(total))}
	if lo, hi := max(1, total.MinDynamicPort), min(65535, total.MaxDynamicPort); hi >= lo {
		out.DynamicPorts = hi - lo + 1 - ports.TakenBetween(lo, hi)
	}
	for i := range total.Devices {
		d := &total.Devices[i]
		free := len(taken.freeInstances(d))
		out.Devices = append(out.Devices, state.DeviceRoom{ID: d.ID(), Instances: free, Shared: d.Shared})
	}
	return out
}

// explainGroups evaluates the groups of all jobs against the node: blocked jobs first, then by priority.
func (ne *nodeExplainer) explainGroups(e *state.NodeExplanation) {
	var jobs []*state.Job
	for j := range ne.snap.Jobs() {
		if !j.Stop {
			jobs = append(jobs, j)
		}
	}
	slices.SortStableFunc(jobs, func(a, b *state.Job) int {
		return cmp.Or(order.Prefer(a.Blocked != nil, b.Blocked != nil), cmp.Compare(b.Priority, a.Priority))
	})
	seen := 0
	for _, j := range jobs {
		if seen += len(j.TaskGroups); seen > maxNodeGroups || ne.allocsCounted > maxNodeAllocs {
			e.LeftOut += len(j.TaskGroups)
			continue
		}
		for _, fit := range ne.explainJob(j) {
			if fit.Unplaced > 0 {
				e.Blocked = append(e.Blocked, fit)
			} else {
				e.Groups = append(e.Groups, fit)
			}
		}
	}
}

// explainJob evaluates the groups of one job against the node.
func (ne *nodeExplainer) explainJob(j *state.Job) []state.NodeFit {
	var specs []*groupSpec
	limited := false
	for i := range j.TaskGroups {
		a := newGroupSpec(j, &j.TaskGroups[i]).withVolumes(ne.snap)
		specs = append(specs, a)
		limited = limited || len(a.limits) > 0
	}
	n := ne.node
	n.layout = newJobLayout(ne.fleet, specs)
	n.layout.snap = ne.snap
	if limited {
		for a := range ne.snap.AllocsByJob(j.Namespace, j.ID) {
			ne.allocsCounted++
			if ne.snap.Live(a) {
				n.layout.add(a.TaskGroup, ne.fleet.position(a.NodeID), 1)
			}
		}
	}
	var out []state.NodeFit
	for _, a := range specs {
		fit := state.NodeFit{
			Namespace: j.Namespace, JobID: j.ID, TaskGroup: a.group.Name,
			Here: ne.liveAllocs[jobGroup{keyOf(j), a.group.Name}],
		}
		if j.Blocked != nil {
			fit.Unplaced = j.Blocked.Groups[a.group.Name]
		}
		for _, r := range a.rejections(&n) {
			fit.Failed = append(fit.Failed, describeReason(r, a, &n))
			fit.LimitedBy = cmp.Or(fit.LimitedBy, r.filter())
		}
		if len(fit.Failed) == 0 {
			fit.More, fit.LimitedBy = a.remainingCapacity(&n)
		}
		if state.OnEveryNode(j.Type) && fit.Here+fit.More > 1 {
			fit.More = max(0, 1-fit.Here)
			fit.LimitedBy = filterEveryNode
		}
		out = append(out, fit)
	}
	return out
}

// remainingCapacity returns how many more allocations of the group fit on a node, and the filter that limits the
// number.
func (spec *groupSpec) remainingCapacity(n *candidateNode) (count int, limitedBy string) {
	count = maxReportedFit
	limitTo := func(filter string, fit int) {
		if fit < count {
			count, limitedBy = fit, filter
		}
	}
	want, total := spec.resourcesOn(n.node), &n.node.Resources
	limitTo(filterCPU, timesFits(want.CPU, n.available.CPU))
	limitTo(filterMemory, timesFits(want.MemoryMB, n.available.MemoryMB))
	limitTo(filterDisk, timesFits(want.DiskMB, n.available.DiskMB))
	limitTo(filterCores, timesFits(spec.cores, len(n.claims.freeCores(total))))
	if len(spec.staticPorts) > 0 {
		limitTo(filterPort, 1)
	}
	if spec.dynamicPorts > 0 {
		limitTo(filterPort, timesFits(spec.dynamicPorts, freeDynamicPorts(spec, n.node, n.ports)))
	}
	for _, l := range spec.limits {
		count, _ := n.layout.countFor(l, n.pos)
		limitTo(l.filter(), l.max-count)
	}
	if len(spec.devices) > 0 {
		limitTo(filterDevice, timesDevicesFit(spec, total, n.claims, count))
	}
	return count, limitedBy
}

// timesFits returns how many times want fits into free.
func timesFits(want, free int) int {
	if want <= 0 {
		return math.MaxInt
	}
	return free / want
}

// timesDevicesFit returns how many allocations can get their devices, up to limit. Shared devices never run out.
func timesDevicesFit(spec *groupSpec, total *state.NodeResources, taken *claims, limit int) int {
	for n := range limit {
		ids, _, ok := findDevices(spec.devices, total, taken)
		if !ok {
			return n
		}
		next := taken.with(total, coresAndDevices{devices: ids})
		if next == taken {
			return limit
		}
		taken = next
	}
	return limit
}

// probeName names the synthetic job, group and task of a capacity query. It is removed from suggestions.
const probeName = "room"

var stripProbeName = strings.NewReplacer(
	" of group "+probeName, "", " for group "+probeName, "", " in group "+probeName, "", " from group "+probeName, "")

// Room answers a capacity query: it returns how many allocations of the given size would fit now, and on which nodes.
// It uses the same filters as placement.
func Room(snap *state.Snapshot, r *state.RoomAsk, now int64) *state.Room {
	spec := probeSpec(r)
	c := newCapacity(newFleet(snap), now)
	s := c.newSearch(spec, newJobLayout(c.fleet, []*groupSpec{spec}), BinPack)
	results := s.runFilters()
	out := &state.Room{
		Index: snap.Index(), Count: max(1, r.Count), NodesEvaluated: len(results.candidates),
		NodesFeasible: results.feasible,
		Nodes:         make([]state.RoomOn, 0, results.feasible),
	}
	for pos, n := range results.candidates {
		if len(results.reasons[pos]) > 0 {
			continue
		}
		on := state.RoomOn{NodeID: n.node.ID, NodeName: n.node.Name}
		on.Fit, on.LimitedBy = spec.remainingCapacity(n)
		out.Fit += on.Fit
		out.Nodes = append(out.Nodes, on)
	}
	slices.SortStableFunc(out.Nodes, func(spec, b state.RoomOn) int { return cmp.Compare(b.Fit, spec.Fit) })
	out.Nodes = out.Nodes[:min(len(out.Nodes), cmp.Or(r.MaxNodes, 20))]
	if out.Fit < out.Count {
		s.explainShortage(out)
	}
	return out
}

// explainShortage places all allocations that fit and explains why the next one does not, as Explain would for a job.
func (s *search) explainShortage(out *state.Room) {
	reqs := make([]request, out.Fit)
	for i := range reqs {
		reqs[i] = request{index: i, spec: s.spec}
	}
	s.place(reqs, 0)
	results := s.runFilters()
	out.Reasons, out.Suggestions = results.view(s.spec), results.suggest(s.spec)
	if closest := results.closestFit(s.spec); closest >= 0 {
		n := results.candidates[closest].node
		out.NearestMiss = &state.Miss{NodeID: n.ID, NodeName: n.Name, Failed: results.describeNode(s.spec, closest)}
	}
	for i := range out.Suggestions {
		out.Suggestions[i].Change = stripProbeName.Replace(out.Suggestions[i].Change)
	}
}

// probeSpec returns the spec of a synthetic group that requires the resources in r.
func probeSpec(r *state.RoomAsk) *groupSpec {
	g := state.TaskGroup{
		Name: probeName, Count: max(1, r.Count), EphemeralDisk: state.EphemeralDisk{SizeMB: r.DiskMB},
		Tasks: []state.Task{{Name: probeName, Driver: r.Driver, Resources: state.Resources{
			CPU: r.CPU, Cores: r.Cores, MemoryMB: r.MemoryMB, Devices: r.Devices,
		}}},
	}
	spec := newGroupSpec(&state.Job{
		Namespace: "default", ID: probeName, Type: state.JobTypeService, Datacenters: r.Datacenters,
		NodePool: r.NodePool, Constraints: r.Constraints, TaskGroups: []state.TaskGroup{g},
	}, &g)
	if r.Driver == "" {
		spec.drivers = nil
	}
	return spec
}
