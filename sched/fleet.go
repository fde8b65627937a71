package sched

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
)

// fleet is every node with what is free on it, in ID order. It is built once per term and moved forward by what
// changed. One that was handed out never changes, but for its classes, of which there may be more.
type fleet struct {
	nodes     []*fleetNode
	free      []free // on each node
	at        map[string]int
	longestID int            // bytes of the longest ID of a node
	classes   map[string]int // numbers of the classes of nodes, by classKey
	drained   []int          // nodes that are to be emptied
	flapping  []int          // nodes that came back too often, whether or not their hold is over
	shrunk    []int          // nodes with allocations that do not fit any more
}

// fleetNode is what a node is. Its class is shared by all nodes of its size that constraints cannot tell apart, unless
// they name a unique attribute.
type fleetNode struct {
	ref       state.NodeRef
	node      *state.Node
	class     int
	heldUntil int64    // the node is a last resort before this time, see flappingScorer
	shed      []string // allocations that do not fit any more since the node shrank
}

// free is what is free on one node. Placement reads this of every node and little else.
type free struct {
	class  int32
	addrs  int32 // that allocations could have for themselves; noPods where none can
	open   bool  // the node takes new work
	room   room  // less than nothing on a node that shrank
	powers powers
	ports  *state.PortSet // taken by allocations, or reserved
	claims *claims
}

// vacancy is a node with what is free on it.
type vacancy struct {
	*fleetNode
	free
}

// newFleet builds the fleet of a snapshot.
func newFleet(snap *state.Snapshot) *fleet {
	f := &fleet{classes: map[string]int{}}
	all := make([]vacancy, 0, snap.NodeCount())
	for n := range snap.Nodes() {
		all = append(all, f.assess(snap, n, nil))
	}
	return f.arrange(all)
}

// arrange returns a fleet of some nodes, given in ID order, with the classes of f.
func (f *fleet) arrange(all []vacancy) *fleet {
	next := &fleet{
		nodes: make([]*fleetNode, len(all)), free: make([]free, len(all)), at: make(map[string]int, len(all)),
		classes: f.classes,
	}
	for pos, v := range all {
		next.nodes[pos] = v.fleetNode
		next.free[pos] = v.free
		next.at[v.node.ID] = pos
		next.longestID = max(next.longestID, len(v.node.ID))
	}
	next.findOdd()
	return next
}

// findOdd lists the nodes that flap, shrank or are drained, so that no pass looks for them among all.
func (f *fleet) findOdd() {
	f.flapping = nil
	f.shrunk = nil
	f.drained = nil
	for pos, n := range f.nodes {
		if n.node.Drain != nil {
			f.drained = append(f.drained, pos)
		}
		if n.heldUntil > 0 {
			f.flapping = append(f.flapping, pos)
		}
		if len(n.shed) > 0 {
			f.shrunk = append(f.shrunk, pos)
		}
	}
}

// vacancy is the node at a place.
func (f *fleet) vacancy(pos int) vacancy { return vacancy{f.nodes[pos], f.free[pos]} }

// advance returns the fleet of snap, given that f is that of an earlier snapshot and which nodes have changed since,
// and those that can take more than before. A node may be named twice.
func (f *fleet) advance(snap *state.Snapshot, changed iter.Seq[string]) (next *fleet, gained []vacancy) {
	next = f
	var added []vacancy
	gone := false
	for id := range changed {
		n, pos := snap.Node(id), f.position(id)
		if n == nil && pos < 0 {
			continue
		}
		if next == f {
			clone := *f
			next = &clone
			clone.nodes = slices.Clone(f.nodes)
			clone.free = slices.Clone(f.free)
		}
		switch {
		case n == nil:
			next.nodes[pos], gone = nil, true
		case pos < 0:
			added = append(added, next.assess(snap, n, nil))
		default:
			old := next.vacancy(pos)
			now := next.assess(snap, n, old.fleetNode)
			next.nodes[pos], next.free[pos] = now.fleetNode, now.free
			if now.gains(old) {
				gained = append(gained, now)
			}
		}
	}
	switch {
	case len(next.classes) > maxClasses(len(next.nodes)+len(added)): // most are of nodes that have changed since
		next = newFleet(snap)
		gained = nil
		for pos := range next.nodes {
			gained = append(gained, next.vacancy(pos))
		}
	case gone || len(added) > 0:
		next = next.rearrange(added)
		gained = append(gained, added...)
	case next != f:
		next.findOdd()
	}
	return next, gained
}

