package sched

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// maxSpreadValues bounds the values of a spread that an explanation lists.
const maxSpreadValues = 20

// preferences says how far the group's affinities and spreads are fulfilled by the allocations that it has.
func (s *search) preferences() []state.Wish {
	var out []state.Wish
	if s.ask.likes != nil {
		for _, l := range s.ask.likes.list {
			out = append(out, s.affinityView(l))
		}
	}
	for _, sp := range s.ask.spreads {
		out = append(out, s.spreadView(sp))
	}
	return out
}

func (s *search) affinityView(l affinity) state.Wish {
	out := state.Wish{Kind: state.WishAffinity, Text: l.check.String(), Weight: l.weight}
	for pos, n := range s.fleet.nodes {
		open := s.open(pos)
		there := s.presence.nodes[s.ask.group.Name][pos]
		if (!open && there == 0) || !l.check.passes(nodeLook(n.node)) {
			continue
		}
		out.Copies += there
		if open {
			out.Nodes++
		}
	}
	return out
}

func (s *search) spreadView(sp *spread) state.Wish {
	out := state.Wish{Kind: state.WishSpread, Text: sp.attribute, Weight: sp.weight}
	nodes, allocs := map[string]int{}, s.spreadOver(sp)
	for pos, n := range s.fleet.nodes {
		if s.open(pos) {
			nodes[valueOn(n.node, sp.attribute)]++
		}
	}
	values, unnamed := map[string]bool{}, 0
	for v := range nodes {
		values[v] = true
		if _, named := sp.targets[v]; !named && v != unset {
			unnamed++
		}
	}
	for v, n := range allocs {
		values[v] = values[v] || n > 0
	}
	for v := range sp.targets {
		values[v] = true
	}
	for v, listed := range values {
		if listed {
			wanted := math.Round(100*sp.wanted(v, s.ask.group.Count, unnamed)) / 100
			out.Values = append(out.Values, state.SpreadValue{
				Value: strings.TrimSuffix(v, unset), Nodes: nodes[v], Wanted: wanted, Copies: allocs[v],
			})
		}
	}
	slices.SortFunc(out.Values, func(x, y state.SpreadValue) int {
		return cmp.Or(cmp.Compare(y.Wanted, x.Wanted), strings.Compare(x.Value, y.Value))
	})
	if n := len(out.Values); n > maxSpreadValues {
		out.Values = out.Values[:maxSpreadValues]
		out.More = n - maxSpreadValues
	}
	return out
}
