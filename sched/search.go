package sched

import (
	"strings"

	"github.com/drover-io/drover/sched/internal/constraint"
	"github.com/drover-io/drover/state"
)

// search finds nodes for the allocations of one group. A single scan of the fleet yields the scored candidates. Each
// allocation takes the best candidate, and only that node is scored again.
type search struct {
	*capacity
	spec       *groupSpec
	layout     *jobLayout
	algorithm  Algorithm
	collocated map[int]int   // allocations of the group or job, by node position
	classes    []classResult // by node class

	scanned bool     // the candidates are up to date
	full    bool     // no node can take another allocation
	avoid   []string // nodes on which the current request has failed
	scorers []scorer // scorers that apply to the current request
	peers   []*peers
	byValue map[string]*peers // peers by their joined values
	unnamed []int             // per spread: number of node values without a target
	current candidateNode     // buffer for candidateAt
	slot    int               // see candidateNode.slot
	stopped []*state.Alloc    // see candidateNode.stopped

	replaces *state.Alloc // see candidateNode.replaces

	leaving []displaceable // allocations whose resources an explanation counts as free

	prepared map[int]*state.Preparation // by allocation index

	inheritsDisk bool // a node has disk space only for the slots that ran on it before
	reserves     bool // a slot of the group has a reservation
}

// classResult caches the results for one node class. Large fleets have few classes, so constraints are rarely
// evaluated.
type classResult struct {
	evaluated bool
	matches   bool
	required  resources // resources of an allocation on such a node
	fitness   fitness
	affinity  float64
	peers     *peers // nil if the nodes of the class have different peers
}

// peers is a set of nodes with the same values for all of the group's spreads, or all nodes if the group has none. An
// allocation on one of them changes the spread score of all, so that part of the score is stored here.
type peers struct {
	values     []string     // one for each spread
	nodes      int          // number of nodes that the group may use
	allocs     int          // number of the group's allocations on these nodes
	score      float64      // shared part of the score
	candidates []scoredNode // best first
	heap       bool         // candidates is a heap; built lazily, as most searches need only the best
}

// scoredNode is a node with enough free resources, and the unshared part of its score.
type scoredNode struct {
	pos   int
	score float64
}

func (n scoredNode) better(o scoredNode) bool {
	return n.score > o.score || n.score == o.score && n.pos < o.pos
}

func (c *capacity) newSearch(spec *groupSpec, layout *jobLayout, algorithm Algorithm) *search {
	if spec.reservesNoMemory() { // packing would never find a node full, and put all projects on one
		algorithm = Spread
	}

	s := &search{
		capacity: c, spec: spec, layout: layout, algorithm: algorithm, collocated: layout.nodes[spec.group.Name],
		classes: make([]classResult, len(c.fleet.classes)), byValue: map[string]*peers{},
		reserves: c.fleet.reserved.reservesFor(spec),
	}
	if spec.jobDistinctHosts { // rank the nodes that distinct_hosts excludes last
		s.collocated = layout.nodes[""]
	}
	return s
}

// class returns the cached results for a node's class.
func (s *search) class(pos int) *classResult {
	if c := &s.classes[s.free[pos].class]; c.evaluated {
		return c
	}
	return s.evaluateClass(pos)
}

// evaluateClass evaluates one node on behalf of its class.
func (s *search) evaluateClass(pos int) *classResult {
	n, c := s.candidateAt(pos), &s.classes[s.free[pos].class]
	c.evaluated, c.matches, c.required = true, s.spec.matchesClass(n), s.spec.resourcesOn(n.node)
	c.fitness = fitnessOf(s.algorithm, c.required, &n.node.Resources, s.spec.fitWeight())
	if s.spec.affinities != nil && !s.spec.affinities.unique {
		c.affinity = s.spec.affinities.score(constraint.NodeLookup(n.node))
	}
	return c
}

// eligible reports whether the group may use a node, ignoring free resources.
func (s *search) eligible(pos int) bool {
	return s.free[pos].schedulable && s.class(pos).matches &&
		(len(s.spec.uniqueChecks) == 0 || failedChecks(s.spec.uniqueChecks, s.fleet.nodes[pos].node) == nil)
}

// feasible reports whether a node can take another allocation.
func (s *search) feasible(pos int) bool { return s.eligible(pos) && s.spec.fits(s.candidateAt(pos)) }