// maxClasses bounds the classes that a fleet remembers. Twice as many as there are nodes cannot all be in use.
func maxClasses(nodes int) int { return 2*nodes + 64 }

// rearrange returns the fleet with some nodes more, each in its place, and without those that are gone.
func (f *fleet) rearrange(added []vacancy) *fleet {
	all := make([]vacancy, 0, len(f.nodes)+len(added))
	for pos, n := range f.nodes {
		if n != nil {
			all = append(all, f.vacancy(pos))
		}
	}
	all = append(all, added...)
	slices.SortStableFunc(all, func(a, b vacancy) int { return strings.Compare(a.node.ID, b.node.ID) })
	return f.arrange(slices.CompactFunc(all, func(a, b vacancy) bool { return a.node.ID == b.node.ID }))
}

// position is where a node stands, -1 when it is not there.
func (f *fleet) position(id string) int {
	if pos, there := f.at[id]; there {
		return pos
	}
	return -1
}

// assess computes one node from the snapshot. old, if any, saves work when the node's row is the same. Allocations hold
// their resources until the node says that they have ended, or is down.
func (f *fleet) assess(snap *state.Snapshot, n *state.Node, old *fleetNode) vacancy {
	var held state.Held
	if n.Status != state.NodeStatusDown {
		held = snap.HeldOn(n.ID)
	}
	v := vacancy{free: free{
		room:  minus(roomOf(&n.Resources), room{CPU: held.CPU, MemoryMB: held.MemoryMB, DiskMB: held.DiskMB}),
		ports: held.Ports.With(n.Resources.ReservedPorts...), addrs: freeAddresses(snap, n, &held),
	}}
	var shed []string
	if held.Named > 0 || !within(room{}, v.room) {
		v.claims, shed = assessRows(snap, n, v.room)
	}
	if old != nil && old.node == n && slices.Equal(old.shed, shed) {
		v.fleetNode = old
	} else {
		v.fleetNode = &fleetNode{
			ref: state.NodeRef{ID: n.ID, Generation: n.Generation}, node: n, class: f.classOf(n),
			heldUntil: flapsUntil(n), shed: shed,
		}
	}
	v.free.class, v.open, v.powers = int32(v.fleetNode.class), v.ready(), powersOf(v.room, &n.Resources)
	return v
}

// assessRows is the part of assess that must look at allocations: for the cores and devices that they hold, and for
// what the node must lose since it shrank.
func assessRows(snap *state.Snapshot, n *state.Node, free room) (taken *claims, shed []string) {
	var live []*state.Alloc
	var held pieces
	lost := false // something is held that is not there any more
	for a := range snap.AllocsByNode(n.ID) {
		if !snap.Holds(a) {
			continue
		}
		if len(a.Resources.Cores) > 0 || len(a.Resources.Devices) > 0 {
			p := piecesOf(&a.Resources)
			held.cores = append(held.cores, p.cores...)
			held.devices = append(held.devices, p.devices...)
			lost = lost || lostPieces(&n.Resources, &a.Resources)
		}
		if !a.TerminalDesired() {
			live = append(live, a)
		}
	}
	taken = taken.with(&n.Resources, held)
	if n.Status == state.NodeStatusReady && (lost || !within(room{}, free)) {
		shed = excess(n, live)
	}
	return taken, shed
}

