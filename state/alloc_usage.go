package state

// Held is the resource usage of a node: what its allocations occupy until the node reports them as terminal, including
// allocations that are stopping. It is updated with every row, so the planner and the plan verifier need not add it up.
type Held struct {
	Allocs   int      // non-terminal allocations
	CPU      int      // MHz
	MemoryMB int      // MiB
	DiskMB   int      // MiB
	MaxMB    int      // MiB; sum of the allocations' memory_max
	Ports    *PortSet // host ports
	Slots    *PortSet // see Alloc.Slot
	Named    int      // allocations with reserved cores or devices
	Orders   Orders   // the node's assignments
	// Promised counts allocations that wait for the resources of others. Until those have stopped, a port may be held
	// twice.
	Promised int
}

// HeldOn returns the resource usage of a node. The result applies only if the node is not down, because a down node
// holds nothing.
func (s *Snapshot) HeldOn(nodeID string) Held {
	if o := s.allocs.byNode.get(nodeID); o != nil {
		return o.stats.held
	}
	return Held{}
}

// updateAllocStats updates the job and node statistics when row replaces old. Either may be nil. An allocation's
// node never changes. A node's statistics, including its Orders, remain after its last allocation is
// removed.
func (s *Snapshot) updateAllocStats(old, row *Alloc) {
	a := row
	if row == nil {
		a = old
	}
	if before, after := statsOf(old), statsOf(row); before != after {
		s.allocs.byJob.edit(rowKey(a.Namespace, a.JobID)).stats.update(before, after)
	}
	if old != nil && row != nil && sameForNode(old, row) {
		return
	}
	h := &s.allocs.byNode.edit(a.NodeID).stats.held
	mayShare := h.Promised > 0 && len(a.Ports) > 0 && (row == nil || row.TerminalClient())
	*h = h.afterChange(s.index, old, row)
	if mayShare { // other allocations may still hold the same ports
		h.Ports = s.portsWithout(a.NodeID, []*Alloc{a})
	}
}

// statsOf returns an allocation's contribution to the statistics of its job. a may be nil.
func statsOf(a *Alloc) (n jobAllocStats) {
	if a == nil {
		return n
	}
	if !a.IsToRun() {
		n.terminal = 1
	}
	if a.IsToRun() && a.RestartPending() != "" {
		n.pending = 1
	}
	if a.Serves() {
		n.serving = 1
	}
	if a.unsettled() {
		n.unsettled = 1
	}
	return n
}

// update replaces an allocation's contribution to the counts.
func (n *jobAllocStats) update(before, after jobAllocStats) {
	n.terminal += after.terminal - before.terminal
	n.serving += after.serving - before.serving
	n.pending += after.pending - before.pending
	n.unsettled += after.unsettled - before.unsettled
}

// sameForNode reports whether two versions of an allocation have the same effect on the node's Held.
func sameForNode(a, b *Alloc) bool {
	return a.TerminalClient() == b.TerminalClient() && a.IsToRun() == b.IsToRun() && a.InPlace == b.InPlace &&
		a.skipsShutdownDelay() == b.skipsShutdownDelay()
}

// afterChange returns the usage after row replaces old. Either may be nil.
func (h Held) afterChange(index uint64, old, row *Alloc) Held {
	switch held, holds := old != nil && !old.TerminalClient(), row != nil && !row.TerminalClient(); {
	case holds && !held:
		h = h.with(row, 1)
	case held && !holds:
		h = h.with(old, -1)
	case held && old.AllocGroup != row.AllocGroup: // it may have been resized
		h.CPU += row.Resources.CPU - old.Resources.CPU
		h.MemoryMB += row.Resources.MemoryMB - old.Resources.MemoryMB
		h.MaxMB += row.Resources.MemoryMaxMB - old.Resources.MemoryMaxMB
	}
	h.Orders = h.Orders.afterChange(index, old, row)
	return h
}

// with returns the usage with an allocation added (delta 1) or removed (delta -1).
func (h Held) with(a *Alloc, delta int) Held {
	h.Allocs += delta
	h.CPU += delta * a.Resources.CPU
	h.MemoryMB += delta * a.Resources.MemoryMB
	h.DiskMB += delta * a.Resources.DiskMB
	h.MaxMB += delta * a.Resources.MemoryMaxMB
	if len(a.Resources.Cores) > 0 || len(a.Resources.Devices) > 0 {
		h.Named += delta
	}
	if a.Slot > 0 && delta > 0 {
		h.Slots = h.Slots.With(int(a.Slot))
	} else if a.Slot > 0 {
		h.Slots = h.Slots.Without(int(a.Slot))
	}
	if len(a.After()) > 0 {
		h.Promised += delta
	}
	if delta > 0 {
		h.Ports = h.Ports.With(hostPorts(a)...)
	} else {
		h.Ports = h.Ports.Without(hostPorts(a)...)
	}
	return h
}

func hostPorts(a *Alloc) []int {
	if len(a.Ports) == 0 {
		return nil
	}
	ports := make([]int, 0, len(a.Ports))
	for _, p := range a.Ports {
		ports = append(ports, p.HostPort)
	}
	return ports
}
