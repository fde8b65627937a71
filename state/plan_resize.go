package state

import (
	"fmt"
	"slices"
)

// TaskSize is the CPU and memory of a task on its node.
type TaskSize struct {
	Task        string
	CPU         int // MHz
	MemoryMB    int
	MemoryMaxMB int `json:",omitempty"` // 0 unless it was granted and exceeds MemoryMB
}

// limitMB returns the task's hard memory limit.
func (s TaskSize) limitMB() int { return max(s.MemoryMB, s.MemoryMaxMB) }

// String returns a description such as "500 MHz, 256 MiB memory".
func (s TaskSize) String() string {
	text := fmt.Sprintf("%d MHz, %d MiB memory", s.CPU, s.MemoryMB)
	if s.MemoryMaxMB > 0 && s.MemoryMaxMB < AllMemoryMB {
		text += fmt.Sprintf(" (up to %d)", s.MemoryMaxMB)
	}
	return text
}

// AllocSize holds the sizes of an allocation's tasks, which take precedence over those of its job version.
type AllocSize struct {
	Index uint64     `json:",omitempty"` // Raft index of the last resize; 0 if the allocation was placed with this size
	Tasks []TaskSize // what each task should have, in task order
	// Held is set until the node has reported the resize as done. It is the most that each task may have in the
	// meantime, and the allocation's Resources are its sum. Growth therefore counts at once and shrinking when it has
	// happened, so a node is never overcommitted.
	Held []TaskSize `json:",omitempty"`
}

// SizesOn returns the sizes of the group's tasks on a node. oversubscribed specifies whether memory_max is granted.
func (g *TaskGroup) SizesOn(n *NodeResources, oversubscribed bool) []TaskSize {
	sizes := make([]TaskSize, len(g.Tasks))
	for i := range g.Tasks {
		r := &g.Tasks[i].Resources
		sizes[i] = TaskSize{Task: g.Tasks[i].Name, CPU: r.CPUOn(n), MemoryMB: r.MemoryMB}
		if oversubscribed && r.MemoryMaxMB > r.MemoryMB {
			sizes[i].MemoryMaxMB = r.MemoryMaxMB
		}
	}
	return sizes
}

// Sizes returns the sizes that the allocation's tasks should have. g is its group in the job version that it runs.
func (a *Alloc) Sizes(g *TaskGroup, n *NodeResources) []TaskSize {
	if a.Size != nil {
		return a.Size.Tasks
	}
	return g.SizesOn(n, a.Resources.MemoryMaxMB > 0)
}

// Resizing reports whether the allocation's node has yet to report a resize as done.
func (a *Alloc) Resizing() bool { return a.Size != nil && len(a.Size.Held) > 0 }

// ResizeError returns why the node cannot finish the allocation's resize, or "".
func (a *Alloc) ResizeError() string {
	if !a.Resizing() {
		return ""
	}
	for _, name := range a.TaskStates.Names() {
		if t := a.TaskStates.withoutTimes(name); t.ResizeError != "" {
			return fmt.Sprintf("task %q cannot be resized: %s", name, t.ResizeError)
		}
	}
	return ""
}

// withSizes returns r with the CPU and memory of the given tasks.
func (r AllocResources) withSizes(sizes []TaskSize) AllocResources {
	r.CPU, r.MemoryMB, r.MemoryMaxMB = 0, 0, 0
	for _, s := range sizes {
		r.CPU += s.CPU
		r.MemoryMB += s.MemoryMB
		r.MemoryMaxMB += s.limitMB()
	}
	if r.MemoryMaxMB == r.MemoryMB {
		r.MemoryMaxMB = 0
	}
	return r
}

// Resize describes how an allocation is resized in place.
type Resize struct {
	Size      AllocSize      // without its Index
	Resources AllocResources // what the allocation holds until its node has finished
	// Disruptive is set if a memory limit is lowered or a check changes. The allocation must then become healthy again.
	Disruptive bool
}