// scan finds and scores the candidates in one loop over the fleet.
func (s *search) scan() {
	s.scanned, s.scorers = true, s.scorers[:0]
	for _, sc := range scorers {
		if sc.applies(s) {
			s.scorers = append(s.scorers, sc)
		}
	}
	for _, p := range s.peers {
		p.nodes = 0
		p.allocs = 0
		p.candidates = p.candidates[:0]
		p.heap = false
	}
	for pos := range s.free {
		if !s.free[pos].schedulable {
			continue
		}
		c := s.class(pos)
		if !c.matches || len(s.spec.uniqueChecks) > 0 && !s.eligible(pos) {
			continue
		}
		p := c.peers
		if p == nil {
			p = s.peersOf(pos)
		}
		p.nodes++
		if fitsIn(c.required, s.free[pos].available) || s.fitsByInheritance(pos) {
			if p.candidates == nil {
				p.candidates = s.buffer()
			}
			p.add(scoredNode{pos, s.score(pos)})
		}
	}
	for pos, n := range s.layout.nodes[s.spec.group.Name] {
		if s.eligible(pos) {
			s.peersOf(pos).allocs += n
		}
	}
	s.countUnnamed()
	for _, p := range s.peers {
		p.score = s.sharedScore(p)
	}
}

// fitsByInheritance reports whether a node lacks only disk space, and one of the group's slots has a reservation there.
// diskFilter checks the slot.
func (s *search) fitsByInheritance(pos int) bool {
	required, free := s.class(pos).required, s.free[pos].available
	if overcommitted(minus(free, required)) || !s.spec.inheritsDisk(-1, s.fleet.nodes[pos].node.ID) {
		return false
	}

	if !s.inheritsDisk { // the nodes that are already scored have enough space
		s.inheritsDisk, s.scorers = true, append(s.scorers, lowDiskScorer{})
	}
	return true
}

// add adds a candidate, and keeps the best first.
func (p *peers) add(c scoredNode) {
	if len(p.candidates) > 0 && c.better(p.candidates[0]) {
		c, p.candidates[0] = p.candidates[0], c
	}
	p.candidates = append(p.candidates, c)
}

// reorder restores the order after the first candidate has changed.
func (p *peers) reorder() {
	for i := len(p.candidates)/2 - 1; !p.heap && i > 0; i-- {
		p.siftDown(i)
	}
	p.heap = true
	p.siftDown(0)
}

// peersOf returns the peers of a node.
func (s *search) peersOf(pos int) *peers {
	c := s.class(pos)
	if c.peers != nil {
		return c.peers
	}
	values := make([]string, 0, len(s.spec.spreads))
	unique := false
	for _, sp := range s.spec.spreads {
		values = append(values, valueOn(s.fleet.nodes[pos].node, sp.attribute))
		unique = unique || constraint.RefersToUnique(sp.attribute)
	}
	key := strings.Join(values, "\x00,")
	p := s.byValue[key]
	if p == nil {
		p = &peers{values: values}
		s.peers, s.byValue[key] = append(s.peers, p), p
	}
	if !unique {
		c.peers = p
	}
	return p
}

// countUnnamed counts, for each spread, the node values that have no target.
func (s *search) countUnnamed() {
	s.unnamed = make([]int, len(s.spec.spreads))
	for i, sp := range s.spec.spreads {
		seen := map[string]bool{unset: true}
		for _, p := range s.peers {
			v := p.values[i]
			if _, named := sp.targets[v]; !named && !seen[v] && p.nodes > 0 {
				seen[v] = true
				s.unnamed[i]++
			}
		}
	}
}

// siftDown moves a candidate down the heap to its position.
func (p *peers) siftDown(i int) {
	h := p.candidates
	for {
		best := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(h); child++ {
			if h[child].better(h[best]) {
				best = child
			}
		}
		if best == i {
			return
		}
		h[i], h[best] = h[best], h[i]
		i = best
	}
}

// drop removes the best candidate.
func (p *peers) drop() {
	last := len(p.candidates) - 1
	p.candidates[0] = p.candidates[last]
	p.candidates = p.candidates[:last]
	p.reorder()
}

