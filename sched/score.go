package sched

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// scorers rank the nodes that can take an allocation. A node's score is the mean of what those say that matter for the
// group, each from -1 (as bad as can be) to 1. All nodes are scored by the same ones, so that the sum orders them too.
var scorers = []scorer{fitScorer{}, besideScorer{}, affinityScorer{}, spreadScorer{}, deviceScorer{}, penaltyScorer{},
	stickyScorer{}, flappingScorer{}}

// scorer says how good a node is for one more allocation.
type scorer interface {
	name(s *search) string            // as explanations show it
	matters(s *search) bool           // whether the group, or the allocation being placed, is scored so
	score(s *search, pos int) float64 // of the node at a place
	detail(s *search, pos int) string // what the score comes from
}

// peerScorer is a scorer of which a part is the same for all peers, because allocations on other nodes change it.
type peerScorer interface {
	scorer
	shared(s *search, p *peers) float64
}

// score is the part of a node's score that only its own allocations change.
func (s *search) score(pos int) float64 {
	sum := 0.0
	for _, sc := range s.scorers {
		sum += sc.score(s, pos)
	}
	return sum
}

// shared is the part of the score that peers have in common.
func (s *search) shared(p *peers) float64 {
	sum := 0.0
	for _, sc := range s.scorers {
		if ps, ok := sc.(peerScorer); ok {
			sum += ps.shared(s, p)
		}
	}
	return sum
}

// fitScorer says how well the allocation fits, by the algorithm. For a service it is divided by the group's count: the
// more allocations, the less packing matters beside where they are to each other.
type fitScorer struct{}

func (fitScorer) name(s *search) string { return string(s.algorithm) }
func (fitScorer) matters(*search) bool  { return true }
func (fitScorer) score(s *search, pos int) float64 {
	return s.class(pos).fitness.of(s.free[pos].powers)
}

func (fitScorer) detail(s *search, pos int) string {
	n := s.site(pos)
	left := minus(n.room, s.ask.on(n.node))
	of := &n.node.Resources
	cpu := 100 * (1 - share(left.CPU, of.CPU))
	memory := 100 * (1 - share(left.MemoryMB, of.MemoryMB))
	detail := fmt.Sprintf("%.0f%% of cpu and %.0f%% of memory used with it", cpu, memory)
	if s.ask.fitWeight() < 1 {
		detail += fmt.Sprintf("; divided by count %d", s.ask.group.Count)
	}
	return detail
}

// fitWeight is how much fitness matters to a group.
func (a *ask) fitWeight() float64 {
	if a.job.Type == state.JobTypeBatch {
		return 1
	}
	return 1 / float64(max(1, a.group.Count))
}

// powers are ten to the power of the shares of a node's cpu and memory that are free. The fitness of a node for an
// allocation is
//
//	(20 - 10^cpu - 10^memory) / 18
//
// of the shares that would be free with it: 1 for a node that would be used up, 0 for an empty one. It is the best-fit
// scoring that Google published for its data centres (BestFit v3). Since 10^(a-b) is 10^a times 10^-b, a node's part is
// worked out when what is free there changes, and not for each allocation.
type powers struct{ cpu, memory float64 }

func powersOf(r room, of *state.NodeResources) powers {
	return powers{tenTo(share(r.CPU, of.CPU)), tenTo(share(r.MemoryMB, of.MemoryMB))}
}

func tenTo(x float64) float64 { return math.Exp(math.Ln10 * x) }

func share(free, of int) float64 {
	if of <= 0 {
		return 0
	}
	return float64(free) / float64(of)
}

// fitness is how well an allocation fits on the nodes of a class, given a node's powers.
type fitness struct{ base, cpu, memory float64 }

func (f fitness) of(p powers) float64 { return f.base + f.cpu*p.cpu + f.memory*p.memory }

func fitnessOf(algorithm Algorithm, want room, of *state.NodeResources, weight float64) fitness {
	takes := powersOf(minus(room{}, want), of)
	weight /= 18
	if algorithm == Spread { // one less the fitness
		return fitness{-2 * weight, takes.cpu * weight, takes.memory * weight}
	}
	return fitness{20 * weight, -takes.cpu * weight, -takes.memory * weight}
}

// besideScorer counts the group's allocations that are on the node already, as a part of all. With fitScorer it means
// that two allocations of a service share a node only where they must: the death of a node should take one, not two.
//
// How many nodes that spreads cannot tell apart should have is the spreads' matter: there only those count that are
// more than the average. Otherwise the one node of a small datacenter could never have the share that the job asks for
// it.
type besideScorer struct{}

