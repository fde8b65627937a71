package sched

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool/poolplan"
)

// Volumes decides the next steps for the pool volumes: their replicas, moves and failovers.
func Volumes(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	return newVolumePlanner(snap, now).Decide()
}

// Restores decides on which nodes volumes are restored from a backup.
func Restores(snap *state.Snapshot, now int64) []state.Command {
	return newVolumePlanner(snap, now).PlaceRestores()
}

func newVolumePlanner(snap *state.Snapshot, now int64) *poolplan.Planner {
	return poolplan.NewPlanner(snap, now, &volumePlacer{
		snap: snap, now: now, searches: map[*state.TaskGroup]*search{}, specs: map[*state.TaskGroup]*groupSpec{},
		diffs:   map[state.JobKey]*jobDiff{},
		dryPass: sync.OnceValue(func() *pass { return newDryPass(snap, now, DefaultOptions().Algorithm) }),
	})
}

// volumePlacer implements poolplan.Placer.
type volumePlacer struct {
	snap     *state.Snapshot
	now      int64
	dryPass  func() *pass
	specs    map[*state.TaskGroup]*groupSpec
	searches map[*state.TaskGroup]*search
	diffs    map[state.JobKey]*jobDiff // only of jobs that may fall back
}

func (p *volumePlacer) Successor(u poolplan.User) poolplan.User { return p.successor(u, false) }

// successor is like Successor. With orOlder, it returns the older version for an empty slot, which gets that version if
// the new one fits nowhere.
func (p *volumePlacer) successor(u poolplan.User, orOlder bool) poolplan.User {
	job := p.snap.Job(u.Job.Namespace, u.Job.ID)
	if job == nil || (job.Rollout != nil && !mayRollBack(job)) {
		return u
	}

	d := p.diffs[keyOf(job)]
	if d == nil {
		d = diffJob(p.snap, job, p.dryPass().evacuations, p.now)
		p.diffs[keyOf(job)] = d
	}
	g := d.byName[u.Group.Name]
	if g == nil || g.olderSpec() == nil || u.Index >= len(g.slots) {
		return u
	}

	s := &g.slots[u.Index]
	if g.specAfterStop(d, s) != g.spec || (orOlder && len(s.live) == 0 && g.mayRunOlder(d, s)) {
		u.Job = g.olderSpec().job
		u.Group = u.Job.Group(u.Group.Name)
	}
	return u
}

// place assigns the users to a node, and returns the reasons why the first that does not fit is rejected.
func (p *volumePlacer) place(users []poolplan.User, keys []string, nodeID string) (reasons []string, undo func()) {
	if reasons, undo = p.placeVersions(users, keys, nodeID, false); len(reasons) == 0 || len(p.diffs) == 0 {
		return reasons, undo
	}

	undo()
	return p.placeVersions(users, keys, nodeID, true)
}

// placeVersions is like place for one choice of versions, see successor.
func (p *volumePlacer) placeVersions(users []poolplan.User, keys []string, nodeID string,
	orOlder bool) (reasons []string, undo func()) {
	var steps []func()
	for _, u := range users {
		u = p.successor(u, orOlder)
		s := p.searches[u.Group]
		if s == nil {
			s = p.dryPass().searchForGroup(u.Job, u.Group.Name, "")
			p.searches[u.Group] = s
		}
		pos, from := s.fleet.position(nodeID), -1
		if u.Alloc != nil && p.snap.Live(u.Alloc) {
			from = s.fleet.position(u.Alloc.NodeID)
		}
		s.slot, s.layout.ledger().relocating = u.Index+1, keys
		s.layout.add(u.Group.Name, from, -1)
		n := s.candidateAt(pos)
		for _, r := range s.spec.rejections(n) {
			if keys != nil || r.filter() != filterVolume {
				reasons = append(reasons, describeReason(r, s.spec, n))
			}
		}
		if len(reasons) > 0 {
			s.layout.add(u.Group.Name, from, 1)
			break
		}
		n = n.unreserved(s.spec)
		reserved := s.allocateAvoiding(s.spec, pos, n.ports, n.claims, 0)
		placed := s.fill(placement{request: &request{index: u.Index}, pos: pos, reserved: reserved})
		s.layout.add(u.Group.Name, pos, 1)
		steps = append(steps, func() {
			s.deallocate(s.spec, pos, reserved)
			s.restoreReservations(placed)
			s.layout.add(u.Group.Name, pos, -1)
			s.layout.add(u.Group.Name, from, 1)
		})
	}
	return reasons, func() {
		for _, step := range steps {
			step()
		}
	}
}

func (p *volumePlacer) Rejections(users []poolplan.User, keys []string, nodeID string) []string {
	reasons, undo := p.place(users, keys, nodeID)
	undo()
	return reasons
}

func (p *volumePlacer) Reserve(users []poolplan.User, nodeID string) { p.place(users, nil, nodeID) }

func (p *volumePlacer) Admits(u poolplan.User, nodeID string) bool {
	return p.admits(p.successor(u, false), nodeID) || p.admits(p.successor(u, true), nodeID)
}

