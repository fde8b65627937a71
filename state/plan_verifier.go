package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// maxRescheduleEvents limits the length of Alloc.RescheduleEvents.
const maxRescheduleEvents = 8

// planVerifier checks the allocations of a plan against the stored state and applies those that pass. It is part of the
// state machine, so it is kept small: constraints and scores are left to the planner.
type planVerifier struct {
	tx     *tx
	plan   *ApplyPlan
	result PlanResult

	firstID  idKey                     // ID of the plan's first allocation
	idsTaken bool                      // some of the plan's IDs already exist
	groups   map[groupKey]activeAllocs // cache of activeAllocsOf
	nodes    []planNode                // parallel to plan.Nodes; filled on demand

	quotas map[string]*QuotaUsage // cached usage, including this plan's placements

	// The remaining fields describe the current record.
	offset    int // position of its first allocation in the plan
	job       *Job
	spec      *Job                       // the job version being placed
	group     *TaskGroup                 // the group in spec, with the sizes that vertical scaling has set
	scaled    bool                       // those sizes differ from the declared ones
	canary    bool                       // the record places canaries
	singleton bool                       // see involvesSingleton
	volumes   []VolumeRequest            // the group's volumes
	slots     int                        // maximum number of allocations, or of canaries
	jobIndex  *allocIndex[jobAllocStats] // the job's allocation index
	active    activeAllocs               // the group's non-terminal allocations
	verified  int                        // placements verified so far, including rejected ones
	quota     *QuotaUsage                // the namespace's usage; nil without a quota
	lastGroup *AllocGroup                // AllocGroup of the previous placement

	writers map[string][]VolumeWriter // writers of the shared volumes looked up so far
	claims  map[*Volume][]VolumeClaim // likewise for remote volumes
}

func newPlanVerifier(t *tx, plan *ApplyPlan) *planVerifier {
	entries := 0
	for i := range plan.Records {
		entries += len(plan.Records[i].Index)
	}
	v := &planVerifier{
		tx: t, plan: plan, firstID: firstID(plan.Seed), groups: map[groupKey]activeAllocs{},
		nodes: make([]planNode, len(plan.Nodes)), quotas: map[string]*QuotaUsage{},
	}
	v.idsTaken = !t.next.allocs.ids.isFree(v.firstID, entries)
	return v
}

// openRecord runs the checks that apply to a whole record. It returns the reason for rejecting it, or "".
func (v *planVerifier) openRecord(i int) string {
	rec := &v.plan.Records[i]
	n := len(rec.Index)
	v.job = v.tx.next.Job(rec.Namespace, rec.JobID)
	v.group = nil
	v.jobIndex = nil
	v.verified = 0
	v.lastGroup = nil
	if len(rec.Node) != n || !validColumnLen(n, len(rec.Stop)) || !validColumnLen(n, len(rec.Reschedule)) ||
		!validColumnLen(n, len(rec.Beside)) || !validColumnLen(n, len(rec.Evict)) {
		return "columns of the record differ in length"
	}
	placed := 0
	for c := range rec.Index {
		if rec.Node[c] >= 0 {
			placed++
		}
	}
	if placed == 0 {
		if v.job != nil && v.job.JobModifyIndex != rec.JobModifyIndex {
			return "job was modified"
		}
		if len(rec.Ports) > 0 || len(rec.Cores) > 0 || len(rec.Devices) > 0 {
			return "ports, cores or devices without an allocation"
		}
		return ""
	}
	return v.openPlacement(rec, placed)
}

func validColumnLen(n, length int) bool { return length == 0 || length == n }

func (v *planVerifier) openPlacement(rec *PlanRecord, placed int) string {
	switch {
	case v.job == nil:
		return "job does not exist"
	case v.job.JobModifyIndex != rec.JobModifyIndex:
		return "job was modified"
	case v.job.Stop:
		return "job is stopped"
	}
	if reason := v.openVersion(rec); reason != "" {
		return reason
	}
	v.active = v.activeAllocsOf(JobKey{rec.Namespace, rec.JobID}, rec.TaskGroup)
	v.volumes, v.writers, v.quota = v.tx.next.VolumeRequests(v.job, v.group), nil, v.quotaUsage()
	v.claims = nil
	v.singleton = v.involvesSingleton()
	return columnWidthsOf(v.group).check(rec, placed)
}

