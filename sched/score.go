package sched

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/sched/internal/constraint"
	"github.com/drover-io/drover/state"
)

// scorers rank the feasible nodes. A node's score is the mean of the scorers that apply to the group, each normally
// from -1 (worst) to 1. The same scorers apply to all nodes, so the sum gives the same order as the mean.
var scorers = []scorer{
	fitScorer{}, antiAffinityScorer{}, affinityScorer{}, spreadScorer{}, deviceScorer{}, penaltyScorer{},
	stickyScorer{}, replicaScorer{}, flappingScorer{}, isolatedScorer{}, lowDiskScorer{},
	linkedVolumesScorer{}, homeScorer{}, dockerScorer{}, projectScorer{}, poolScorer{},
}

// scorer rates a node for one more allocation.
type scorer interface {
	name(s *search) string            // shown in explanations
	applies(s *search) bool           // whether it applies to the allocation being placed
	score(s *search, pos int) float64 // score of the node at pos
	detail(s *search, pos int) string // explanation of the score
}

// peerScorer is a scorer with a component that all peers share, because allocations on other nodes affect it.
type peerScorer interface {
	scorer
	sharedScore(s *search, p *peers) float64
}

// score returns the part of a node's score that depends only on the node's own allocations.
func (s *search) score(pos int) float64 {
	sum := 0.0
	for _, sc := range s.scorers {
		sum += sc.score(s, pos)
	}
	return sum
}

// sharedScore returns the part of the score that peers have in common.
func (s *search) sharedScore(p *peers) float64 {
	sum := 0.0
	for _, sc := range s.scorers {
		if ps, ok := sc.(peerScorer); ok {
			sum += ps.sharedScore(s, p)
		}
	}
	return sum
}

// fitScorer rates how well an allocation fits according to the algorithm. For a service the score is divided by the
// group's count: the more allocations there are, the more their distribution matters compared with packing.
type fitScorer struct{}

func (fitScorer) name(s *search) string { return string(s.algorithm) }
func (fitScorer) applies(*search) bool  { return true }
func (fitScorer) score(s *search, pos int) float64 {
	return s.class(pos).fitness.of(s.free[pos].powers)
}

func (fitScorer) detail(s *search, pos int) string {
	n := s.candidateAt(pos)
	left := minus(n.available, s.spec.resourcesOn(n.node))
	total := &n.node.Resources
	cpu := 100 * (1 - fraction(left.CPU, total.CPU))
	memory := 100 * (1 - fraction(left.MemoryMB, total.MemoryMB))
	detail := fmt.Sprintf("%.0f%% of CPU and %.0f%% of memory used after placement", cpu, memory)
	if s.spec.fitWeight() < 1 {
		detail += fmt.Sprintf("; divided by count %d", s.spec.count)
	}
	return detail
}

// fitWeight returns the weight of the fit score for the group.
func (spec *groupSpec) fitWeight() float64 {
	if spec.job.Type == state.JobTypeBatch {
		return 1
	}
	return 1 / float64(max(1, spec.count))
}

// powers holds ten to the power of the free fractions of a node's CPU and memory. A node's fitness for an allocation is
//
//	(20 - 10^cpu - 10^memory) / 18
//
// where cpu and memory are the fractions that remain free after placement: 1 for a full node and 0 for an empty one.
// This is the best-fit scoring that Google published for its data centers (BestFit v3). Since 10^(a-b) is 10^a times
// 10^-b, the node's factor is computed when its free resources change, and not for each allocation.
type powers struct{ cpu, memory float64 }

func powersOf(r resources, total *state.NodeResources) powers {
	return powers{tenTo(fraction(r.CPU, total.CPU)), tenTo(fraction(r.MemoryMB, total.MemoryMB))}
}

func tenTo(x float64) float64 { return math.Exp(math.Ln10 * x) }

func fraction(free, total int) float64 {
	if total <= 0 {
		return 0
	}
	return float64(free) / float64(total)
}

// fitness holds the coefficients that compute an allocation's fit score from the powers of a node in one class.
type fitness struct{ base, cpu, memory float64 }

func (f fitness) of(p powers) float64 { return f.base + f.cpu*p.cpu + f.memory*p.memory }

func fitnessOf(algorithm Algorithm, want resources, total *state.NodeResources, weight float64) fitness {
	takes := powersOf(minus(resources{}, want), total)
	weight /= 18
	if algorithm == Spread { // 1 minus the bin packing score
		return fitness{-2 * weight, takes.cpu * weight, takes.memory * weight}
	}
	return fitness{20 * weight, -takes.cpu * weight, -takes.memory * weight}
}

// antiAffinityScorer penalizes a node by the fraction of the group's allocations that it already has. Together with
// fitScorer, it makes two allocations of a service share a node only if they must, so that a node failure affects only
// one.
//
// If the group has spreads, they decide how many allocations a set of peers gets, and only allocations above the peers'
// average are penalized. Otherwise the only node of a small datacenter could never reach its target.
type antiAffinityScorer struct{}

func (antiAffinityScorer) name(*search) string { return "job-anti-affinity" }
func (antiAffinityScorer) applies(s *search) bool {
	return s.spec.count > 1 || s.spec.jobDistinctHosts
}
func (antiAffinityScorer) score(s *search, pos int) float64 {
	return s.spec.antiAffinityScore(float64(s.collocated[pos]))
}
func (antiAffinityScorer) sharedScore(s *search, p *peers) float64 {
	return -s.spec.antiAffinityScore(p.average())
}