// excess chooses which live allocations a node that shrank must lose: the least important first, of equal ones the
// youngest. One whose core or device is gone must go in any case.
func excess(n *state.Node, live []*state.Alloc) []string {
	free := roomOf(&n.Resources)
	for _, a := range live {
		free = minus(free, heldBy(&a.Resources))
	}
	slices.SortFunc(live, func(a, b *state.Alloc) int {
		return cmp.Or(constraint.Sign(lostPieces(&n.Resources, &a.Resources), lostPieces(&n.Resources, &b.Resources)),
			cmp.Compare(a.Priority, b.Priority), constraint.Sign(newer(a, b), newer(b, a)))
	})
	var out []string
	for _, a := range live {
		r := heldBy(&a.Resources)
		helps := free.CPU < 0 && r.CPU > 0 || free.MemoryMB < 0 && r.MemoryMB > 0 || free.DiskMB < 0 && r.DiskMB > 0
		if helps || lostPieces(&n.Resources, &a.Resources) {
			out = append(out, a.ID)
			free = plus(free, r)
		}
	}
	return out
}

// leaving is all that has to leave its node.
func (f *fleet) leaving() leaving {
	out := leaving{fleet: f, shed: map[string]bool{}, drains: map[string]*state.Drain{}}
	for _, pos := range f.shrunk {
		for _, id := range f.nodes[pos].shed {
			out.shed[id] = true
		}
	}
	for _, pos := range f.drained {
		out.drains[f.nodes[pos].node.ID] = f.nodes[pos].node.Drain
	}
	return out
}

// eachShed calls yield with the jobs of the allocations that did not fit any more on a node.
func (f *fleet) eachShed(snap *state.Snapshot, node string, yield func(state.JobKey)) {
	pos := f.position(node)
	if pos < 0 {
		return
	}
	for _, id := range f.nodes[pos].shed {
		if a := snap.Alloc(id); a != nil {
			yield(jobOf(a))
		}
	}
}

// classOf numbers the class of a node.
func (f *fleet) classOf(n *state.Node) int {
	key := classKey(n)
	id, known := f.classes[key]
	if !known {
		id = len(f.classes)
		f.classes[key] = id
	}
	return id
}

// ready reports whether the node takes new work.
func (n *fleetNode) ready() bool {
	return n.node.TakesWork()
}

// gains reports whether a node may take, or keep, something that it could not as old.
func (v vacancy) gains(old vacancy) bool {
	if !slices.Equal(v.shed, old.shed) {
		return true
	}
	if !v.ready() {
		return false
	}
	return v.node != old.node || !within(v.room, old.room) || v.addrs > old.addrs ||
		!v.ports.Covers(old.ports) || !v.claims.covers(old.claims)
}

// classKey is equal for two nodes exactly when they are of one size and constraints cannot tell them apart, unless they
// name something unique. Lengths keep "a"+"bc" from looking like "ab"+"c".
func classKey(n *state.Node) string {
	var b strings.Builder
	part := func(s string) {
		b.WriteString(strconv.Itoa(len(s)))
		b.WriteByte(' ')
		b.WriteString(s)
	}
	part(n.Region)
	part(n.Datacenter)
	part(state.PoolOf(n.NodePool))
	part(n.NodeClass)
	for _, size := range []int{n.Resources.CPU, n.Resources.MemoryMB, n.Resources.MHzPerCore} {
		part(strconv.Itoa(size))
	}
	for _, m := range []map[string]string{n.Attributes, n.Meta} {
		for _, k := range slices.Sorted(maps.Keys(m)) {
			if !isUnique(k) {
				part(k)
				part(m[k])
			}
		}
		b.WriteByte('|')
	}
	for _, name := range slices.Sorted(maps.Keys(n.Drivers)) {
		part(name)
		part(driverTrouble(n, name))
	}
	return b.String()
}

// isUnique reports whether an attribute differs from node to node by nature.
func isUnique(name string) bool {
	return strings.HasPrefix(name, "unique.") || strings.Contains(name, ".unique.")
}