// best returns the position of the feasible node with the highest score, or -1. It runs the node filters lazily,
// because checking ports, cores and devices is expensive.
func (s *search) best() int {
	for {
		var from *peers
		var best scoredNode
		for _, p := range s.peers {
			if len(p.candidates) > 0 {
				first := p.candidates[0]
				first.score += p.score
				if from == nil || first.better(best) {
					from, best = p, first
				}
			}
		}
		if from == nil {
			return -1
		}
		if s.spec.fits(s.candidateAt(best.pos)) {
			return best.pos
		}
		from.drop()
	}
}

// find returns the position of the best node for a request, or -1. If it finds a node, the replaced allocation is no
// longer counted in the layout.
func (s *search) find(r *request) int {
	if e := s.layout.system[s.spec.group.Name]; e != nil {
		return e.find(s, r)
	}
	reserves := s.hasReservation(r.index)
	if (s.full && !reserves) || s.layout.quota.exhausted(s.spec, r.index, s.replaces) {
		return -1
	}
	group := s.spec.group.Name
	home := -1
	avoid := r.avoid
	if r.stop != nil && r.kind != requestMissing {
		home = s.fleet.position(r.stop.NodeID)
		s.layout.add(group, home, -1)
	}
	s.slot = r.index + 1
	if pos := s.preparedNode(r.index); pos >= 0 && s.feasible(pos) {
		s.scanned = false
		return pos
	}
	special := home >= 0 || len(avoid) > 0 || reserves || s.pinsSlots() // scores are specific to this request
	if special || !s.scanned {
		s.avoid = avoid
		s.scan()
	}
	s.scanned = !special && !s.inheritsDisk
	pos := s.best()
	if pos < 0 {
		s.layout.add(group, home, 1)
		s.full = len(s.spec.limits) == 0 && !s.pinsSlots()
	}
	return pos
}

// allocate reserves an allocation's resources on the node that find returned, and returns its ports, cores and devices.
func (s *search) allocate(pos int, salt uint64) *reservations {
	n := s.candidateAt(pos).unreserved(s.spec)
	got := s.allocateAvoiding(s.spec, pos, n.ports, n.claims, salt+uint64(pos))
	s.layout.add(s.spec.group.Name, pos, 1)
	s.layout.quota.add(s.spec, s.fleet.nodes[pos].node, 1)
	s.layout.countVolumes(s.spec, max(0, s.slot-1), s.fleet.nodes[pos].node.ID, 1)
	if !s.scanned {
		return got
	}
	own := s.peersOf(pos)
	own.allocs++
	own.candidates[0].score = s.score(pos)
	own.reorder()
	for _, p := range s.peers {
		if p.sharesValue(own) {
			p.score = s.sharedScore(p)
		}
	}
	return got
}

// sharesValue reports whether two sets of peers have a spread value in common, so that each affects the other's score.
func (p *peers) sharesValue(o *peers) bool {
	for i, v := range p.values {
		if v == o.values[i] {
			return true
		}
	}
	return false
}

// place assigns the best node to each request, and returns the requests without a node as left.
func (s *search) place(reqs []request, salt uint64) (placed []placement, left []request) {
	s.scanned, s.full = false, false
	defer s.recycle()
	placed = make([]placement, 0, len(reqs))
	for i := range reqs {
		if pos := s.find(&reqs[i]); pos >= 0 {
			s.scanned = s.scanned && i < len(reqs)-1 // no need to rescore after the last request
			placed = append(placed, s.fill(placement{request: &reqs[i], pos: pos, reserved: s.allocate(pos, salt)}))
		} else {
			left = append(left, reqs[i])
		}
	}
	if len(left) > 0 { // explanations refer to the first unplaced request
		s.slot = left[0].index + 1
	}
	return placed, left
}

// recycle returns the candidate lists for reuse. They would otherwise account for most of a pass's memory allocations.
func (s *search) recycle() {
	for _, p := range s.peers {
		if p.candidates != nil {
			s.spare = append(s.spare, p.candidates[:0])
			p.candidates = nil
		}
	}
}

// buffer returns an empty candidate list.
func (c *capacity) buffer() []scoredNode {
	last := len(c.spare) - 1
	if last < 0 {
		return []scoredNode{}
	}
	b := c.spare[last]
	c.spare = c.spare[:last]
	return b
}
