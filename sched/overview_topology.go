package sched

import "github.com/drover-io/drover/state"

// columns is a topology in the making.
type columns struct {
	*state.Topology
	assessor
	words map[string]int
	jobs  map[state.JobKey]int
}

// Topology is every node with what holds resources on it.
func Topology(snap *state.Snapshot, now int64) *state.Topology {
	t := columns{
		Topology: &state.Topology{Index: snap.Index()}, assessor: newAssessor(snap, now),
		words: map[string]int{}, jobs: map[state.JobKey]int{},
	}
	t.reserve(snap.NodeCount(), snap.AllocCount())
	for n := range snap.PresentNodes() {
		t.node(n, snap.HeldOn(n.ID), t.allocs(n))
	}
	return t.Topology
}

// reserve makes room for all there is: growing would copy everything several times.
func (t *columns) reserve(nodes, allocs int) {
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

func (t *columns) node(n *state.Node, held state.Held, allocs int) {
	if n.Status == state.NodeStatusDown {
		held = state.Held{}
	}
	c, r := &t.Nodes, &n.Resources
	c.ID, c.Name = append(c.ID, n.ID), append(c.Name, n.Name)
	c.Datacenter = append(c.Datacenter, t.word(n.Datacenter))
	c.Pool, c.Class = append(c.Pool, t.word(state.PoolOf(n.NodePool))), append(c.Class, t.word(n.NodeClass))
	c.State = append(c.State, t.word(n.Stands()))
	c.CPU, c.FreeCPU = append(c.CPU, r.CPU), append(c.FreeCPU, r.CPU-held.CPU)
	c.MemoryMB, c.FreeMB = append(c.MemoryMB, r.MemoryMB), append(c.FreeMB, r.MemoryMB-held.MemoryMB)
	c.Allocs = append(c.Allocs, allocs)
}

// allocs adds what holds resources on a node, and counts it.
func (t *columns) allocs(n *state.Node) (count int) {
	if n.Status == state.NodeStatusDown {
		return 0
	}
	c := &t.Allocs
	for a := range t.snap.AllocsByNode(n.ID) {
		if a.TerminalClient() {
			continue
		}
		count++
		key := jobOf(a)
		job, known := t.jobs[key]
		if !known {
			job = len(t.Jobs)
			t.jobs[key] = job
			t.Jobs = append(t.Jobs, state.JobRef(key))
		}
		c.Job = append(c.Job, job)
		c.MemoryMB = append(c.MemoryMB, a.Resources.MemoryMB)
		c.State = append(c.State, t.word(t.stateOf(a, n)))
	}
	return count
}

// word is the place of a word.
func (t *columns) word(w string) int {
	at, known := t.words[w]
	if !known {
		at = len(t.Words)
		t.words[w], t.Words = at, append(t.Words, w)
	}
	return at
}

// stateOf is how an allocation on a node is, in a word.
func (t *columns) stateOf(a *state.Alloc, n *state.Node) string {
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
