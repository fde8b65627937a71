package sched

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/sched/internal/constraint"
	"github.com/drover-io/drover/state"
)

// affinities holds a group's compiled affinities. nil means no preference.
type affinities struct {
	list   []affinity
	total  float64 // sum of the absolute weights
	unique bool    // some affinity refers to a per-node attribute
}

type affinity struct {
	check  *constraint.Check
	weight int
}

func newAffinities(lists ...[]state.Affinity) *affinities {
	as := &affinities{}
	for _, list := range lists {
		for i := range list {
			k := constraint.Compile(list[i].Constraint())
			as.list = append(as.list, affinity{k, list[i].Weight})
			as.total += math.Abs(float64(list[i].Weight))
			as.unique = as.unique || k.Unique
		}
	}
	if as.total == 0 {
		return nil
	}
	return as
}

// score returns the normalized sum of the matching weights, from -1 to 1.
func (as *affinities) score(lookup constraint.Lookup) float64 {
	if as == nil {
		return 0
	}
	sum := 0.0
	for _, w := range as.list {
		if w.check.Passes(lookup) {
			sum += float64(w.weight)
		}
	}
	return sum / as.total
}

// spread distributes a group's allocations over the values of an attribute.
type spread struct {
	attribute string
	weight    int
	targets   map[string]int // percentage of allocations by value; nil for an even spread
	rest      int            // percentage shared by all values without a target
}

// spreadsOf returns a group's spreads, plus the job's spreads on other attributes.
func spreadsOf(job *state.Job, g *state.TaskGroup) []*spread {
	var out []*spread
	for _, s := range slices.Concat(g.Spreads, job.Spreads) {
		if s.Weight <= 0 || slices.ContainsFunc(out, func(o *spread) bool { return o.attribute == s.Attribute }) {
			continue
		}
		out = append(out, newSpread(s))
	}
	return out
}

func newSpread(s state.Spread) *spread {
	out := &spread{attribute: s.Attribute, weight: s.Weight, rest: 100}
	for _, t := range s.SpreadTarget {
		if t.Value == "*" { // the wildcard gets the remainder anyway
			continue
		}
		if out.targets == nil {
			out.targets = map[string]int{}
		}
		out.targets[t.Value] = t.Percent
		out.rest -= t.Percent
	}
	out.rest = max(0, out.rest)
	return out
}

// target returns how many of count allocations should be on nodes with a value. unnamed is the number of node values
// without a target, which share the remainder equally. In an even spread no value has a target.
func (s *spread) target(value string, count, unnamed int) float64 {
	if value == unset {
		return 0
	}
	if share, named := s.targets[value]; named {
		return float64(share*count) / 100
	}
	return float64(s.rest*count) / float64(100*max(1, unnamed))
}

// spreadScore rates how much a value needs another allocation. A value that is more than half an allocation below its
// target scores from ½ to 1, one that is closer from -½ to 0, and one that has reached its target from -1 to -½. A node
// without the attribute scores -1. The gap below ½ outweighs packing, so that targets are met even with few nodes.
func spreadScore(value string, has int, wanted float64, count int) float64 {
	lacks := wanted - float64(has)
	switch {
	case value == unset:
		return -1
	case lacks > 0.5:
		return 0.5 + 0.5*min(1, lacks/float64(max(1, count)))
	case lacks > 0:
		return lacks - 0.5
	}
	return -0.5 + 0.5*lacks/(1-lacks)
}

// detail lists the affinities that a node matches.
func (as *affinities) detail(lookup constraint.Lookup) string {
	var held []string
	for _, w := range as.list {
		if w.check.Passes(lookup) {
			held = append(held, fmt.Sprintf("%s (%d)", w.check, w.weight))
		}
	}
	if len(held) == 0 {
		return "matches no affinity"
	}
	return strings.Join(held, ", ")
}

// jobLayout tracks where a job's allocations are, for the filters and scorers that depend on it. Counts are kept per
// scope, which is a group's name or "" for the whole job.
type jobLayout struct {
	fleet  *fleet
	nodes  map[string]map[int]int          // allocation count by scope and node position
	values map[valueKey]map[string]int     // allocation count by attribute value
	keys   map[string][]valueKey           // the entries of values that each group contributes to
	snap   *state.Snapshot                 // used to locate volumes; may be nil
	data   map[string]map[int]dataLocation // location of volume data, by group and index
	system map[string]*systemSlots         // slots of the groups that run on every node
	disks  map[string]map[int]string       // node with the sticky disk, by group and index
	pools  *poolLedger                     // see ledger
	quota  *jobQuota                       // nil if the job has no quota

	writers map[string][]state.VolumeWriter // cache of the writers of shared volumes, by name
	claims  map[string][]state.VolumeClaim  // cache of the claims on remote volumes, by key
}

// valueKey identifies a set of counts by attribute value.
type valueKey struct {
	scope  string
	target string // such as ${meta.rack}
}

// newJobLayout returns the layout of a job without allocations.
func newJobLayout(f *fleet, specs []*groupSpec) *jobLayout {
	p := &jobLayout{
		fleet: f, nodes: map[string]map[int]int{"": {}}, values: map[valueKey]map[string]int{},
		keys: map[string][]valueKey{},
	}
	for _, spec := range specs {
		group := spec.group.Name
		p.nodes[group] = map[int]int{}
		count := func(k valueKey) {
			if !slices.Contains(p.keys[group], k) {
				p.keys[group] = append(p.keys[group], k)
			}
			if p.values[k] == nil {
				p.values[k] = map[string]int{}
			}
		}
		for _, l := range spec.limits {
			if !l.hosts {
				count(valueKey{l.scope, l.target})
			}
		}
		for _, s := range spec.spreads {
			count(valueKey{group, s.attribute})
		}
	}
	return p
}

// add adds delta to the number of a group's allocations on a node. It ignores unknown groups and negative positions.
func (jl *jobLayout) add(group string, pos, delta int) {
	if pos < 0 || jl.nodes[group] == nil {
		return
	}
	jl.nodes[group][pos] += delta
	jl.nodes[""][pos] += delta
	for _, k := range jl.keys[group] {
		jl.values[k][valueOn(jl.fleet.nodes[pos].node, k.target)] += delta
	}
}

// unset represents a missing attribute. It cannot collide with a real value.
const unset = "\x00unset"

// valueOn returns a node's value for a target, or unset.
func valueOn(n *state.Node, target string) string {
	v, has := constraint.Interpolate(target, constraint.NodeLookup(n))
	if !has || strings.Contains(v, "\x00") {
		return unset
	}
	return v
}

// countFor returns the number of allocations that count towards a limit on a node. It reports false if the node lacks
// the property.
func (jl *jobLayout) countFor(l *distinctLimit, pos int) (n int, known bool) {
	if l.hosts {
		return jl.nodes[l.scope][pos], true
	}
	v := valueOn(jl.fleet.nodes[pos].node, l.target)
	return jl.values[valueKey{l.scope, l.target}][v], v != unset
}
