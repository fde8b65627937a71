package state

import (
	"fmt"
	"slices"
)

// PreemptionLead is the minimum amount by which a job's priority must exceed that of the allocations it preempts.
const PreemptionLead = 10

// PreemptionConfig selects the job types that may preempt lower-priority allocations when capacity is short. The JSON
// names match Nomad's API.
type PreemptionConfig struct {
	SystemSchedulerEnabled   bool
	SysBatchSchedulerEnabled bool
	BatchSchedulerEnabled    bool
	ServiceSchedulerEnabled  bool
}

// Allows reports whether jobs of a type may preempt.
func (c PreemptionConfig) Allows(jobType string) bool {
	switch jobType {
	case JobTypeSystem:
		return c.SystemSchedulerEnabled
	case JobTypeSysBatch:
		return c.SysBatchSchedulerEnabled
	case JobTypeBatch:
		return c.BatchSchedulerEnabled
	}
	return c.ServiceSchedulerEnabled
}

// DefaultPreemption returns the default configuration. Only system jobs preempt, because they cannot use another node
// instead.
func DefaultPreemption() PreemptionConfig { return PreemptionConfig{SystemSchedulerEnabled: true} }

// Preemption returns the preemption configuration in effect.
func (s *Snapshot) Preemption() PreemptionConfig {
	switch c := s.meta.Scheduler; {
	case s.meta.Level < 3:
		return PreemptionConfig{}
	case c == nil || c.PreemptionConfig == nil:
		return DefaultPreemption()
	default:
		return *c.PreemptionConfig
	}
}

// Preemption records an allocation's part in a preemption, as preemptor or victim. From level 3 on.
type Preemption struct {
	PreemptedAllocations  []string `json:",omitempty"` // victims of this allocation
	PreemptedByAllocation string   `json:",omitempty"` // the allocation that preempted this one
	// AwaitedAllocations were already stopping on the node, and this allocation relies on their resources.
	AwaitedAllocations []string `json:",omitempty"`
}

// After returns the allocations that must stop before this one starts.
func (p *Preemption) After() []string {
	if p == nil || len(p.PreemptedAllocations) == 0 && len(p.AwaitedAllocations) == 0 {
		return nil
	}
	return slices.Concat(p.PreemptedAllocations, p.AwaitedAllocations)
}

// PreemptedFor returns the ID of the allocation that preempted this one, or "".
func (p *Preemption) PreemptedFor() string {
	if p == nil {
		return ""
	}
	return p.PreemptedByAllocation
}

// PriorityOf returns the priority of a job's allocations, which is the job's current priority. It returns 0, which is
// below any valid priority, if the job is stopped or does not exist.
func (s *Snapshot) PriorityOf(k JobKey) int {
	if j := s.Job(k.Namespace, k.ID); j != nil && !j.Stop {
		return j.Priority
	}
	return 0
}

// IsEnding reports whether an allocation is stopping and still holds its resources.
func (s *Snapshot) IsEnding(a *Alloc) bool { return a.TerminalDesired() && s.Holds(a) }

// evictions lists the allocations that must stop on a node before a preempting allocation starts.
type evictions struct {
	victims  []*Alloc // preempted by this allocation
	stopping []*Alloc // already stopping
}

func (c *evictions) all() []*Alloc {
	if c == nil {
		return nil
	}
	return slices.Concat(c.victims, c.stopping)
}

