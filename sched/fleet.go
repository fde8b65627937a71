package sched

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// fleet holds all nodes and their free resources in ID order. It is built once per term and then updated incrementally.
// A published fleet is immutable, except that classes may grow.
type fleet struct {
	nodes     []*fleetNode
	free      []freeResources // by node position
	positions map[string]int
	longestID int            // length of the longest node ID
	classes   map[string]int // class numbers, by classKey
	draining  []int          // positions of draining nodes
	flapping  []int          // positions of flapping nodes, even if the penalty has expired
	shrunk    []int          // positions of nodes whose allocations no longer fit

	reserved fleetReservations

	hasIsolated bool
}

// fleetNode holds the static properties of a node. Nodes share a class if they have the same size and differ only in
// unique attributes.
type fleetNode struct {
	ref           state.NodeRef
	node          *state.Node
	class         int
	flappingUntil int64    // end of the flapping penalty, see flappingScorer
	isolated      bool     // see isolatedScorer
	overflow      []string // allocations that no longer fit because the node shrank
}

// freeResources holds what is free on one node. Placement reads it for every node, and reads little else.
type freeResources struct {
	class       int32
	addrs       int32     // free allocation IP addresses, or noPods
	schedulable bool      // the node accepts new allocations
	available   resources // negative if the node shrank
	powers      powers
	ports       *state.PortSet // allocated or reserved ports
	claims      *claims
}

// freeNode is a node together with its free resources.
type freeNode struct {
	*fleetNode
	freeResources
}

// newFleet builds the fleet of a snapshot.
func newFleet(snap *state.Snapshot) *fleet {
	f := &fleet{classes: map[string]int{}, reserved: newFleetReservations(snap)}
	all := make([]freeNode, 0, snap.NodeCount())
	for n := range snap.Nodes() {
		all = append(all, f.computeNode(snap, n, nil))
	}
	return f.withNodes(all)
}

// withNodes returns a fleet of the given nodes, which must be in ID order. It shares the rest with f.
func (f *fleet) withNodes(all []freeNode) *fleet {
	next := &fleet{
		nodes:     make([]*fleetNode, len(all)),
		free:      make([]freeResources, len(all)),
		positions: make(map[string]int, len(all)),
		classes:   f.classes,
		reserved:  f.reserved,
	}
	for pos, v := range all {
		next.nodes[pos] = v.fleetNode
		next.free[pos] = v.freeResources
		next.positions[v.node.ID] = pos
		next.longestID = max(next.longestID, len(v.node.ID))
	}
	next.indexSpecialNodes()
	return next
}

// indexSpecialNodes lists the flapping, shrunk and draining nodes, so that a pass does not have to scan for them.
func (f *fleet) indexSpecialNodes() {
	f.flapping = nil
	f.shrunk = nil
	f.draining = nil
	f.hasIsolated = false
	for pos, n := range f.nodes {
		f.hasIsolated = f.hasIsolated || n.isolated
		if n.node.Drain != nil {
			f.draining = append(f.draining, pos)
		}
		if n.flappingUntil > 0 {
			f.flapping = append(f.flapping, pos)
		}
		if len(n.overflow) > 0 {
			f.shrunk = append(f.shrunk, pos)
		}
	}
}

// nodeAt returns the node at a position.
func (f *fleet) nodeAt(pos int) freeNode { return freeNode{f.nodes[pos], f.free[pos]} }

// candidateAt returns the node at a position with its reservations.
func (f *fleet) candidateAt(pos int) *candidateNode {
	return &candidateNode{freeNode: f.nodeAt(pos), pos: pos, reserved: f.reserved.byNode[f.nodes[pos].node.ID]}
}

