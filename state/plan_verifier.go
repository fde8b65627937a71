package state

import (
	"cmp"
	"fmt"
	"slices"
)

// maxRescheduleEvents bounds Alloc.RescheduleEvents.
const maxRescheduleEvents = 8

// referee judges the allocations of a plan by stored facts only. It is small and frozen: constraints and scores are the
// planner's.
type referee struct {
	tx     *tx
	plan   *ApplyPlan
	result PlanResult

	ids    idKey               // of the plan's first allocation
	used   bool                // IDs of the plan are there already
	groups map[groupKey]wanted // that this plan has looked at
	nodes  []planNode          // of plan.Nodes, once they were looked up

	quotas map[string]*QuotaUsage // that this plan has looked at, with what it has placed

	// of the record being judged
	first   int // position of its first allocation among those of the plan
	job     *Job
	spec    *Job            // the version of it that is placed
	group   *TaskGroup      // of spec
	canary  bool            // they are canaries
	volumes []VolumeRequest // of the group
	slots   int             // allocations that the group may have, of the record's kind
	owner   *owner[jobSide] // the job
	wanted  wanted          // of the group
	judged  int             // allocations placed so far, of those that passed and those that did not
	quota   *QuotaUsage     // of its namespace; nil for none
	shared  *AllocGroup     // of the allocation placed last

	writers map[string][]VolumeWriter // of the shared volumes that the record has asked for
}

func newReferee(t *tx, plan *ApplyPlan) *referee {
	copies := 0
	for i := range plan.Records {
		copies += len(plan.Records[i].Index)
	}
	r := &referee{
		tx: t, plan: plan, ids: firstID(plan.Seed), groups: map[groupKey]wanted{},
		nodes: make([]planNode, len(plan.Nodes)), quotas: map[string]*QuotaUsage{},
	}
	r.used = !t.next.allocs.ids.free(r.ids, copies)
	return r
}

// openRecord checks what concerns all allocations of a record, and returns why it is refused.
func (r *referee) openRecord(i int) string {
	rec := &r.plan.Records[i]
	n := len(rec.Index)
	r.job = r.tx.next.Job(rec.Namespace, rec.JobID)
	r.group = nil
	r.owner = nil
	r.judged = 0
	r.shared = nil
	if len(rec.Node) != n || !columnOf(n, len(rec.Stop)) || !columnOf(n, len(rec.Reschedule)) ||
		!columnOf(n, len(rec.Beside)) || !columnOf(n, len(rec.Evict)) {
		return "columns of the record differ in length"
	}
	placed := 0
	for c := range rec.Index {
		if rec.Node[c] >= 0 {
			placed++
		}
	}
	if placed == 0 {
		if r.job != nil && r.job.JobModifyIndex != rec.JobModifyIndex {
			return "job was modified"
		}
		if len(rec.Ports) > 0 || len(rec.Cores) > 0 || len(rec.Devices) > 0 {
			return "ports, cores or devices without an allocation"
		}
		return ""
	}
	return r.openPlacement(rec, placed)
}

func columnOf(n, length int) bool { return length == 0 || length == n }

func (r *referee) openPlacement(rec *PlanRecord, placed int) string {
	switch {
	case r.job == nil:
		return "job does not exist"
	case r.job.JobModifyIndex != rec.JobModifyIndex:
		return "job was modified"
	case r.job.Stop:
		return "job is stopped"
	}
	if reason := r.openVersion(rec); reason != "" {
		return reason
	}
	r.wanted = r.wanting(JobKey{rec.Namespace, rec.JobID}, rec.TaskGroup)
	r.volumes, r.writers, r.quota = r.tx.next.VolumeRequests(r.job, r.group), nil, r.quotaUsage()
	return columnsOf(r.group).check(rec, placed)
}

