package sched

import (
	"strings"

	"github.com/drover-io/drover/state"
)

// search finds nodes for the allocations of one group. One look at the fleet gives the candidates: the nodes that can
// take an allocation, with their scores. Each allocation takes the best, and only that node is scored again.
type search struct {
	*capacity
	ask       *ask
	presence  *presence
	algorithm Algorithm
	beside    map[int]int // what counts against a node: its allocations of the group, or of the job
	classes   []classView // by class of nodes

	looked  bool     // the candidates are up to date
	full    bool     // no node can take another allocation
	avoid   []string // nodes on which the one being placed has failed
	scorers []scorer // those that matter for it
	peers   []*peers
	byValue map[string]*peers // peers by their joined values
	unnamed []int             // for each spread: the number of values that nodes have and no target names
	at      site              // that filters are being asked about
	slot    int               // see site.slot
	ends    []*state.Alloc    // see site.ends

	replaces *state.Alloc // see site.replaces
}

// classView is what all nodes of a class are to the group. Large fleets have few classes, so that constraints are asked
// few times.
type classView struct {
	asked    bool
	suits    bool
	want     room // what an allocation takes there
	fitness  fitness
	affinity float64
	peers    *peers // nil where nodes of the class have different ones
}

// peers are nodes that the group's spreads cannot tell apart: all nodes where it has none. An allocation on one of them
// changes the spread score of all, which is why that part of the score is kept here.
type peers struct {
	values     []string    // one for each spread
	nodes      int         // that the group may use
	allocs     int         // of the group, on these nodes
	score      float64     // that all of them have in common
	candidates []candidate // the best first
	heap       bool        // they are a heap; most searches need the best alone, and none is made for that
}

// candidate is a node that can take an allocation, with its own part of the score.
type candidate struct {
	pos   int
	score float64
}

func (c candidate) better(o candidate) bool {
	return c.score > o.score || c.score == o.score && c.pos < o.pos
}

func (c *capacity) newSearch(a *ask, p *presence, algorithm Algorithm) *search {
	s := &search{
		capacity: c, ask: a, presence: p, algorithm: algorithm, beside: p.nodes[a.group.Name],
		classes: make([]classView, len(c.fleet.classes)), byValue: map[string]*peers{},
	}
	if a.apart { // nodes that are out of the question come last
		s.beside = p.nodes[""]
	}
	return s
}

// class is what a node's class is to the group.
func (s *search) class(pos int) *classView {
	if c := &s.classes[s.free[pos].class]; c.asked {
		return c
	}
	return s.askClass(pos)
}

// askClass asks one node for all of its class.
func (s *search) askClass(pos int) *classView {
	n, c := s.site(pos), &s.classes[s.free[pos].class]
	c.asked, c.suits, c.want = true, s.ask.suits(n), s.ask.on(n.node)
	c.fitness = fitnessOf(s.algorithm, c.want, &n.node.Resources, s.ask.fitWeight())
	if s.ask.likes != nil && !s.ask.likes.unique {
		c.affinity = s.ask.likes.score(constraint.NodeLook(n.node))
	}
	return c
}

// open reports whether the group may use a node, if that has room.
func (s *search) open(pos int) bool {
	return s.free[pos].open && s.class(pos).suits &&
		(len(s.ask.uniques) == 0 || failedChecks(s.ask.uniques, s.fleet.nodes[pos].node) == nil)
}

// possible reports whether a node can take one more allocation.
func (s *search) possible(pos int) bool { return s.open(pos) && s.ask.fits(s.site(pos)) }

