package state

import (
	"fmt"
	"slices"
)

// assignPorts returns an allocation's ports: the group's static ports and the planned dynamic ones. addr is the
// allocation's IP address, if it has one.
func assignPorts(g *TaskGroup, n *Node, dynamic []int, addr string) []AllocPort {
	static, wanted := staticPorts(g), dynamicPorts(g)
	if len(static) == 0 && len(wanted) == 0 {
		return nil
	}
	out := make([]AllocPort, 0, len(static)+len(wanted))
	add := func(p Port, hostPort int) {
		to := p.To
		if to <= 0 {
			to = hostPort
		}
		given := AllocPort{Label: p.Label, HostIP: n.AddressIn(p.HostNetwork), HostPort: hostPort, To: to}
		given.Protocol = p.Protocol
		if addr != "" && g.forwardsPort(p.Label) {
			given.AllocIP = addr
		}
		out = append(out, given)
	}
	for _, p := range static {
		add(p, p.Value)
	}
	for i, p := range wanted {
		add(p, dynamic[i])
	}
	return out
}

// previousAlloc returns the predecessor of a new allocation: the failed allocation that it reschedules, or else the
// allocation that it stops in the same slot. The failed allocation may have been garbage collected.
func (v *planVerifier) previousAlloc(k slot, victim *Alloc, event RescheduleEvent) (prev *Alloc, reason string) {
	sameSlot := func(a *Alloc) bool {
		return a != nil && a.Namespace == v.job.Namespace && a.JobID == v.job.ID && a.TaskGroup == k.group &&
			a.Index == k.index
	}
	if event.PrevAllocID != "" {
		failed := v.tx.next.Alloc(event.PrevAllocID)
		if failed != nil && !sameSlot(failed) {
			return nil, "rescheduled allocation belongs to another slot"
		}
		return failed, ""
	}
	if sameSlot(victim) {
		return victim, ""
	}
	return nil, ""
}

// rescheduleEvents returns the reschedule history of a new allocation. The history carries over within a job version,
// so that attempts can be counted.
func rescheduleEvents(prev *Alloc, event RescheduleEvent, a *Alloc) []RescheduleEvent {
	var out []RescheduleEvent
	if prev != nil && prev.JobVersion == a.JobVersion {
		out = slices.Clone(prev.RescheduleEvents)
	}
	if event != (RescheduleEvent{}) {
		out = append(out, event)
	}
	return lastOf(out, maxRescheduleEvents)
}

// newAlloc builds the row of a new allocation.
func (v *planVerifier) newAlloc(id idKey, k slot, at *planNode, resources AllocResources, ports []AllocPort,
	addr int) *Alloc {
	return &Alloc{
		ID:            id.String(),
		AllocGroup:    v.allocGroup(at.row, resources),
		AllocNode:     at.allocNode(),
		Index:         k.index,
		Name:          CopyName(v.job.ID, v.group.Name, k.index),
		Ports:         ports,
		DesiredStatus: DesiredRun,
		ClientStatus:  ClientPending,
		Health:        initialHealth(v.group, at.row),
		Slot:          uint16(addr),
		CreateTime:    v.tx.now,
	}
}

// initialHealth returns the health of an allocation before its first report. Older agents never report health, so on
// their nodes a running allocation counts as healthy.
func initialHealth(g *TaskGroup, n *Node) Health {
	if g.Update.HealthCheck == "" || n.Level < 3 && g.Update.HealthCheck != HealthManual {
		return HealthUnsaid
	}
	return HealthStarting
}

// allocGroup returns the AllocGroup for a new allocation, reusing that of the previous one if possible.
func (v *planVerifier) allocGroup(n *Node, resources AllocResources) *AllocGroup {
	if g := v.lastGroup; g != nil && len(resources.Cores) == 0 && len(resources.Devices) == 0 &&
		g.Resources.Same(&resources) {
		return g
	}
	g := &AllocGroup{
		Namespace: v.job.Namespace, JobID: v.job.ID, JobVersion: v.spec.Version, JobType: v.job.Type,
		TaskGroup: v.group.Name, Priority: v.spec.Priority, Resources: resources, Canary: v.canary,
		Singleton: v.group.Singleton,
	}
	if v.scaled {
		g.Size = &AllocSize{Tasks: v.group.SizesOn(&n.Resources, resources.MemoryMaxMB > 0)}
	}
	v.lastGroup = g
	return g
}

// commit stores a verified allocation, stops the allocations that it replaces and links it to its predecessor. The
// description of a superseded allocation is stored, so its text must not change.
func (v *planVerifier) commit(id idKey, a *Alloc, at *planNode, rec *PlanRecord, c int, victim, prev *Alloc,
	superseded []*Alloc) {
	for _, s := range superseded {
		next := ""
		if s == prev {
			next = a.ID
		}
		v.stop(s, StopRef{Desired: DesiredStop, Description: fmt.Sprintf("replaced by %s while its node was lost",
			a.ID)}, next)
	}
	if victim != nil {
		next := ""
		if victim == prev {
			next = a.ID
		}
		v.stop(victim, rec.Stop[c], next)
	}
	if prev != nil && prev != victim && !slices.Contains(superseded, prev) {
		p := *prev
		p.NextAllocation = a.ID
		v.tx.putAlloc(&p)
	}
	if v.jobIndex == nil {
		v.jobIndex = v.tx.next.allocs.byJob.edit(rowKey(a.Namespace, a.JobID))
	}
	v.active[a.Index] = append(v.active[a.Index], v.tx.addAlloc(id, a, v.jobIndex, at.allocs))
	if v.quota != nil {
		v.quota.Add(v.quota.AmountOf(&a.Resources), 1)
	}
	if v.group.ScalesTasks() { // the planner may have assumed an earlier size
		v.tx.markUnplanned(a)
	}
	v.markOrderedVolumes(a)
	v.result.Placed++
}

// stop marks an allocation for stopping. An allocation that is already stopping keeps its original reason.
func (v *planVerifier) stop(victim *Alloc, ref StopRef, next string) {
	a := *victim
	if next != "" {
		a.NextAllocation = next
	}
	if !victim.TerminalDesired() {
		a.DesiredStatus = ref.Desired
		a.DesiredDescription = truncate(ref.Description, maxTextBytes)
		if ref.hasCause() {
			a.DesiredCause = new(ref.Cause)
		}
		v.result.Stopped++
		if w := v.groups[groupKey{JobKey{a.Namespace, a.JobID}, a.TaskGroup}]; w != nil {
			id, _ := parseID(a.ID)
			w.drop(a.Index, v.tx.next.allocs.ids.serial(id))
		}
	}
	v.tx.putAlloc(&a)
}