// advance updates f, the fleet of an earlier snapshot, to snap. changed lists the nodes that have changed since, and
// may contain duplicates. advance also returns the nodes that gained capacity.
func (f *fleet) advance(snap *state.Snapshot, changed iter.Seq[string]) (next *fleet, gained []freeNode) {
	next = f
	var added []freeNode
	prev := false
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
			next.nodes[pos], prev = nil, true
		case pos < 0:
			added = append(added, next.computeNode(snap, n, nil))
		default:
			prev := next.nodeAt(pos)
			updated := next.computeNode(snap, n, prev.fleetNode)
			next.nodes[pos], next.free[pos] = updated.fleetNode, updated.freeResources
			if updated.gainedCapacity(prev) {
				gained = append(gained, updated)
			}
		}
	}
	switch {
	case len(next.classes) > maxClasses(len(next.nodes)+len(added)): // most classes are stale
		next = newFleet(snap)
		gained = nil
		for pos := range next.nodes {
			gained = append(gained, next.nodeAt(pos))
		}
	case prev || len(added) > 0:
		next = next.rebuild(added)
		gained = append(gained, added...)
	case next != f:
		next.indexSpecialNodes()
	}
	return next, gained
}

// maxClasses limits the classes that a fleet remembers. With twice as many classes as nodes, most must be unused.
func maxClasses(nodes int) int { return 2*nodes + 64 }

// rebuild returns a fleet with the added nodes inserted in order and the removed nodes dropped.
func (f *fleet) rebuild(added []freeNode) *fleet {
	all := make([]freeNode, 0, len(f.nodes)+len(added))
	for pos, n := range f.nodes {
		if n != nil {
			all = append(all, f.nodeAt(pos))
		}
	}
	all = append(all, added...)
	slices.SortStableFunc(all, func(a, b freeNode) int { return strings.Compare(a.node.ID, b.node.ID) })
	return f.withNodes(slices.CompactFunc(all, func(a, b freeNode) bool { return a.node.ID == b.node.ID }))
}

// position returns the position of a node, or -1 if it is not in the fleet.
func (f *fleet) position(id string) int {
	if pos, ok := f.positions[id]; ok {
		return pos
	}
	return -1
}

// computeNode computes a node's entry from the snapshot. It reuses old, which may be nil, if the node is unchanged.
// Allocations hold their resources until the node reports that they have stopped, or is down.
func (f *fleet) computeNode(snap *state.Snapshot, n *state.Node, old *fleetNode) freeNode {
	var held state.Held
	if n.Status != state.NodeStatusDown {
		held = snap.HeldOn(n.ID)
	}
	v := freeNode{freeResources: freeResources{
		available: minus(nodeResources(&n.Resources), resources{CPU: held.CPU, MemoryMB: held.MemoryMB,
			DiskMB: held.DiskMB}),
		ports: held.Ports.With(n.Resources.ReservedPorts...), addrs: freeAddresses(snap, n, &held),
	}}
	var overflow []string
	if held.Named > 0 || overcommitted(v.available) {
		v.claims, overflow = scanAllocs(snap, n, v.available)
	}
	if old != nil && old.node == n && slices.Equal(old.overflow, overflow) {
		v.fleetNode = old
	} else {
		v.fleetNode = &fleetNode{
			ref: state.NodeRef{ID: n.ID, Generation: n.Generation}, node: n, class: f.classOf(n),
			flappingUntil: flapsUntil(n), overflow: overflow, isolated: n.Impairment() == state.ImpairedIsolated,
		}
	}
	v.freeResources.class = int32(v.fleetNode.class)
	v.schedulable = v.ready()
	v.powers = powersOf(v.available, &n.Resources)
	return v
}

// overcommitted reports whether allocations must leave a node. Disk space does not count: any program can use it up,
// and stopping an allocation frees only what that allocation has written.
func overcommitted(free resources) bool { return free.CPU < 0 || free.MemoryMB < 0 }