func (besideScorer) name(*search) string    { return "job-anti-affinity" }
func (besideScorer) matters(s *search) bool { return s.ask.group.Count > 1 || s.ask.apart }
func (besideScorer) score(s *search, pos int) float64 {
	return s.ask.besideScore(float64(s.beside[pos]))
}
func (besideScorer) shared(s *search, p *peers) float64 { return -s.ask.besideScore(p.average()) }

func (besideScorer) detail(s *search, pos int) string {
	detail := fmt.Sprintf("%d of %d allocations on the node", s.beside[pos], s.ask.group.Count)
	if p := s.peersOf(pos); len(p.values) > 0 && p.nodes > 1 {
		detail += fmt.Sprintf(", %.1f on average on the %d nodes alike for the spreads", p.average(), p.nodes)
	}
	return detail
}

// besideScore is what so many allocations of the group cost a node that has them: half for a batch group, where packing
// matters more.
func (a *ask) besideScore(allocs float64) float64 {
	part := allocs / float64(max(1, a.group.Count))
	if a.job.Type == state.JobTypeBatch {
		part /= 2
	}
	return -part
}

// average is how many of the group's allocations peers have each, as far as the group has spreads.
func (p *peers) average() float64 {
	if len(p.values) == 0 || p.nodes == 0 {
		return 0
	}
	return float64(p.allocs) / float64(p.nodes)
}

// affinityScorer says what the job's affinities say of the node.
type affinityScorer struct{}

func (affinityScorer) name(*search) string    { return "node-affinity" }
func (affinityScorer) matters(s *search) bool { return s.ask.likes != nil }
func (affinityScorer) score(s *search, pos int) float64 {
	if s.ask.likes.unique {
		return s.ask.likes.score(constraint.NodeLook(s.fleet.nodes[pos].node))
	}
	return s.class(pos).affinity
}
func (affinityScorer) detail(s *search, pos int) string {
	return s.ask.likes.detail(constraint.NodeLook(s.fleet.nodes[pos].node))
}

// spreadScorer says what the job's spreads say of the node's values.
type spreadScorer struct{}

func (spreadScorer) name(*search) string        { return "allocation-spread" }
func (spreadScorer) matters(s *search) bool     { return len(s.ask.spreads) > 0 }
func (spreadScorer) score(*search, int) float64 { return 0 }

func (spreadScorer) shared(s *search, p *peers) float64 {
	sum := 0.0
	total := 0.0
	count := s.ask.group.Count
	for i, sp := range s.ask.spreads {
		v := p.values[i]
		sum += float64(sp.weight) * spreadScore(v, s.spreadOver(sp)[v], sp.wanted(v, count, s.unnamed[i]), count)
		total += float64(sp.weight)
	}
	return sum / total
}

// spreadOver counts the group's allocations by the values of a spread.
func (s *search) spreadOver(sp *spread) map[string]int {
	return s.presence.values[valueKey{s.ask.group.Name, sp.attribute}]
}

func (spreadScorer) detail(s *search, pos int) string {
	var out []string
	for i, sp := range s.ask.spreads {
		v := s.peersOf(pos).values[i]
		if v == unset {
			out = append(out, sp.attribute+" is not set")
			continue
		}
		wanted := sp.wanted(v, s.ask.group.Count, s.unnamed[i])
		out = append(out, fmt.Sprintf("%s %q: %d placed, target %.4g", sp.attribute, v, s.spreadOver(sp)[v], wanted))
	}
	return strings.Join(out, ", ")
}

// deviceScorer says what the affinities of the job's devices say of those that it would get.
type deviceScorer struct{}

func (deviceScorer) name(*search) string    { return "devices" }
func (deviceScorer) matters(s *search) bool { return likedBy(s.ask.devices) > 0 }
func (deviceScorer) score(s *search, pos int) float64 {
	_, liked, _ := findDevices(s.ask.devices, &s.fleet.nodes[pos].node.Resources, s.free[pos].claims)
	return liked
}
func (deviceScorer) detail(*search, int) string { return "affinities of the free devices" }

// penaltyScorer keeps an allocation that failed off the nodes where it did: no preference makes up for it.
type penaltyScorer struct{}

func (penaltyScorer) name(*search) string    { return "node-reschedule-penalty" }
func (penaltyScorer) matters(s *search) bool { return len(s.avoid) > 0 }
func (penaltyScorer) score(s *search, pos int) float64 {
	if slices.Contains(s.avoid, s.fleet.nodes[pos].node.ID) {
		return -2
	}
	return 0
}
func (p penaltyScorer) detail(s *search, pos int) string {
	if p.score(s, pos) < 0 {
		return "failed on the node before"
	}
	return "has not failed on the node"
}