// openVersion resolves the job version that a record places: the current one, or the stable fallback while the current
// one is unproven, or one whose update is held back.
func (v *planVerifier) openVersion(rec *PlanRecord) string {
	if rec.JobVersion != nil && *rec.JobVersion != v.job.Version {
		v.job = v.tx.next.WithRetainedGroups(v.job)
	}
	current := v.job.Group(rec.TaskGroup)
	if current == nil {
		return fmt.Sprintf("job has no group %q", rec.TaskGroup)
	}
	v.spec, v.group, v.slots = v.job, current, v.job.CountInForce(current)
	if rec.JobVersion != nil && *rec.JobVersion != v.job.Version {
		v.spec = v.tx.next.FallbackVersion(v.job, rec.TaskGroup)
		if v.spec == nil || v.spec.Version != *rec.JobVersion {
			v.spec = v.tx.next.heldVersion(v.job, current, *rec.JobVersion)
		}
		if v.spec == nil {
			return fmt.Sprintf("version %d of the job is neither current nor stable", *rec.JobVersion)
		}
		v.group = v.spec.Group(rec.TaskGroup)
	}
	declared := v.group
	v.group = v.job.ScaledGroup(declared)
	v.scaled = v.group != declared
	v.canary = rec.Canary
	if v.canary {
		v.slots = 0
		if v.job.Rollout != nil && v.job.Rollout.Groups[rec.TaskGroup].Canarying() && v.spec == v.job {
			v.slots = v.job.Rollout.Groups[rec.TaskGroup].Canaries
		}
	}
	return ""
}

func dynamicPorts(g *TaskGroup) []Port {
	if len(g.Networks) == 0 {
		return nil
	}
	return g.Networks[0].DynamicPorts
}

func staticPorts(g *TaskGroup) []Port {
	if len(g.Networks) == 0 {
		return nil
	}
	return g.Networks[0].ReservedPorts
}

// verifyAlloc checks one entry of a record and applies it if it passes. It returns the reason for rejecting it, or "".
func (v *planVerifier) verifyAlloc(i, c int) string {
	rec := &v.plan.Records[i]
	place := rec.Node[c] >= 0
	var given assignment
	if place {
		given = v.nextAssignment(rec)
	}
	var stop StopRef
	if len(rec.Stop) > 0 {
		stop = rec.Stop[c]
	}
	victim, reason := v.checkStop(stop)
	switch {
	case reason != "":
		return reason
	case !place && victim == nil:
		return "allocation is neither placed nor stopped"
	case !place && rec.Index[c] >= 0:
		return "allocation has a slot and no node"
	case !place:
		v.stop(victim, stop, "")
		return ""
	}
	return v.verifyPlacement(i, c, victim, given)
}

// checkStop returns the allocation to stop, if any, and verifies that it has not changed since it was planned.
func (v *planVerifier) checkStop(ref StopRef) (victim *Alloc, reason string) {
	if ref.AllocID == "" {
		return nil, ""
	}
	a := v.tx.next.Alloc(ref.AllocID)
	switch {
	case a == nil:
		return nil, "allocation to stop does not exist"
	case a.ModifyIndex != ref.ModifyIndex:
		return nil, "allocation to stop was modified"
	case ref.Desired != DesiredStop && ref.Desired != DesiredEvict:
		return nil, fmt.Sprintf("unknown desired status %q for the allocation to stop", ref.Desired)
	}
	return a, ""
}

func (v *planVerifier) verifyPlacement(i, c int, victim *Alloc, g assignment) string {
	rec := &v.plan.Records[i]
	k := slot{rec.TaskGroup, rec.Index[c]}
	if k.index < 0 || k.index >= v.slots && !OnEveryNode(v.job.Type) {
		return fmt.Sprintf("index %d is outside the group's count of %d", k.index, v.slots)
	}
	superseded, old, reason := v.checkSlot(k, victim, rec, c)
	if reason != "" {
		return reason
	}
	if rec.Node[c] >= len(v.plan.Nodes) {
		return "record names no node of the plan"
	}
	at := v.node(rec.Node[c])
	n := at.row
	if reason := v.checkTarget(k, n, v.plan.Nodes[rec.Node[c]], victim); reason != "" {
		return reason
	}
	evict, reason := v.checkEvictions(rec, c, n)
	if reason != "" {
		return reason
	}
	got, reason := v.fit(at, k.index, g, evict)
	if reason != "" {
		return reason
	}
	var event RescheduleEvent
	if len(rec.Reschedule) > 0 {
		event = rec.Reschedule[c]
	}
	prev, reason := v.previousAlloc(k, victim, event)
	if reason != "" {
		return reason
	}
	if v.idsTaken {
		return "allocation ID exists, the seed was used before"
	}
	id := v.firstID.plus(v.offset + c)
	a := v.newAlloc(id, k, at, got.resources, got.ports, got.slot)
	if prev == nil {
		prev = old
	}
	a.RescheduleEvents = rescheduleEvents(prev, event, a)
	if prev != nil {
		a.PreviousAllocation = prev.ID
	}
	v.createVolumes(a)
	v.preempt(a, evict)
	v.commit(id, a, at, rec, c, victim, prev, superseded)
	v.noteSnapshots(a)
	return ""
}

