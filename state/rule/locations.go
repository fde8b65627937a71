package rule

import (
	"cmp"
)

// Location is a host and a path that a rule names together. Either is empty if the rule names none.
type Location struct{ Host, Path string }

// Locations returns the first locations of the rule, for display. It ignores negations and all other matchers.
func (r *Rule) Locations() []Location { return r.root.locations() }

func (n *node) locations() (all []Location) {
	const limit = 20

	hosts := n.hosts
	if len(n.hostRegexps) > 0 {
		if hosts = n.patterns(); len(hosts) == 0 {
			return nil
		}
	}
	for _, host := range hosts {
		all = append(all, Location{Host: host})
	}
	for _, path := range n.paths {
		all = append(all, Location{Path: path})
	}
	if len(all) == 0 && n.op != '|' {
		all = []Location{{}}
	}

	for _, part := range n.operands {
		switch n.op {
		case '|':
			all = append(all, part.locations()...)
		case '&':
			all = combine(all[:min(len(all), limit)], part.locations())
		}
	}
	return all[:min(len(all), limit)]
}

func combine(left, right []Location) (all []Location) {
	for _, l := range left {
		for _, r := range right {
			all = append(all, Location{Host: cmp.Or(l.Host, r.Host), Path: max(l.Path, r.Path)})
		}
	}
	return all
}