// checkEvictions returns the evictions for an allocation, or nil if it does not preempt. It verifies that the job type
// may preempt and that each victim is on the node and has a low enough priority.
func (v *planVerifier) checkEvictions(rec *PlanRecord, c int, n *Node) (*evictions, string) {
	if len(rec.Evict) == 0 {
		return nil, ""
	}
	s, out := v.tx.next, &evictions{}
	switch {
	case !s.Preemption().Allows(v.job.Type):
		return nil, fmt.Sprintf("%s jobs may not preempt", v.job.Type)
	case n.Level < 3:
		return nil, "the node's agent does not support preemption"
	}
	for _, ref := range rec.Evict[c] {
		a, reason := v.checkStop(ref)
		switch {
		case reason != "":
			return nil, reason
		case a == nil || a.NodeID != n.ID:
			return nil, "allocation to preempt is not on the node"
		case containsAlloc(out.victims, a):
			return nil, "allocation to preempt is named twice"
		case !s.Live(a):
			return nil, "allocation to preempt is already stopping"
		}
		if p := s.PriorityOf(JobKey{a.Namespace, a.JobID}); p+PreemptionLead > v.job.Priority {
			return nil, fmt.Sprintf("allocation to preempt has priority %d, and the job has %d", p, v.job.Priority)
		}
		out.victims = append(out.victims, a)
	}
	for a := range s.AllocsByNode(n.ID) {
		if s.IsEnding(a) {
			out.stopping = append(out.stopping, a)
		}
	}
	return out, ""
}

// checkMinimalEvictions rejects an allocation that would also fit with one of its victims left running.
func (v *planVerifier) checkMinimalEvictions(at *planNode, index int, request *AllocResources, given []AllocPort,
	dynamic []int,
	evict *evictions) string {
	if evict == nil {
		return ""
	}
	for i, a := range evict.victims {
		stopping := slices.Concat(evict.victims[:i], evict.victims[i+1:], evict.stopping)
		if v.checkVolumes(at.row, index, stopping) == "" && v.checkCapacity(at, index, request, given, dynamic,
			stopping) == "" {
			return fmt.Sprintf("%s would be preempted unnecessarily", a.ID)
		}
	}
	return ""
}

// preempt stops the victims of an allocation and records the preemption on both sides. The victims' description is
// stored, so its text must not change.
func (v *planVerifier) preempt(a *Alloc, c *evictions) {
	if c == nil || len(c.victims) == 0 && len(c.stopping) == 0 {
		return
	}
	a.Preemption = &Preemption{PreemptedAllocations: idsOf(c.victims), AwaitedAllocations: idsOf(c.stopping)}
	for _, victim := range c.victims {
		evicted, p := *victim, Preemption{}
		if evicted.Preemption != nil { // it may have preempted others itself
			p = *evicted.Preemption
		}
		p.PreemptedByAllocation = a.ID
		evicted.Preemption = &p
		by := a.Name
		if v.tx.next.meta.Level >= 4 {
			by = a.nameFor(evicted.Namespace)
		}
		reason := fmt.Sprintf("preempted by %s, which has priority %d", by, v.job.Priority)
		v.stop(&evicted, StopRef{Desired: DesiredEvict, Description: reason}, "")
	}
}

func idsOf(allocs []*Alloc) []string {
	var out []string
	for _, a := range allocs {
		out = append(out, a.ID)
	}
	return out
}

// heldWithout returns a node's usage without the given stopping allocations.
func (s *Snapshot) heldWithout(nodeID string, held Held, stopping []*Alloc) Held {
	if len(stopping) == 0 {
		return held
	}
	for _, a := range stopping {
		held = held.with(a, -1)
	}
	held.Ports = s.portsWithout(nodeID, stopping)
	return held
}

// portsWithout returns the ports of a node's allocations except the given ones. It recomputes the set, because a
// preempting allocation may hold the same port as another.
func (s *Snapshot) portsWithout(nodeID string, stopping []*Alloc) *PortSet {
	var ports []int
	for a := range s.AllocsByNode(nodeID) {
		if !a.TerminalClient() && !containsAlloc(stopping, a) {
			ports = append(ports, hostPorts(a)...)
		}
	}
	return (*PortSet)(nil).With(ports...)
}

func containsAlloc(allocs []*Alloc, a *Alloc) bool {
	return slices.ContainsFunc(allocs, func(b *Alloc) bool { return a.ID == b.ID })
}
