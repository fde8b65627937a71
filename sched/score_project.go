package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/locality"
)

// The weights for groups that were written for one machine, see locality.FollowsDocker. They exceed the fit score,
// but not the penalty for a node on which the allocation has failed.
const (
	homeWeight    = 1.5
	projectWeight = 1.25
)

// project holds what keeps the groups of a job on their machine.
type project struct {
	members []*groupSpec                    // the groups that belong on one node
	settled []*groupSpec                    // the members that have data or a fixed port, and get room there first
	homes   map[string]map[int]*state.Alloc // the allocation that last ran in each slot, by group and index

	dockerNode string // see state.Release.DockerNode
}

func newProject(specs []*groupSpec) (p project) {
	for _, spec := range specs {
		// A group's stable version follows its current one.
		if !locality.FollowsDocker(spec.job, spec.group) || hasGroup(p.members, spec) {
			continue
		}
		if spec.count != 1 || len(spec.spreads) > 0 || spec.affinities != nil {
			continue
		}

		p.members = append(p.members, spec)
		hasData := spec.group.KeepsData() || len(spec.localVolumeKeys()) > 0 ||
			len(locality.SharedPaths(spec.job, spec.group)) > 0
		if hasData || locality.HasFixedAddress(spec.group) {
			p.settled = append(p.settled, spec)
		}
	}
	return p
}

func hasGroup(specs []*groupSpec, spec *groupSpec) bool {
	return slices.ContainsFunc(specs, func(o *groupSpec) bool { return o.group.Name == spec.group.Name })
}

// addHomes records where the slots of a group last ran, unless they were told to leave.
func (p *project) addHomes(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) {
	for index, a := range locality.Homes(snap, job, g) {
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
	case locality.HasFixedAddress(s.spec.group), !s.layout.ranSameWork(last, s.spec):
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

// homeNode returns the position of the node that last ran a slot, or -1.
func (s *search) homeNode(index int) int {
	if home := s.layout.project.homes[s.spec.group.Name][index]; home != nil {
		return s.fleet.position(home.NodeID)
	}
	return -1
}

// projectScorer keeps the services of a Compose project on one node, so that any of them can get a shared volume or a
// port later without leaving its image's volumes behind, and one address reaches all ports. It is not a filter: what
// does not fit runs elsewhere, starting with the services that have neither data nor a fixed port.
type projectScorer struct{}

func (projectScorer) name(*search) string { return "project" }

func (projectScorer) applies(s *search) bool {
	p := &s.layout.project
	if len(p.members) < 2 || !hasGroup(p.members, s.spec) || s.layout.snap == nil {
		return false
	}
	if s.home() == nil {
		return true
	}

	home := s.fleet.position(s.home().NodeID)
	return home < 0 || !s.eligible(home)
}

func (projectScorer) score(s *search, pos int) float64 {
	if s.suitsProject(pos) {
		return projectWeight
	}
	return 0
}

func (projectScorer) detail(s *search, pos int) string {
	if s.suitsProject(pos) {
		return "suits the other services of the project"
	}
	return "does not suit the other services of the project"
}

func (s *search) suitsProject(pos int) bool {
	on := s.projectOn(pos)
	if on.here || on.elsewhere {
		return on.here && (on.takesRest || hasGroup(s.layout.project.settled, s.spec))
	}

	if first := s.firstMemberNode(); first >= 0 && s.projectOn(first).takesRest {
		return pos == first
	}
	return on.takesRest
}

// projectFit relates a node to the settled groups of a project.
type projectFit struct {
	here, elsewhere bool // one of them is on this node, or on another
	takesRest       bool // the node fits those that have none, and the group being placed
}

func (s *search) projectOn(pos int) (fit projectFit) {
	n := s.candidateAt(pos)
	var need resources
	if !hasGroup(s.layout.project.settled, s.spec) {
		need = s.spec.resourcesOn(n.node)
	}

	unsuited := false
	for _, spec := range s.layout.project.settled {
		switch on, placed := s.layout.settledOn(spec, n); {
		case on:
			fit.here = true
		case placed:
			fit.elsewhere = true
		default:
			need = plus(need, spec.resourcesOn(n.node))
			unsuited = unsuited || !spec.matchesClass(n) || failedChecks(spec.uniqueChecks, n.node) != nil
		}
	}

	fit.takesRest = !unsuited && fitsIn(need, n.available)
	return fit
}

// firstMemberNode returns the position of an eligible node on which a member of the project runs or last ran, or -1.
func (s *search) firstMemberNode() int {
	for _, spec := range s.layout.project.members {
		first := -1
		for pos, count := range s.layout.nodes[spec.group.Name] {
			if count > 0 && (first < 0 || pos < first) {
				first = pos
			}
		}
		if home := s.layout.project.homes[spec.group.Name][0]; first < 0 && home != nil {
			first = s.fleet.position(home.NodeID)
		}

		if first >= 0 && s.eligible(first) {
			return first
		}
	}
	return -1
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
