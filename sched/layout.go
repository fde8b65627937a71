package sched

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/sched/internal/constraint"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/locality"
)

// jobLayout tracks where a job's allocations are, for the filters and scorers that depend on it. Counts are kept per
// scope, which is a group's name or "" for the whole job.
type jobLayout struct {
	fleet  *fleet
	nodes  map[string]map[int]int               // allocation count by scope and node position
	values map[valueKey]map[string]int          // allocation count by attribute value
	keys   map[string][]valueKey                // the entries of values that each group contributes to
	snap   *state.Snapshot                      // used to locate volumes; may be nil
	data   map[string]map[int]locality.Location // location of volume data, by group and index
	system map[string]*systemSlots              // slots of the groups that run on every node
	disks  map[string]map[int]string            // node with the sticky disk, by group and index
	pools  *poolLedger                          // see ledger
	sets   []*volumeSet                         // see volumeSets
	quota  *jobQuota                            // nil if the job has no quota

	project project
	anchors map[string]map[int]*state.Alloc // see anchorFilter; by group and index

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
		keys: map[string][]valueKey{}, sets: volumeSets(specs), project: newProject(specs),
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
