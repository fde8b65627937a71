package sched

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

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
	v, has := interpolate(target, nodeLook(n))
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
