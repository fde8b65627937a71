package sched

import (
	"slices"

	"github.com/drover-io/drover/sched/internal/locality"
	"github.com/drover-io/drover/state"
)

// The weights for groups that were written for one machine, see locality.FollowsDocker. They exceed the fit score,
// but not the penalty for a node on which the allocation has failed.
const (
	homeWeight    = 1.5
	projectWeight = 1.25
)

// project holds what keeps the groups of a job on their machine.
type project struct {
	settled []*groupSpec                    // the groups that have data or a fixed port, and belong on one node
	homes   map[string]map[int]*state.Alloc // the allocation that last ran in each slot, by group and index
}

func newProject(specs []*groupSpec) (p project) {
	for _, spec := range specs {
		// A group's stable version follows its current one.
		if !locality.FollowsDocker(spec.job, spec.group) || p.settles(spec) {
			continue
		}

		hasData := spec.group.KeepsData() || len(spec.localVolumeKeys()) > 0
		choosesNodes := spec.count != 1 || len(spec.spreads) > 0 || spec.affinities != nil
		if (hasData || hasFixedAddress(spec.group)) && !choosesNodes {
			p.settled = append(p.settled, spec)
		}
	}
	return p
}

func (p *project) settles(spec *groupSpec) bool {
	return slices.ContainsFunc(p.settled, func(o *groupSpec) bool { return o.group.Name == spec.group.Name })
}

// hasFixedAddress reports whether clients may know a port of the group together with its node.
func hasFixedAddress(g *state.TaskGroup) bool {
	return slices.ContainsFunc(g.Networks, func(n state.Network) bool {
		return len(n.ReservedPorts) > 0 || n.Mode == state.NetworkHost
	})
}

// addHomes records where the slots of a group last ran, unless they were told to leave.
func (p *project) addHomes(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) {
	for index, a := range locality.Residents(snap, job, g) {
		if a.Migrate {
			continue
		}

		if p.homes == nil {
			p.homes = map[string]map[int]*state.Alloc{}
		}
		if p.homes[g.Name] == nil {
			p.homes[g.Name] = map[int]*state.Alloc{}
		}
		p.homes[g.Name][index] = a
	}
}

// homeScorer returns a Compose service to its node, which has its address and its image's volumes.
type homeScorer struct{}

func (homeScorer) name(*search) string { return "previous-node" }

func (homeScorer) applies(s *search) bool { return s.home() != nil }

func (homeScorer) score(s *search, pos int) float64 {
	// If a version fails that has never started, the edit is more likely the cause than the node.
	switch last := s.home(); {
	case last == nil, s.fleet.nodes[pos].node.ID != last.NodeID:
		return 0
	case hasFixedAddress(s.spec.group), !s.layout.ranSameWork(last, s.spec):
		return stickyWeight
	}
	return homeWeight
}

func (sc homeScorer) detail(s *search, pos int) string {
	if sc.score(s, pos) > 0 {
		return "ran the previous allocation"
	}
	return "did not run the previous allocation"
}

func (jl *jobLayout) ranSameWork(a *state.Alloc, spec *groupSpec) bool {
	ran := jl.snap.JobGroupOf(a).Job
	return ran != nil && state.SameWork(ran, spec.job, a.TaskGroup)
}

// home returns the allocation that last ran in the slot being placed, or nil.
func (s *search) home() *state.Alloc { return s.layout.project.homes[s.spec.group.Name][s.slot-1] }

// projectScorer keeps the services of a Compose project that have data or a fixed port on one node, so that any of them
// can share a volume later, and one address reaches all ports. It is not a filter: what does not fit runs elsewhere.
type projectScorer struct{}

func (projectScorer) name(*search) string { return "project" }

func (projectScorer) applies(s *search) bool {
	p := &s.layout.project
	if len(p.settled) < 2 || !p.settles(s.spec) || s.layout.snap == nil {
		return false
	}
	if s.home() == nil {
		return true
	}

	home := s.fleet.position(s.home().NodeID)
	return home < 0 || !s.eligible(home)
}

func (projectScorer) score(s *search, pos int) float64 {
	n := s.candidateAt(pos)
	var need resources
	var here, elsewhere, unsuited bool
	for _, spec := range s.layout.project.settled {
		switch on, placed := s.layout.settledOn(spec, n); {
		case on:
			here = true
		case placed:
			elsewhere = true
		default:
			need = plus(need, spec.resourcesOn(n.node))
			unsuited = unsuited || !spec.matchesClass(n) || failedChecks(spec.uniqueChecks, n.node) != nil
		}
	}

	takesAll := !elsewhere && !unsuited && fitsIn(need, n.available)
	if here || takesAll {
		return projectWeight
	}
	return 0
}

func (sc projectScorer) detail(s *search, pos int) string {
	if sc.score(s, pos) > 0 {
		return "suits the job's other groups with data or fixed ports"
	}
	return "does not suit the job's other groups with data or fixed ports"
}

// settledOn reports whether a group has its volumes or its allocation on a node, and whether it has them on any.
func (jl *jobLayout) settledOn(spec *groupSpec, n *candidateNode) (here, anywhere bool) {
	if id := jl.nodeOf(spec.localVolumeKeys()); id != "" {
		return id == n.node.ID, true
	}

	allocs := jl.nodes[spec.group.Name]
	for _, count := range allocs {
		anywhere = anywhere || count > 0
	}
	return allocs[n.pos] > 0, anywhere
}