// checkTarget verifies that a node may run a new allocation of a slot, regardless of its capacity.
func (v *planVerifier) checkTarget(k slot, n *Node, ref NodeRef, victim *Alloc) string {
	if reason := cmp.Or(checkNode(n, ref), v.checkOnePerNode(k, n, victim), v.checkSnapshots(k.index)); reason != "" {
		return reason
	}
	return v.checkSingleton(k, n)
}

// fitResult holds the resources assigned to an allocation on its node.
type fitResult struct {
	resources AllocResources
	slot      int
	ports     []AllocPort
}

// fit returns the resources that an allocation gets on a node after the evictions, or the reason why it does not fit.
func (v *planVerifier) fit(at *planNode, index int, g assignment, evict *evictions) (got fitResult, reason string) {
	stopping := evict.all()
	if reason = v.checkVolumes(at.row, index, stopping); reason != "" {
		return got, reason
	}
	if got.slot, got.ports, reason = v.assignNetwork(at, g.ports); reason != "" {
		return got, reason
	}
	if got.resources, reason = v.resourcesOn(at.row, g); reason != "" {
		return got, reason
	}
	if reason = v.checkQuota(&got.resources); reason != "" {
		return got, reason
	}
	if reason = v.checkCapacity(at, index, &got.resources, got.ports, g.ports, stopping); reason != "" {
		return got, reason
	}
	return got, v.checkMinimalEvictions(at, index, &got.resources, got.ports, g.ports, evict)
}

// checkSlot rejects a second live allocation in a slot, unless the record's Beside column names the first. Canaries
// have separate slots. Lost allocations do not block the slot, but would run again if their node returned, so they are
// returned as superseded and must be stopped. From level 7 on, Beside can name one of them too. old is the new
// allocation's predecessor, if any.
func (v *planVerifier) checkSlot(k slot, victim *Alloc, rec *PlanRecord, c int) (superseded []*Alloc, old *Alloc,
	reason string) {
	beside := ""
	if len(rec.Beside) > 0 {
		beside = rec.Beside[c]
	}
	for _, serial := range v.active[k.index] {
		a := v.tx.next.allocs.at(serial)
		switch {
		case a == victim || a.Canary != rec.Canary:
		case v.mayReconnect(a):
			if a.ID == beside {
				old = a
			}
		case a.ID == beside && v.tx.next.Level() >= feature.KeepLost:
			old = a
		case !v.tx.next.Live(a):
			superseded = append(superseded, a)
		case a.ID == beside:
			old = a
		default:
			return nil, nil, fmt.Sprintf("slot %s[%d] has a live allocation, %s", k.group, k.index, a.ID)
		}
	}

	if v.leavesLost(old) || v.leavesLost(victim) {
		return nil, old, ""
	}
	if old == nil && len(superseded) > 0 {
		old = superseded[0]
	}
	return superseded, old, ""
}

// leavesLost reports whether the replacement of an allocation, which may be nil, stops no lost one. If it is live, it
// has replaced those already, and the leader has chosen which of them stay.
func (v *planVerifier) leavesLost(replaced *Alloc) bool {
	isLive := replaced != nil && v.tx.next.Live(replaced)
	return isLive && v.group.Disconnect == nil && v.tx.next.Level() >= feature.KeepLost
}

// planNode caches the lookup of a node. A plan never changes nodes.
type planNode struct {
	row    *Node
	allocs *allocIndex[nodeAllocStats] // nil if the node does not exist
}

