package sched

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// affinities say which nodes a group prefers. nil means no preference.
type affinities struct {
	list   []affinity
	total  float64 // of the weights' sizes
	unique bool    // some name what differs from node to node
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

// score is the sum of the weights that match, from -1 to 1: 1 when all that is preferred is there and nothing else.
func (as *affinities) score(look constraint.Lookup) float64 {
	if as == nil {
		return 0
	}
	sum := 0.0
	for _, w := range as.list {
		if w.check.Passes(look) {
			sum += float64(w.weight)
		}
	}
	return sum / as.total
}

// spread distributes a group's allocations over the values of an attribute.
type spread struct {
	attribute string
	weight    int
	targets   map[string]int // value → percent of the allocations; nil for an even spread
	rest      int            // percent of all values that no target names
}

// spreadsOf are a group's own spreads and those of its job for other attributes.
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
		if t.Value == "*" { // what is left is theirs anyway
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

// wanted is how many of count allocations should be on nodes with a value, given how many values of nodes no target
// names. Those have equal parts of the rest: in an even spread no value is named.
func (s *spread) wanted(value string, count, unnamed int) float64 {
	if value == unset {
		return 0
	}
	if share, named := s.targets[value]; named {
		return float64(share*count) / 100
	}
	return float64(s.rest*count) / float64(100*max(1, unnamed))
}

// spreadScore says how much a value needs another allocation. One that lacks more than half an allocation scores from ½
// to 1, one that lacks less from -½ to 0, one that has enough from -1 to -½, a node without the attribute -1. The gap
// below ½ outweighs packing, so that targets are met even by a few nodes.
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

// detail says which affinities a node matches.
func (as *affinities) detail(look constraint.Lookup) string {
	var held []string
	for _, w := range as.list {
		if w.check.Passes(look) {
			held = append(held, fmt.Sprintf("%s (%d)", w.check, w.weight))
		}
	}
	if len(held) == 0 {
		return "matches no affinity"
	}
	return strings.Join(held, ", ")
}

// presence counts where a job's allocations are, for the limits and scores that look at them. What counts together
// is a scope: the name of a group, or "" for all of the job.
type presence struct {
	fleet  *fleet
	nodes  map[string]map[int]int      // by scope: allocations by the node's place in the fleet
	values map[valueKey]map[string]int // allocations by the value that their nodes have for an attribute
	keys   map[string][]valueKey       // what an allocation of a group counts for in values
	snap   *state.Snapshot             // that says where volumes are; nil where that does not matter
	homes  map[string]map[int]dataHome // by group and index: where an allocation must stay, with its data
	every  map[string]*everywhere      // of groups that run on every node
	disks  map[string]map[int]string   // by group and index: the node with what a sticky disk holds
	quota  *jobQuota                   // nil for a job without one

	writers map[string][]state.VolumeWriter // of the shared volumes that were asked for, by name
}

// valueKey names a count by value.
type valueKey struct {
	scope  string
	target string // such as ${meta.rack}
}

// newPresence is that of a job without allocations.
func newPresence(f *fleet, asks []*ask) *presence {
	p := &presence{
		fleet: f, nodes: map[string]map[int]int{"": {}}, values: map[valueKey]map[string]int{},
		keys: map[string][]valueKey{},
	}
	for _, a := range asks {
		group := a.group.Name
		p.nodes[group] = map[int]int{}
		count := func(k valueKey) {
			if !slices.Contains(p.keys[group], k) {
				p.keys[group] = append(p.keys[group], k)
			}
			if p.values[k] == nil {
				p.values[k] = map[string]int{}
			}
		}
		for _, l := range a.limits {
			if !l.hosts {
				count(valueKey{l.scope, l.target})
			}
		}
		for _, s := range a.spreads {
			count(valueKey{group, s.attribute})
		}
	}
	return p
}

// add counts so many more (or, negative, fewer) allocations of a group on a node, if both are there.
func (p *presence) add(group string, pos, by int) {
	if pos < 0 || p.nodes[group] == nil {
		return
	}
	p.nodes[group][pos] += by
	p.nodes[""][pos] += by
	for _, k := range p.keys[group] {
		p.values[k][valueOn(p.fleet.nodes[pos].node, k.target)] += by
	}
}

// unset is the value of a node that does not have an attribute. No attribute's value can hold it.
const unset = "\x00unset"

// valueOn is what a node has for a target.
func valueOn(n *state.Node, target string) string {
	v, has := constraint.Interpolate(target, constraint.NodeLook(n))
	if !has || strings.Contains(v, "\x00") {
		return unset
	}
	return v
}

// counted is how many allocations count for a limit at a node. It reports false when the node lacks the property.
func (p *presence) counted(l *limit, pos int) (n int, known bool) {
	if l.hosts {
		return p.nodes[l.scope][pos], true
	}
	v := valueOn(p.fleet.nodes[pos].node, l.target)
	return p.values[valueKey{l.scope, l.target}][v], v != unset
}
