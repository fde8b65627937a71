package health

import (
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
	"github.com/drover-io/drover/status/order"
)

// topologyBuilder builds the columns of a state.Topology.
type topologyBuilder struct {
	*state.Topology
	classifier
	interned map[string]int
	jobs     map[state.JobKey]int
}

// Topology returns all nodes and the allocations that hold resources on them.
func Topology(snap *state.Snapshot, now int64) *state.Topology {
	t := topologyBuilder{
		Topology: &state.Topology{Index: snap.Index()}, classifier: newClassifier(snap, now),
		interned: map[string]int{}, jobs: map[state.JobKey]int{},
	}
	t.reserve(snap.NodeCount(), snap.AllocCount())
	usesSites := false
	for n := range snap.PresentNodes() {
		t.addNode(n, snap.HeldOn(n.ID), t.addAllocs(n))
		usesSites = usesSites || n.Site != ""
	}

	if usesSites {
		for n := range snap.PresentNodes() {
			t.Nodes.Site = append(t.Nodes.Site, t.intern(site.Name(n.Site)))
		}
	}
	return t.Topology
}

// reserve preallocates the columns, because growing them would copy the data several times.
func (t *topologyBuilder) reserve(nodes, allocs int) {
	n, a := &t.Nodes, &t.Allocs
	n.ID = make([]string, 0, nodes)
	n.Name = make([]string, 0, nodes)
	for _, c := range []*[]int{&n.Datacenter, &n.Pool, &n.Class, &n.State, &n.CPU, &n.FreeCPU, &n.MemoryMB, &n.FreeMB,
		&n.Allocs} {
		*c = make([]int, 0, nodes)
	}
	for _, c := range []*[]int{&a.Job, &a.State, &a.MemoryMB} {
		*c = make([]int, 0, allocs)
	}
	t.Words, t.Jobs = []string{}, []state.JobRef{}
}

func (t *topologyBuilder) addNode(n *state.Node, held state.Held, allocs int) {
	if n.Status == state.NodeStatusDown {
		held = state.Held{}
	}
	c, r := &t.Nodes, &n.Resources
	c.ID, c.Name = append(c.ID, n.ID), append(c.Name, n.Name)
	c.Datacenter = append(c.Datacenter, t.intern(n.Datacenter))
	c.Pool, c.Class = append(c.Pool, t.intern(state.PoolOf(n.NodePool))), append(c.Class, t.intern(n.NodeClass))
	c.State = append(c.State, t.intern(n.Stands()))
	c.CPU, c.FreeCPU = append(c.CPU, r.CPU), append(c.FreeCPU, r.CPU-held.CPU)
	c.MemoryMB, c.FreeMB = append(c.MemoryMB, r.MemoryMB), append(c.FreeMB, r.MemoryMB-held.MemoryMB)
	c.Allocs = append(c.Allocs, allocs)
}

// addAllocs adds the allocations that hold resources on a node, and returns their number.
func (t *topologyBuilder) addAllocs(n *state.Node) (count int) {
	if n.Status == state.NodeStatusDown {
		return 0
	}
	c := &t.Allocs
	for a := range t.snap.AllocsByNode(n.ID) {
		if a.TerminalClient() {
			continue
		}
		count++
		key := order.JobOf(a)
		job, known := t.jobs[key]
		if !known {
			job = len(t.Jobs)
			t.jobs[key] = job
			t.Jobs = append(t.Jobs, state.JobRef(key))
		}
		c.Job = append(c.Job, job)
		c.MemoryMB = append(c.MemoryMB, a.Resources.MemoryMB)
		c.State = append(c.State, t.intern(t.stateOf(a, n)))
	}
	return count
}

// intern returns the index of w in the string table, and adds w if necessary.
func (t *topologyBuilder) intern(w string) int {
	at, known := t.interned[w]
	if !known {
		at = len(t.Words)
		t.interned[w], t.Words = at, append(t.Words, w)
	}
	return at
}

// stateOf returns the displayed state of an allocation.
func (t *topologyBuilder) stateOf(a *state.Alloc, n *state.Node) string {
	if a.TerminalDesired() {
		return state.AllocIsStopping
	}
	status := a.ClientStatus
	if n.Status == state.NodeStatusDisconnected {
		status = state.ClientUnknown
	}
	switch t.condition(a, status) {
	case condReady:
		return state.AllocIsRunning
	case condStarting:
		return state.AllocIsStarting
	case condUnreachable:
		return state.AllocIsSilent
	}
	return state.AllocIsFailing
}