func (v *planVerifier) node(at int) *planNode {
	n, s := &v.nodes[at], v.tx.next
	if n.allocs != nil && n.allocs.txn == s.allocs.byNode.txn {
		return n
	}
	id := v.plan.Nodes[at].ID
	if n.row = s.Node(id); n.row != nil {
		n.allocs = s.allocs.byNode.edit(id)
	}
	return n
}

// allocNode returns the AllocNode that the node's allocations share.
func (n *planNode) allocNode() *AllocNode {
	stats := &n.allocs.stats
	if stats.allocNode == nil || stats.allocNode.NodeName != n.row.Name {
		stats.allocNode = &AllocNode{NodeID: n.row.ID, NodeName: n.row.Name}
	}
	return stats.allocNode
}

func checkNode(n *Node, ref NodeRef) string {
	switch {
	case n == nil:
		return "node does not exist"
	case n.Status != NodeStatusReady:
		return "node is " + n.Status
	case n.Eligibility != NodeEligible:
		return "node is not eligible"
	case n.Generation != ref.Generation:
		return "node has reconnected or restarted since the plan was made"
	}
	return ""
}

// checkCapacity verifies that the resources and ports fit on the node once the stopping allocations have stopped.
func (v *planVerifier) checkCapacity(at *planNode, index int, request *AllocResources, given []AllocPort,
	dynamic []int, stopping []*Alloc) string {
	n, total := at.row, &at.row.Resources
	held := v.tx.next.heldWithout(n.ID, at.allocs.stats.held, stopping)
	switch {
	case held.CPU+request.CPU > total.CPU:
		return fmt.Sprintf("cpu: requires %d MHz, %d of %d free", request.CPU, total.CPU-held.CPU, total.CPU)
	case held.MemoryMB+request.MemoryMB > total.MemoryMB:
		return fmt.Sprintf("memory: requires %d MiB, %d of %d free", request.MemoryMB, total.MemoryMB-held.MemoryMB,
			total.MemoryMB)
	case held.DiskMB+request.DiskMB > total.DiskMB && !v.tx.next.InheritsDisk(v.job, v.group, index, n.ID):
		return fmt.Sprintf("disk: requires %d MiB, %d of %d free", request.DiskMB, total.DiskMB-held.DiskMB,
			total.DiskMB)
	}
	if reason := v.checkReserved(n, request, stopping); reason != "" {
		return reason
	}
	return v.checkPorts(n, held.Ports, given, dynamic)
}

// checkPorts verifies that the ports are free and that the dynamic ones are in the node's range.
func (v *planVerifier) checkPorts(n *Node, taken *PortSet, given []AllocPort, dynamic []int) string {
	resources := &n.Resources
	for _, p := range dynamic {
		if p < resources.MinDynamicPort || p > resources.MaxDynamicPort {
			return fmt.Sprintf("port %d is outside the node's dynamic range %d-%d",
				p, resources.MinDynamicPort, resources.MaxDynamicPort)
		}
	}
	for i, p := range given {
		if taken.Has(p.HostPort) {
			return fmt.Sprintf("port %d is held by %s", p.HostPort, v.portHolder(n.ID, p.HostPort))
		}
		if slices.Contains(resources.ReservedPorts, p.HostPort) {
			return fmt.Sprintf("port %d is reserved on the node", p.HostPort)
		}
		// Static ports come first. Two of them may have the same number for different addresses or protocols.
		repeats := v.tx.next.meta.Level >= 4 && i < len(given)-len(dynamic)
		collides := func(q AllocPort) bool {
			sameTraffic := q.HostIP == p.HostIP && protocolsOverlap(q.Protocol, p.Protocol)
			return q.HostPort == p.HostPort && (!repeats || sameTraffic)
		}
		if slices.ContainsFunc(given[:i], collides) {
			return fmt.Sprintf("port %d is assigned twice", p.HostPort)
		}
	}
	return ""
}

// portHolder returns the ID of the allocation that holds a port on a node. If a restore left several, it returns the
// last one.
func (v *planVerifier) portHolder(nodeID string, port int) (id string) {
	for a := range v.tx.next.AllocsByNode(nodeID) {
		if v.tx.next.Holds(a) && slices.ContainsFunc(a.Ports, func(p AllocPort) bool { return p.HostPort == port }) {
			id = a.ID
		}
	}
	return id
}