// look finds the candidates, in one loop over the fleet.
func (s *search) look() {
	s.looked, s.scorers = true, s.scorers[:0]
	for _, sc := range scorers {
		if sc.matters(s) {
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
		if !s.free[pos].open {
			continue
		}
		c := s.class(pos)
		if !c.suits || len(s.ask.uniques) > 0 && !s.open(pos) {
			continue
		}
		p := c.peers
		if p == nil {
			p = s.peersOf(pos)
		}
		p.nodes++
		if within(c.want, s.free[pos].room) {
			if p.candidates == nil {
				p.candidates = s.buffer()
			}
			p.add(candidate{pos, s.score(pos)})
		}
	}
	for pos, n := range s.presence.nodes[s.ask.group.Name] {
		if s.open(pos) {
			s.peersOf(pos).allocs += n
		}
	}
	s.countUnnamed()
	for _, p := range s.peers {
		p.score = s.shared(p)
	}
}

// add adds a candidate, and keeps the best first.
func (p *peers) add(c candidate) {
	if len(p.candidates) > 0 && c.better(p.candidates[0]) {
		c, p.candidates[0] = p.candidates[0], c
	}
	p.candidates = append(p.candidates, c)
}

// reorder puts the best first again, after the first has changed.
func (p *peers) reorder() {
	for i := len(p.candidates)/2 - 1; !p.heap && i > 0; i-- {
		p.sink(i)
	}
	p.heap = true
	p.sink(0)
}

// peersOf finds the peers of a node.
func (s *search) peersOf(pos int) *peers {
	c := s.class(pos)
	if c.peers != nil {
		return c.peers
	}
	values := make([]string, 0, len(s.ask.spreads))
	unique := false
	for _, sp := range s.ask.spreads {
		values = append(values, valueOn(s.fleet.nodes[pos].node, sp.attribute))
		unique = unique || constraint.NamesUnique(sp.attribute)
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

// countUnnamed counts, for each spread, the values that nodes have and no target names.
func (s *search) countUnnamed() {
	s.unnamed = make([]int, len(s.ask.spreads))
	for i, sp := range s.ask.spreads {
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

// sink moves a candidate down to where it belongs.
func (p *peers) sink(i int) {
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

// best is the node that scores highest, -1 when there is none. The node filters are asked only when its turn has come:
// ports, cores and devices are costly to look up.
func (s *search) best() int {
	for {
		var from *peers
		var best candidate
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
		if s.ask.fits(s.site(best.pos)) {
			return best.pos
		}
		from.drop()
	}
}

// find returns the best node for a request, -1 when there is none. The allocation that it replaces does not count any
// more, unless there is none.
func (s *search) find(r *request) int {
	if e := s.presence.every[s.ask.group.Name]; e != nil {
		return e.find(s, r)
	}
	if s.full || s.presence.quota.exhausted(s.ask, s.replaces) {
		return -1
	}
	group := s.ask.group.Name
	home := -1
	avoid := r.avoid
	if r.stop != nil && r.kind != missing {
		home = s.fleet.position(r.stop.NodeID)
		s.presence.add(group, home, -1)
	}
	s.slot = r.index + 1
	special := home >= 0 || len(avoid) > 0 || s.perSlot() // nodes have other scores for this one
	if special || !s.looked {
		s.avoid = avoid
		s.look()
	}
	s.looked = !special
	pos := s.best()
	if pos < 0 {
		s.presence.add(group, home, 1)
		s.full = len(s.ask.limits) == 0 && !s.perSlot()
	}
	return pos
}

// take gives an allocation its room on the node that was found for it, and returns what it has to itself there.
func (s *search) take(pos int, salt uint64) *names {
	got := s.capacity.take(s.ask, pos, salt+uint64(pos))
	s.presence.add(s.ask.group.Name, pos, 1)
	s.presence.quota.add(s.ask, s.fleet.nodes[pos].node, 1)
	if !s.looked {
		return got
	}
	mine := s.peersOf(pos)
	mine.allocs++
	mine.candidates[0].score = s.score(pos)
	mine.reorder()
	for _, p := range s.peers {
		if p.shares(mine) {
			p.score = s.shared(p)
		}
	}
	return got
}

// shares reports whether peers have a value in common, so that allocations on the one matter to the other.
func (p *peers) shares(o *peers) bool {
	for i, v := range p.values {
		if v == o.values[i] {
			return true
		}
	}
	return false
}

// place gives each request the best node there is. Requests that found none are left.
func (s *search) place(reqs []request, salt uint64) (placed []placement, left []request) {
	s.looked, s.full = false, false
	defer s.forget()
	placed = make([]placement, 0, len(reqs))
	for i := range reqs {
		if pos := s.find(&reqs[i]); pos >= 0 {
			s.looked = s.looked && i < len(reqs)-1 // behind the last, candidates need no update
			placed = append(placed, placement{request: &reqs[i], pos: pos, names: s.take(pos, salt)})
		} else {
			left = append(left, reqs[i])
		}
	}
	if len(left) > 0 { // which explanations are about
		s.slot = left[0].index + 1
	}
	return placed, left
}

// forget hands the candidates' memory to the next search: lists of nodes would be most of what a pass allocates.
func (s *search) forget() {
	for _, p := range s.peers {
		if p.candidates != nil {
			s.spare = append(s.spare, p.candidates[:0])
			p.candidates = nil
		}
	}
}

// buffer is an empty list of candidates.
func (c *capacity) buffer() []candidate {
	last := len(c.spare) - 1
	if last < 0 {
		return []candidate{}
	}
	b := c.spare[last]
	c.spare = c.spare[:last]
	return b
}
