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