func (antiAffinityScorer) detail(s *search, pos int) string {
	detail := fmt.Sprintf("%d of %d allocations on the node", s.collocated[pos], s.spec.count)
	if p := s.peersOf(pos); len(p.values) > 0 && p.nodes > 1 {
		detail += fmt.Sprintf(", average %.1f on the %d nodes with the same spread values", p.average(), p.nodes)
	}
	return detail
}

// antiAffinityScore returns the penalty for a node with the given number of the group's allocations. It is halved for
// batch jobs, where packing matters more.
func (spec *groupSpec) antiAffinityScore(allocs float64) float64 {
	part := allocs / float64(max(1, spec.count))
	if spec.job.Type == state.JobTypeBatch {
		part /= 2
	}
	return -part
}

// average returns the mean number of the group's allocations per peer, or 0 if the group has no spreads.
func (p *peers) average() float64 {
	if len(p.values) == 0 || p.nodes == 0 {
		return 0
	}
	return float64(p.allocs) / float64(p.nodes)
}

// affinityScorer rates a node by the job's affinities.
type affinityScorer struct{}

func (affinityScorer) name(*search) string    { return "node-affinity" }
func (affinityScorer) applies(s *search) bool { return s.spec.affinities != nil }
func (affinityScorer) score(s *search, pos int) float64 {
	if s.spec.affinities.unique {
		return s.spec.affinities.score(constraint.NodeLookup(s.fleet.nodes[pos].node))
	}
	return s.class(pos).affinity
}
func (affinityScorer) detail(s *search, pos int) string {
	return s.spec.affinities.detail(constraint.NodeLookup(s.fleet.nodes[pos].node))
}

// spreadScorer rates a node by the job's spreads.
type spreadScorer struct{}

func (spreadScorer) name(*search) string        { return "allocation-spread" }
func (spreadScorer) applies(s *search) bool     { return len(s.spec.spreads) > 0 }
func (spreadScorer) score(*search, int) float64 { return 0 }

func (spreadScorer) sharedScore(s *search, p *peers) float64 {
	sum := 0.0
	total := 0.0
	count := s.spec.count
	for i, sp := range s.spec.spreads {
		v := p.values[i]
		sum += float64(sp.weight) * spreadScore(v, s.spreadCounts(sp)[v], sp.target(v, count, s.unnamed[i]), count)
		total += float64(sp.weight)
	}
	return sum / total
}

// spreadCounts returns the number of the group's allocations for each value of a spread's attribute.
func (s *search) spreadCounts(sp *spread) map[string]int {
	return s.layout.values[valueKey{s.spec.group.Name, sp.attribute}]
}

func (spreadScorer) detail(s *search, pos int) string {
	var out []string
	for i, sp := range s.spec.spreads {
		v := s.peersOf(pos).values[i]
		if v == unset {
			out = append(out, sp.attribute+" is not set")
			continue
		}
		wanted := sp.target(v, s.spec.count, s.unnamed[i])
		out = append(out, fmt.Sprintf("%s %q: %d placed, target %.4g", sp.attribute, v, s.spreadCounts(sp)[v], wanted))
	}
	return strings.Join(out, ", ")
}

// deviceScorer rates a node by the affinities of the devices that the allocation would get.
type deviceScorer struct{}

func (deviceScorer) name(*search) string    { return "devices" }
func (deviceScorer) applies(s *search) bool { return countWithAffinities(s.spec.devices) > 0 }
func (deviceScorer) score(s *search, pos int) float64 {
	_, affinity, _ := findDevices(s.spec.devices, &s.fleet.nodes[pos].node.Resources, s.free[pos].claims)
	return affinity
}
func (deviceScorer) detail(*search, int) string { return "affinities of the free devices" }

// penaltyScorer steers a rescheduled allocation away from the nodes on which it failed. The penalty outweighs any
// preference.
type penaltyScorer struct{}

func (penaltyScorer) name(*search) string    { return "node-reschedule-penalty" }
func (penaltyScorer) applies(s *search) bool { return len(s.avoid) > 0 }
func (penaltyScorer) score(s *search, pos int) float64 {
	if slices.Contains(s.avoid, s.fleet.nodes[pos].node.ID) {
		return -2
	}
	return 0
}
func (p penaltyScorer) detail(s *search, pos int) string {
	if p.score(s, pos) < 0 {
		return "previously failed on this node"
	}
	return "has not failed on this node"
}

// replicaScorer places the readers of a snapshot on replicas, where they do not slow the primary down.
type replicaScorer struct{}

func (replicaScorer) name(*search) string { return "volume-replica" }

func (replicaScorer) applies(s *search) bool {
	return s.spec.volumeSnap != nil && slices.ContainsFunc(s.spec.volumes, func(r state.VolumeRequest) bool {
		return r.At != ""
	})
}

func (replicaScorer) score(s *search, pos int) float64 {
	n := s.candidateAt(pos)
	for i, r := range s.spec.volumes {
		v := s.spec.volumeSnap.Volume(volumeKey(s.spec, &s.spec.volumes[i], n))
		if r.At != "" && v != nil && v.NodeID == n.node.ID {
			return 0
		}
	}
	return stickyWeight
}

func (sc replicaScorer) detail(s *search, pos int) string {
	if sc.score(s, pos) > 0 {
		return "is not the primary node of the volume"
	}
	return "is the primary node of the volume"
}
