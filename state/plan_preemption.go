package state

import (
	"fmt"
	"slices"
)

// PreemptionLead is how much higher the priority of a job must be than that of what ends for it.
const PreemptionLead = 10

// PreemptionConfig says which types of jobs may end allocations of lower priority where there is no room otherwise.
// JSON names are those of Nomad's API.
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

// DefaultPreemption lets system jobs preempt: what serves a node is worth nothing elsewhere.
func DefaultPreemption() PreemptionConfig { return PreemptionConfig{SystemSchedulerEnabled: true} }

// Preemption is which types of jobs may preempt, by default until an operator says otherwise.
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

// Preemption is the part of an allocation that preempted others, or was preempted. From level 3 on.
type Preemption struct {
	PreemptedAllocations  []string `json:",omitempty"` // ended for it
	PreemptedByAllocation string   `json:",omitempty"` // it ended for that one
	// what was ending on its node anyway, whose room it counts on
	AwaitedAllocations []string `json:",omitempty"`
}

// After lists the allocations that must have ended before this one starts.
func (p *Preemption) After() []string {
	if p == nil || len(p.PreemptedAllocations) == 0 && len(p.AwaitedAllocations) == 0 {
		return nil
	}
	return slices.Concat(p.PreemptedAllocations, p.AwaitedAllocations)
}

// PreemptedFor is the allocation for which this one ended, "" for none.
func (p *Preemption) PreemptedFor() string {
	if p == nil {
		return ""
	}
	return p.PreemptedByAllocation
}

// PriorityOf is the priority of a job's allocations: that which the job has now, whatever they were placed with, and
// less than any where nobody wants the job any more.
func (s *Snapshot) PriorityOf(k JobKey) int {
	if j := s.Job(k.Namespace, k.ID); j != nil && !j.Stop {
		return j.Priority
	}
	return 0
}

// IsEnding reports whether an allocation is to end and still holds its room.
func (s *Snapshot) IsEnding(a *Alloc) bool { return a.TerminalDesired() && s.Holds(a) }

// clearing is what ends on a node before an allocation starts there that preempts.
type clearing struct {
	victims []*Alloc // for this allocation
	others  []*Alloc // in any case
}

func (c *clearing) ends() []*Alloc {
	if c == nil {
		return nil
	}
	return slices.Concat(c.victims, c.others)
}

// clear finds what makes way for an allocation, nil for one that finds its room free. What ends may do so for this type
// of job, this priority and on this node only.
func (r *referee) clear(rec *PlanRecord, c int, n *Node) (*clearing, string) {
	if len(rec.Evict) == 0 {
		return nil, ""
	}
	s, out := r.tx.next, &clearing{}
	switch {
	case !s.Preemption().Allows(r.job.Type):
		return nil, fmt.Sprintf("%s jobs may not preempt", r.job.Type)
	case n.Level < 3:
		return nil, "the node's agent does not know preemption"
	}
	for _, ref := range rec.Evict[c] {
		a, reason := r.checkStop(ref)
		switch {
		case reason != "":
			return nil, reason
		case a == nil || a.NodeID != n.ID:
			return nil, "allocation to preempt is not on the node"
		case isAmong(out.victims, a):
			return nil, "allocation to preempt is named twice"
		case !s.Live(a):
			return nil, "allocation to preempt is ending"
		}
		if p := s.PriorityOf(JobKey{a.Namespace, a.JobID}); p+PreemptionLead > r.job.Priority {
			return nil, fmt.Sprintf("allocation to preempt has priority %d, the job %d", p, r.job.Priority)
		}
		out.victims = append(out.victims, a)
	}
	for a := range s.AllocsByNode(n.ID) {
		if s.IsEnding(a) {
			out.others = append(out.others, a)
		}
	}
	return out, ""
}

// checkNeed refuses an allocation for which more would end than has to.
func (r *referee) checkNeed(at *planNode, index int, ask *AllocResources, given []AllocPort, dynamic []int,
	way *clearing) string {
	if way == nil {
		return ""
	}
	for i, a := range way.victims {
		ends := slices.Concat(way.victims[:i], way.victims[i+1:], way.others)
		if r.checkVolumes(at.row, index, ends) == "" && r.checkRoom(at, ask, given, dynamic, ends) == "" {
			return fmt.Sprintf("%s would end without need", a.ID)
		}
	}
	return ""
}

// preempt ends what makes way for an allocation, and notes on both sides what for.
func (r *referee) preempt(a *Alloc, c *clearing) {
	if c == nil || len(c.victims) == 0 && len(c.others) == 0 {
		return
	}
	a.Preemption = &Preemption{PreemptedAllocations: idsOf(c.victims), AwaitedAllocations: idsOf(c.others)}
	for _, victim := range c.victims {
		v, p := *victim, Preemption{}
		if v.Preemption != nil { // it may have preempted others itself
			p = *v.Preemption
		}
		p.PreemptedByAllocation = a.ID
		v.Preemption = &p
		by := a.Name
		if r.tx.next.meta.Level >= 4 {
			by = a.nameFor(v.Namespace)
		}
		why := fmt.Sprintf("preempted by %s, which has priority %d", by, r.job.Priority)
		r.stop(&v, StopRef{Desired: DesiredEvict, Description: why}, "")
	}
}

func idsOf(allocs []*Alloc) []string {
	var out []string
	for _, a := range allocs {
		out = append(out, a.ID)
	}
	return out
}

// heldBeside is what is held on a node but by some allocations that end.
func (s *Snapshot) heldBeside(nodeID string, held Held, ends []*Alloc) Held {
	if len(ends) == 0 {
		return held
	}
	for _, a := range ends {
		held = held.with(a, -1)
	}
	held.Ports = s.portsBeside(nodeID, ends)
	return held
}

// portsBeside are the ports of a node's allocations but some: one that preempts holds ports that others still have.
func (s *Snapshot) portsBeside(nodeID string, ends []*Alloc) *PortSet {
	var ports []int
	for a := range s.AllocsByNode(nodeID) {
		if !a.TerminalClient() && !isAmong(ends, a) {
			ports = append(ports, hostPorts(a)...)
		}
	}
	return (*PortSet)(nil).With(ports...)
}

func isAmong(some []*Alloc, a *Alloc) bool {
	return slices.ContainsFunc(some, func(b *Alloc) bool { return a.ID == b.ID })
}