func (p *volumePlacer) admits(u poolplan.User, nodeID string) bool {
	if p.specs[u.Group] == nil {
		p.specs[u.Group] = newGroupSpec(u.Job, u.Group)
	}
	spec, n := p.specs[u.Group], p.snap.Node(nodeID)
	return spec.admits(n) && fitsIn(spec.resourcesOn(n), nodeResources(&n.Resources)) &&
		!slices.ContainsFunc(spec.drivers, func(name string) bool {
			problem := driverProblem(n, name)
			return problem == driverDisabled || problem == driverMissing
		})
}

func (p *volumePlacer) InScope(u poolplan.User, nodeID string) bool {
	n := p.snap.Node(nodeID)
	allows := func(j *state.Job) bool { return inPool(j.NodePool, n.NodePool) && inDatacenter(j, n.Datacenter) }
	return allows(p.successor(u, false).Job) || allows(p.successor(u, true).Job)
}

func (p *volumePlacer) MayStop(u poolplan.User) bool {
	d := diffJob(p.snap, p.snap.Job(u.Job.Namespace, u.Job.ID), p.dryPass().evacuations, p.now)
	for _, g := range d.groups {
		if g.spec.group.Name != u.Group.Name || u.Index >= len(g.slots) {
			continue
		}
		g.unready = 0
		g.countUnready(d)
		for _, r := range g.requests {
			if r.first { // a slot that was never placed does not use the budget
				g.unavailable--
				g.unready--
			}
		}
		_, _, limit := g.limits(&replacement{slot: &g.slots[u.Index], old: u.Alloc, to: g.spec, migrates: true})
		own := &g.slots[u.Index]
		return !p.dryPass().delaysMove(d, g, own, u.Alloc) && g.mayStop(d, own, u.Alloc, limit)
	}
	return true
}

// PlacePoolVolume chooses the primary node of a new pool volume among the eligible nodes of a node pool that satisfy
// the constraints. It prefers the most free capacity. Flapping nodes come last.
func PlacePoolVolume(snap *state.Snapshot, pool string, cs []state.Constraint, capacityMB, now int64) (*state.Node,
	error) {
	job := &state.Job{Datacenters: []string{"*"}, NodePool: cmp.Or(pool, state.NodePoolAll), Constraints: cs}
	spec, f, used := newGroupSpec(job, &state.TaskGroup{Name: "volume"}), newFleet(snap), snap.PoolUsage()
	var best *candidateNode
	var poolErr error
	err := errors.New("the cluster has no nodes")
	free := func(n *candidateNode) int64 { return n.node.Resources.PoolMB - used[n.node.ID] }
	for pos := range f.nodes {
		n := &candidateNode{freeNode: f.nodeAt(pos), pos: pos}
		if reasons := spec.rejections(n); len(reasons) > 0 {
			err = fmt.Errorf("no node is feasible; %s: %s", n.node.Name, describeReason(reasons[0], spec, n))
		} else if trouble := poolplan.Trouble(n.node, capacityMB, used[n.node.ID]); trouble != nil {
			poolErr = fmt.Errorf("no node is feasible; %s: %s; %s", n.node.Name, trouble.Text, trouble.Remedy)
		} else if best == nil || cmp.Or(sign(best.isFlapping(now), n.isFlapping(now)),
			cmp.Compare(free(best), free(n))) < 0 {
			best = n
		}
	}
	if best == nil {
		return nil, cmp.Or(poolErr, err)
	}
	return best.node, nil
}

// PlaceVolume chooses the node for a new volume among the eligible nodes of a pool that satisfy the constraints. It
// prefers the node with the fewest volumes, then the one with the most disk space. Flapping nodes come last.
func PlaceVolume(snap *state.Snapshot, pool string, cs []state.Constraint, now int64) (*state.Node, error) {
	job := &state.Job{Datacenters: []string{"*"}, NodePool: cmp.Or(pool, state.NodePoolAll), Constraints: cs}
	spec := newGroupSpec(job, &state.TaskGroup{Name: "volume"})
	f := newFleet(snap)
	volumeCount := map[string]int{}
	for v := range snap.Volumes() {
		volumeCount[v.NodeID]++
		if v.Copy != nil {
			volumeCount[v.Copy.NodeID]++
		}
	}
	var best *state.Node
	bestFlaps := false
	err := errors.New("the cluster has no nodes")
	for pos := range f.nodes {
		n := &candidateNode{freeNode: f.nodeAt(pos), pos: pos}
		if reasons := spec.rejections(n); len(reasons) > 0 {
			err = fmt.Errorf("no node is feasible; %s: %s", n.node.Name, describeReason(reasons[0], spec, n))
			continue
		}
		flaps := n.isFlapping(now)
		if best == nil || cmp.Or(
			sign(bestFlaps, flaps),
			cmp.Compare(volumeCount[n.node.ID], volumeCount[best.ID]),
			cmp.Compare(best.Resources.DiskMB, n.node.Resources.DiskMB),
		) < 0 {
			best, bestFlaps = n.node, flaps
		}
	}
	if best == nil {
		return nil, err
	}
	return best, nil
}