// ResizeOf returns how an allocation changes in place to a version of the job whose row is j, or nil if a task or the
// node does not allow that. The allocation's version must be Resizable to the new one. ResizeOf checks neither capacity
// nor quota. The scheduler and the plan verifier both use it, so they agree on the amounts.
func (s *Snapshot) ResizeOf(a *Alloc, j, to *Job) *Resize {
	from, n := s.JobVersion(a.Namespace, a.JobID, a.JobVersion), s.Node(a.NodeID)
	if from == nil || !s.reportsReads(a) || n.Status != NodeStatusReady {
		return nil
	}
	g := j.ScaledGroup(to.Group(a.TaskGroup))
	if g.CountsCores() && n.Resources.MHzPerCore <= 0 {
		return nil
	}
	current := a.Sizes(from.Group(a.TaskGroup), &n.Resources)
	r := &Resize{Disruptive: !SameChecks(from, to, a.TaskGroup)}
	r.Size.Tasks = g.SizesOn(&n.Resources, s.MemoryOversubscription(PoolOf(j.NodePool)))
	r.Size.Held = slices.Clone(current)
	if a.Resizing() {
		r.Size.Held = slices.Clone(a.Size.Held)
	}
	if len(current) != len(g.Tasks) || len(r.Size.Held) != len(g.Tasks) {
		return nil
	}
	for i, want := range r.Size.Tasks {
		if want != current[i] && to.RestartsToResize(g, &g.Tasks[i]) != "" {
			return nil
		}
		r.Disruptive = r.Disruptive || want.limitMB() < current[i].limitMB()
		held := &r.Size.Held[i]
		held.CPU, held.MemoryMB = max(held.CPU, want.CPU), max(held.MemoryMB, want.MemoryMB)
		if held.MemoryMaxMB = max(held.MemoryMaxMB, want.MemoryMaxMB); held.MemoryMaxMB <= held.MemoryMB {
			held.MemoryMaxMB = 0
		}
	}
	r.Resources = a.Resources.withSizes(r.Size.Held)
	return r
}

// Growth returns how much more an allocation counts against the quota after a resize.
func (u *QuotaUsage) Growth(a *Alloc, r *Resize) QuotaAmount {
	more := u.AmountOf(&r.Resources)
	for i, n := range u.AmountOf(&a.Resources) {
		more[i] = max(0, more[i]-n)
	}
	return more
}

// resize applies an AllocUpdate that resizes, if it passes verification. Otherwise the job is planned again.
func (v *planVerifier) resize(u AllocUpdate) {
	t := v.tx
	a := t.next.Alloc(u.AllocID)
	if a == nil {
		return
	}
	r := v.verifyResize(a, u)
	if r == nil {
		t.markJob(rowKey(a.Namespace, a.JobID))
		t.markUnplanned(a) // the planner has counted the growth
		return
	}
	if r.Disruptive {
		a = t.withHealthReset(a)
	}
	r.Size.Index = t.index
	t.changeInPlace([]*Alloc{a}, func(g *AllocGroup) {
		g.JobVersion, g.Resources, g.Size = u.JobVersion, r.Resources, &r.Size
		if r.Disruptive {
			g.VariablesIndex = t.index
		}
	})
}

// verifyResize returns the resize of an allocation and counts it against the quota, or returns nil if it is outdated or
// does not fit.
func (v *planVerifier) verifyResize(a *Alloc, u AllocUpdate) *Resize {
	s := v.tx.next
	v.job = s.Job(a.Namespace, a.JobID)
	if a.ModifyIndex != u.ModifyIndex || !a.IsToRun() || v.job == nil || v.job.Stop ||
		v.openVersion(&PlanRecord{TaskGroup: a.TaskGroup, JobVersion: &u.JobVersion}) != "" {
		return nil
	}
	from := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if from == nil || !Resizable(from, v.spec, a.TaskGroup) {
		return nil
	}
	r := s.ResizeOf(a, v.job, v.spec)
	if r == nil {
		return nil
	}
	held, total := s.HeldOn(a.NodeID), &s.Node(a.NodeID).Resources
	cpu, memory := r.Resources.CPU-a.Resources.CPU, r.Resources.MemoryMB-a.Resources.MemoryMB
	if cpu > max(0, total.CPU-held.CPU) || memory > max(0, total.MemoryMB-held.MemoryMB) {
		return nil
	}
	if usage := v.quotaUsage(); usage != nil {
		more := usage.Growth(a, r)
		if usage.Exceeded(more) >= 0 {
			return nil
		}
		usage.Add(more, 1)
	}
	return r
}

// finishResize releases what an allocation no longer needs, once all its tasks are reported with their new sizes. a
// must be a private copy.
func (t *tx) finishResize(a *Alloc) {
	if !a.Resizing() || a.TaskStates.Len() < len(a.Size.Tasks) ||
		a.TaskStates.any(func(ts *TaskState) bool { return ts.SizeIndex != a.Size.Index }) {
		return
	}
	g := *a.AllocGroup
	g.Size = &AllocSize{Index: a.Size.Index, Tasks: a.Size.Tasks}
	g.Resources, g.InPlace = g.Resources.withSizes(g.Size.Tasks), t.index
	a.AllocGroup = &g
}