// scanAllocs reads a node's allocations. It returns the cores and devices that they hold, and the allocations that must
// leave because the node shrank.
func scanAllocs(snap *state.Snapshot, n *state.Node, free resources) (taken *claims, overflow []string) {
	var live []*state.Alloc
	var held coresAndDevices
	lost := false // an allocation holds a core or device that no longer exists
	for a := range snap.AllocsByNode(n.ID) {
		if !snap.Holds(a) {
			continue
		}
		if len(a.Resources.Cores) > 0 || len(a.Resources.Devices) > 0 {
			p := coresAndDevicesOf(&a.Resources)
			held.cores = append(held.cores, p.cores...)
			held.devices = append(held.devices, p.devices...)
			lost = lost || holdsMissingHardware(&n.Resources, &a.Resources)
		}
		if !a.TerminalDesired() {
			live = append(live, a)
		}
	}
	taken = taken.with(&n.Resources, held)
	if n.Status == state.NodeStatusReady && (lost || overcommitted(free)) {
		overflow = chooseOverflow(n, live)
	}
	return taken, overflow
}

// chooseOverflow selects the live allocations that must leave a node that shrank: lowest priority first, then newest
// first. An allocation whose core or device no longer exists is always selected.
func chooseOverflow(n *state.Node, live []*state.Alloc) []string {
	free := nodeResources(&n.Resources)
	for _, a := range live {
		free = minus(free, allocResources(&a.Resources))
	}
	slices.SortFunc(live, func(a, b *state.Alloc) int {
		aBroken := holdsMissingHardware(&n.Resources, &a.Resources)
		bBroken := holdsMissingHardware(&n.Resources, &b.Resources)
		return cmp.Or(sign(aBroken, bBroken), cmp.Compare(a.Priority, b.Priority), sign(newer(a, b), newer(b, a)))
	})
	var out []string
	for _, a := range live {
		r := allocResources(&a.Resources)
		helps := free.CPU < 0 && r.CPU > 0 || free.MemoryMB < 0 && r.MemoryMB > 0
		if helps || holdsMissingHardware(&n.Resources, &a.Resources) {
			out = append(out, a.ID)
			free = plus(free, r)
		}
	}
	return out
}

// evacuations returns the allocations that no longer fit on their nodes, and the active drains.
func (f *fleet) evacuations() evacuations {
	out := evacuations{fleet: f, overflow: map[string]bool{}, drains: map[string]*state.Drain{}}
	for _, pos := range f.shrunk {
		for _, id := range f.nodes[pos].overflow {
			out.overflow[id] = true
		}
	}
	for _, pos := range f.draining {
		out.drains[f.nodes[pos].node.ID] = f.nodes[pos].node.Drain
	}
	return out
}

// eachOverflowJob calls yield with the job of each allocation that no longer fitted on a node.
func (f *fleet) eachOverflowJob(snap *state.Snapshot, node string, yield func(state.JobKey)) {
	pos := f.position(node)
	if pos < 0 {
		return
	}
	for _, id := range f.nodes[pos].overflow {
		if a := snap.Alloc(id); a != nil {
			yield(jobOf(a))
		}
	}
}

// classOf returns the number of a node's class, and assigns one if needed.
func (f *fleet) classOf(n *state.Node) int {
	key := classKey(n)
	id, known := f.classes[key]
	if !known {
		id = len(f.classes)
		f.classes[key] = id
	}
	return id
}

// ready reports whether the node accepts new allocations.
func (n *fleetNode) ready() bool {
	return n.node.TakesWork() && n.node.Level >= feature.MinLevel
}

// gainedCapacity reports whether the node may be able to accept or keep an allocation that old could not.
func (v freeNode) gainedCapacity(old freeNode) bool {
	if !slices.Equal(v.overflow, old.overflow) {
		return true
	}
	if !v.ready() {
		return false
	}
	return v.node != old.node || !fitsIn(v.available, old.available) || v.addrs > old.addrs ||
		!v.ports.Covers(old.ports) || !v.claims.covers(old.claims)
}

// classKey returns a key that is equal for two nodes if and only if they have the same size and differ only in unique
// attributes. Length prefixes distinguish "a"+"bc" from "ab"+"c".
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
		part(driverProblem(n, name))
	}
	return b.String()
}

// isUnique reports whether an attribute is specific to one node.
func isUnique(name string) bool {
	return strings.HasPrefix(name, "unique.") || strings.Contains(name, ".unique.")
}