// openVersion finds the version that a record places: the current one, or a stable one while that is unproven.
func (r *referee) openVersion(rec *PlanRecord) string {
	now := r.job.Group(rec.TaskGroup)
	if now == nil {
		return fmt.Sprintf("job has no group %q", rec.TaskGroup)
	}
	r.spec, r.group, r.slots = r.job, now, r.job.CountInForce(now)
	if rec.JobVersion != nil && *rec.JobVersion != r.job.Version {
		r.spec = r.tx.next.FallbackVersion(r.job, rec.TaskGroup)
		if r.spec == nil || r.spec.Version != *rec.JobVersion {
			return fmt.Sprintf("version %d of the job is neither current nor stable", *rec.JobVersion)
		}
		r.group = r.spec.Group(rec.TaskGroup)
	}
	if r.canary = rec.Canary; r.canary {
		r.slots = 0
		if r.job.Rollout != nil && r.job.Rollout.Groups[rec.TaskGroup].Canarying() && r.spec == r.job {
			r.slots = r.job.Rollout.Groups[rec.TaskGroup].Canaries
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

// judgeCopy checks one allocation and, when nothing speaks against it, applies it. It returns the reason otherwise.
func (r *referee) judgeCopy(i, c int) string {
	rec := &r.plan.Records[i]
	place := rec.Node[c] >= 0
	var given granted
	if place {
		given = r.next(rec)
	}
	var stop StopRef
	if len(rec.Stop) > 0 {
		stop = rec.Stop[c]
	}
	victim, reason := r.checkStop(stop)
	switch {
	case reason != "":
		return reason
	case !place && victim == nil:
		return "allocation is neither placed nor stopped"
	case !place && rec.Index[c] >= 0:
		return "allocation has a slot and no node"
	case !place:
		r.stop(victim, stop, "")
		return ""
	}
	return r.judgePlacement(i, c, victim, given)
}

// checkStop returns the allocation that a new one stops, if any, provided that it is as the plan saw it.
func (r *referee) checkStop(ref StopRef) (victim *Alloc, reason string) {
	if ref.AllocID == "" {
		return nil, ""
	}
	a := r.tx.next.Alloc(ref.AllocID)
	switch {
	case a == nil:
		return nil, "allocation to stop does not exist"
	case a.ModifyIndex != ref.ModifyIndex:
		return nil, "allocation to stop was modified"
	case ref.Desired != DesiredStop && ref.Desired != DesiredEvict:
		return nil, fmt.Sprintf("desired status %q of the allocation to stop is not known", ref.Desired)
	}
	return a, ""
}

func (r *referee) judgePlacement(i, c int, victim *Alloc, g granted) string {
	rec := &r.plan.Records[i]
	k := slot{rec.TaskGroup, rec.Index[c]}
	if k.index < 0 || k.index >= r.slots && !OnEveryNode(r.job.Type) {
		return fmt.Sprintf("index %d is outside the group's count of %d", k.index, r.slots)
	}
	superseded, old, reason := r.checkSlot(k, victim, rec, c)
	if reason != "" {
		return reason
	}
	if rec.Node[c] >= len(r.plan.Nodes) {
		return "record names no node of the plan"
	}
	at := r.node(rec.Node[c])
	n := at.row
	if reason := cmp.Or(checkNode(n, r.plan.Nodes[rec.Node[c]]), r.checkAlone(k, n, victim)); reason != "" {
		return reason
	}
	way, reason := r.clear(rec, c, n)
	if reason != "" {
		return reason
	}
	got, reason := r.fit(at, k.index, g, way)
	if reason != "" {
		return reason
	}
	var event RescheduleEvent
	if len(rec.Reschedule) > 0 {
		event = rec.Reschedule[c]
	}
	prev, reason := r.previous(k, victim, event)
	if reason != "" {
		return reason
	}
	if r.used {
		return "allocation ID exists, the seed was used before"
	}
	id := r.ids.plus(r.first + c)
	a := r.promise(id, k, at, got.holds, got.ports, got.slot)
	if prev == nil {
		prev = old
	}
	a.RescheduleEvents = rescheduleEvents(prev, event, a)
	if prev != nil {
		a.PreviousAllocation = prev.ID
	}
	r.preempt(a, way)
	r.commit(id, a, at, rec, c, victim, prev, superseded)
	return ""
}

// fitted is what an allocation gets on its node.
type fitted struct {
	holds AllocResources
	slot  int
	ports []AllocPort
}

// fit is what an allocation gets on a node once others have made way, or why it does not fit.
func (r *referee) fit(at *planNode, index int, g granted, way *clearing) (got fitted, reason string) {
	ends := way.ends()
	if reason = r.checkVolumes(at.row, index, ends); reason != "" {
		return got, reason
	}
	if got.slot, got.ports, reason = r.connect(at, g.ports); reason != "" {
		return got, reason
	}
	if got.holds, reason = r.askOf(at.row, g); reason != "" {
		return got, reason
	}
	if reason = r.checkQuota(&got.holds); reason != "" {
		return got, reason
	}
	if reason = r.checkRoom(at, &got.holds, got.ports, g.ports, ends); reason != "" {
		return got, reason
	}
	return got, r.checkNeed(at, index, &got.holds, got.ports, g.ports, way)
}

// checkSlot refuses a second allocation in a slot, but beside the one that it is to follow; a canary has a place of its
// own. Allocations that are lost do not count, but they would run again if their node came back: they are returned, to
// be stopped together with their replacement. old is the one that the new allocation follows, if any.
func (r *referee) checkSlot(k slot, victim *Alloc, rec *PlanRecord, c int) (superseded []*Alloc, old *Alloc,
	reason string) {
	beside := ""
	if len(rec.Beside) > 0 {
		beside = rec.Beside[c]
	}
	for _, serial := range r.wanted[k.index] {
		a := r.tx.next.allocs.at(serial)
		switch {
		case a == victim || a.Canary != rec.Canary:
		case r.isAwaited(a):
			if a.ID == beside {
				old = a
			}
		case !r.tx.next.Live(a):
			superseded = append(superseded, a)
		case a.ID == beside:
			old = a
		default:
			return nil, nil, fmt.Sprintf("slot %s[%d] has a live allocation, %s", k.group, k.index, a.ID)
		}
	}
	if old == nil && len(superseded) > 0 {
		old = superseded[0]
	}
	return superseded, old, ""
}

// planNode is a node of the plan. A plan changes no node.
type planNode struct {
	row   *Node
	owner *owner[nodeSide] // nil while there is no row
}

func (r *referee) node(at int) *planNode {
	n, s := &r.nodes[at], r.tx.next
	if n.owner != nil && n.owner.draft == s.allocs.byNode.draft {
		return n
	}
	id := r.plan.Nodes[at].ID
	if n.row = s.Node(id); n.row != nil {
		n.owner = s.allocs.byNode.edit(id)
	}
	return n
}

// named is what allocations on the node share.
func (n *planNode) named() *AllocNode {
	side := &n.owner.side
	if side.named == nil || side.named.NodeName != n.row.Name {
		side.named = &AllocNode{NodeID: n.row.ID, NodeName: n.row.Name}
	}
	return side.named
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
		return "node has come back since the plan was made"
	}
	return ""
}

// checkRoom asks whether the group's resources and the ports fit on the node beside what is held there, but by what
// ends before.
func (r *referee) checkRoom(at *planNode, ask *AllocResources, given []AllocPort, dynamic []int, ends []*Alloc) string {
	n, has := at.row, &at.row.Resources
	held := r.tx.next.heldBeside(n.ID, at.owner.side.held, ends)
	switch {
	case held.CPU+ask.CPU > has.CPU:
		return fmt.Sprintf("cpu: asks %d MHz, %d of %d free", ask.CPU, has.CPU-held.CPU, has.CPU)
	case held.MemoryMB+ask.MemoryMB > has.MemoryMB:
		return fmt.Sprintf("memory: asks %d MiB, %d of %d free", ask.MemoryMB, has.MemoryMB-held.MemoryMB, has.MemoryMB)
	case held.DiskMB+ask.DiskMB > has.DiskMB:
		return fmt.Sprintf("disk: asks %d MiB, %d of %d free", ask.DiskMB, has.DiskMB-held.DiskMB, has.DiskMB)
	}
	if reason := r.checkReserved(n, ask, ends); reason != "" {
		return reason
	}
	return r.checkPorts(n, held.Ports, given, dynamic)
}

// checkPorts asks whether the ports are free, and the dynamic ones in the node's range.
func (r *referee) checkPorts(n *Node, taken *PortSet, given []AllocPort, dynamic []int) string {
	has := &n.Resources
	for _, p := range dynamic {
		if p < has.MinDynamicPort || p > has.MaxDynamicPort {
			return fmt.Sprintf("port %d is outside the node's dynamic range %d-%d",
				p, has.MinDynamicPort, has.MaxDynamicPort)
		}
	}
	for i, p := range given {
		if taken.Has(p.HostPort) {
			return fmt.Sprintf("port %d is held by %s", p.HostPort, r.portHolder(n.ID, p.HostPort))
		}
		if slices.Contains(has.ReservedPorts, p.HostPort) {
			return fmt.Sprintf("port %d is reserved on the node", p.HostPort)
		}
		if slices.ContainsFunc(given[:i], func(q AllocPort) bool { return q.HostPort == p.HostPort }) {
			return fmt.Sprintf("port %d is given twice", p.HostPort)
		}
	}
	return ""
}

// portHolder is the allocation that holds a port of a node, the last one by ID where a restore left several.
func (r *referee) portHolder(nodeID string, port int) (id string) {
	for a := range r.tx.next.AllocsByNode(nodeID) {
		if r.tx.next.Holds(a) && slices.ContainsFunc(a.Ports, func(p AllocPort) bool { return p.HostPort == port }) {
			id = a.ID
		}
	}
	return id
}
