package jobgen

import (
	"cmp"
	"slices"
	"strings"
)

// Reduce returns a scenario that fails like s, and from which no change can be removed. firstFailing returns the index
// of the first candidate that fails, or -1.
//
// It replaces rapid's shrinking, which tries hundreds of candidates one after another. On a real cluster each takes up
// to a minute, so there must be few, and they must run concurrently.
func Reduce(s Scenario, firstFailing func(candidates []Scenario) int) Scenario {
	for {
		// A candidate that does the same as s need not run.
		candidates, same := s.simpler(), s.Describe(Site{})
		i := slices.IndexFunc(candidates, func(c Scenario) bool { return c.Describe(Site{}) == same })
		if i < 0 {
			i = firstFailing(candidates)
		}
		if i < 0 {
			return s
		}
		s = candidates[i]
	}
}

// simpler returns the scenarios that are one reduction away from s, smallest first.
func (s Scenario) simpler() (all []Scenario) {
	for _, first := range simplerLists(s.First) {
		all = append(all, Scenario{s.Nodes, first, s.Edits})
	}
	for _, edits := range simplerLists(s.Edits) {
		all = append(all, Scenario{s.Nodes, s.First, edits})
	}
	steps := s.Steps()
	editsFile := len(steps) > 1 && steps[1].Action == Run && steps[1].Deployed == nil
	if editsFile && strings.HasPrefix(s.Edits[0], steps[1].Edit) {
		all = append(all, Scenario{s.Nodes, slices.Concat(s.First, s.Edits[:1]), s.Edits[1:]})
	}

	slices.SortFunc(all, Compare)
	return slices.CompactFunc(all, func(a, b Scenario) bool { return a.String() == b.String() })
}

// simplerLists returns lists that lack all, half, a quarter and so on of the changes, or the choices of one.
func simplerLists(list []string) (all [][]string) {
	for size := len(list); size > 0; size /= 2 {
		for from := 0; from < len(list); from += size {
			all = append(all, slices.Concat(list[:from], list[min(from+size, len(list)):]))
		}
	}

	for i, c := range list {
		if name, _, hasChoices := strings.Cut(c, ":"); hasChoices {
			all = append(all, slices.Concat(list[:i], []string{name}, list[i+1:]))
		}
	}
	return all
}

// Compare orders scenarios by size.
func Compare(a, b Scenario) int {
	return cmp.Or(cmp.Compare(len(a.First)+2*len(a.Edits), len(b.First)+2*len(b.Edits)),
		cmp.Compare(a.String(), b.String()))
}
