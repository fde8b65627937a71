package sched

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// Shortfall describes what nodes lack for a group regardless of their free resources.
type Shortfall struct {
	// Nodes are the nodes that lack the least. They all lack what the other fields list.
	Nodes        []*state.Node
	NodePool     bool
	Datacenter   bool
	Drivers      []string
	Constraints  []state.Constraint
	HostNetworks []string
	Volumes      []string
}

// cost estimates the effort of removing the shortfall. A property of the machine, such as its architecture or host
// name, outweighs everything that an operator can configure.
func (s *Shortfall) cost() int {
	const fixedProperty = 100
	n := len(s.Drivers) + len(s.Constraints) + len(s.HostNetworks) + len(s.Volumes)
	for _, c := range s.Constraints {
		if strings.Contains(c.LTarget, "${attr.") || strings.Contains(c.LTarget, "${node.unique.") {
			n += fixedProperty
		}
	}
	for _, lacks := range []bool{s.NodePool, s.Datacenter} {
		if lacks {
			n++
		}
	}
	return n
}

// Shortfalls returns the shortfall of each group of a job, which need not be registered. Nodes that are down are
// ignored.
func Shortfalls(snap *state.Snapshot, job *state.Job) []Shortfall {
	out := make([]Shortfall, len(job.TaskGroups))
	for i := range job.TaskGroups {
		spec := newGroupSpec(job, &job.TaskGroups[i]).withVolumes(snap)
		var nodes []*state.Node
		for n := range snap.Nodes() {
			if n.Status == state.NodeStatusDown || n.Removed() {
				continue
			}
			switch s := spec.shortfallOn(n); {
			case nodes == nil || s.cost() < out[i].cost():
				out[i], nodes = s, []*state.Node{n}
			case reflect.DeepEqual(s, out[i]):
				nodes = append(nodes, n)
			}
		}
		slices.SortFunc(nodes, func(a, b *state.Node) int { return cmp.Compare(a.Name, b.Name) })
		out[i].Nodes = nodes
	}
	return out
}

// ShortfallFunc returns a function that reports what a node lacks for a group. The node need not be in the snapshot.
// The function leaves Shortfall.Nodes empty.
func ShortfallFunc(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) func(*state.Node) Shortfall {
	return newGroupSpec(job, g).withVolumes(snap).shortfallOn
}

// shortfallOn returns what one node lacks for the group.
func (spec *groupSpec) shortfallOn(node *state.Node) (s Shortfall) {
	n := &candidateNode{freeNode: freeNode{fleetNode: &fleetNode{node: node}}}
	for _, f := range []filter{
		poolFilter{}, datacenterFilter{}, driverFilter{}, constraintFilter{}, uniqueFilter{}, hostNetworkFilter{},
	} {
		for _, r := range f.rejects(spec, n) {
			switch r := r.(type) {
			case otherPool:
				s.NodePool = true
			case otherDatacenter:
				s.Datacenter = true
			case badDriver:
				s.Drivers = append(s.Drivers, r.name)
			case failedConstraint:
				s.Constraints = append(s.Constraints, r.Constraint)
			case noHostNetwork:
				s.HostNetworks = append(s.HostNetworks, r.name)
			}
		}
	}
	for i := range spec.volumes {
		v := &spec.volumes[i]
		if _, missing := volumeReason(spec, v, n).(noVolume); missing && !v.PerAlloc {
			s.Volumes = append(s.Volumes, v.Source)
		}
	}
	return s
}
