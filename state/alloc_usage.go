package state

// Held is what allocations hold on a node until the node says that they have ended, also those that are to stop. It
// follows from the rows and is kept beside them, so that neither the planner nor the referee adds them up.
type Held struct {
	Allocs   int      // that hold anything
	CPU      int      // MHz
	MemoryMB int      // MiB
	DiskMB   int      // MiB
	MaxMB    int      // MiB of memory that they may grow to, of those that may grow
	Ports    *PortSet // by the host's numbers
	Slots    *PortSet // of those with addresses of their own
	Named    int      // allocations that hold cores or devices; which ones, their rows say
	Orders   Orders   // what the node is to be told
	// allocations that were promised what others had: ports may be held twice until these have ended
	Promised int
}

// HeldOn is what allocations hold on a node, provided that it is not down: nothing is held on a node that is.
func (s *Snapshot) HeldOn(nodeID string) Held {
	if o := s.allocs.byNode.of(nodeID); o != nil {
		return o.side.held
	}
	return Held{}
}

// account notes that a row of an allocation takes the place of another; nil is none. What an allocation holds does not
// change while it lives, nor does its node. What was kept stays as long as the node: what it was told is remembered
// when nothing is left.
func (s *Snapshot) account(old, row *Alloc) {
	one := row
	if row == nil {
		one = old
	}
	if was, is := sideOf(old), sideOf(row); was != is {
		s.allocs.byJob.edit(rowKey(one.Namespace, one.JobID)).side.change(was, is)
	}
	if old != nil && row != nil && sameToNode(old, row) {
		return
	}
	h := &s.allocs.byNode.edit(one.NodeID).side.held
	twice := h.Promised > 0 && len(one.Ports) > 0 && (row == nil || row.TerminalClient())
	*h = h.moved(s.index, old, row)
	if twice { // others may still hold its ports
		h.Ports = s.portsBeside(one.NodeID, []*Alloc{one})
	}
}

// sideOf is what one allocation adds beside those of its job; nil is none.
func sideOf(a *Alloc) (n jobSide) {
	if a == nil {
		return n
	}
	if !a.IsToRun() {
		n.over = 1
	}
	if a.IsToRun() && a.RestartPending() != "" {
		n.pending = 1
	}
	if a.Serves() {
		n.serving, n.restarted = 1, min(1, a.TaskStates.Restarts())
	}
	if a.unsettled() {
		n.unsettled = 1
	}
	return n
}

// change notes that an allocation adds something else than before.
func (n *jobSide) change(was, is jobSide) {
	n.over += is.over - was.over
	n.serving += is.serving - was.serving
	n.pending += is.pending - was.pending
	n.restarted += is.restarted - was.restarted
	n.unsettled += is.unsettled - was.unsettled
}

// sameToNode reports whether two rows of an allocation hold and order the same.
func sameToNode(a, b *Alloc) bool {
	return a.TerminalClient() == b.TerminalClient() && a.IsToRun() == b.IsToRun() && a.InPlace == b.InPlace &&
		a.isToRush() == b.isToRush()
}

// moved is Held once a row of an allocation has taken the place of another.
func (h Held) moved(index uint64, old, row *Alloc) Held {
	switch held, holds := old != nil && !old.TerminalClient(), row != nil && !row.TerminalClient(); {
	case holds && !held:
		h = h.with(row, 1)
	case held && !holds:
		h = h.with(old, -1)
	}
	h.Orders = h.Orders.order(index, old, row)
	return h
}

// with is Held with one allocation more (1) or less (-1).
func (h Held) with(a *Alloc, by int) Held {
	h.Allocs += by
	h.CPU += by * a.Resources.CPU
	h.MemoryMB += by * a.Resources.MemoryMB
	h.DiskMB += by * a.Resources.DiskMB
	h.MaxMB += by * a.Resources.MemoryMaxMB
	if len(a.Resources.Cores) > 0 || len(a.Resources.Devices) > 0 {
		h.Named += by
	}
	if a.Slot > 0 && by > 0 {
		h.Slots = h.Slots.With(int(a.Slot))
	} else if a.Slot > 0 {
		h.Slots = h.Slots.Without(int(a.Slot))
	}
	if len(a.After()) > 0 {
		h.Promised += by
	}
	if by > 0 {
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
