package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// A user drains the node of a database, whose pool volume then moves. The move stops the database, so it waits until
// the target node has prepared the next allocation.

// gateVolumeMove prepares the successors of the allocations whose volumes are moving.
func gateVolumeMove(p *pass, out *outcome, g *groupOutcome) {
	if len(g.spec.volumes) == 0 {
		return
	}

	d := out.diff
	for i := range g.slots {
		s := &g.slots[i]
		for _, a := range s.live {
			r, pos := p.moveRequest(d, g.groupDiff, s, a)
			d.awaitsVolumes = d.awaitsVolumes || pos >= 0

			// An update prepares its own replacement.
			if pos >= 0 && !slices.ContainsFunc(s.live, g.isReplacing) {
				p.preparedOn(g, &r, a, pos)
				break
			}
		}
	}
}

// moveRequest returns the successor of an allocation whose volume is moving, and the position of the node that must
// prepare it. The position is -1 if the move need not wait.
func (p *pass) moveRequest(d *jobDiff, g *groupDiff, s *slot, a *state.Alloc) (r request, pos int) {
	r = request{index: s.index, spec: g.specAfterStop(d, s), kind: requestSurge, alongside: a}
	pos = p.moveTarget(&r)
	if pos < 0 || p.capacity.fleet.nodes[pos].node.Attributes[state.AttrPrepares] == "" || !d.mustPrepare(&r, a) {
		return r, -1
	}
	return r, pos
}

// delaysMove reports whether the move of a volume must not stop an allocation yet, because its successor is not
// prepared.
func (p *pass) delaysMove(d *jobDiff, g *groupDiff, s *slot, a *state.Alloc) bool {
	r, pos := p.moveRequest(d, g, s, a)
	if pos < 0 {
		return false
	}

	row := g.stored[s.index]
	isOwn := row != nil && row.JobVersion == r.spec.job.Version && p.capacity.fleet.position(row.NodeID) == pos
	return !isOwn || !row.Status.Ready || g.waitsForUser(d, s)
}

// specAfterStop returns the version that a slot gets once a move or a failover has emptied it.
func (g *groupDiff) specAfterStop(d *jobDiff, s *slot) *groupSpec {
	if g.fallback == nil {
		return g.spec
	}

	emptied := *s
	if len(s.live) > 0 {
		emptied.live, emptied.terminal, emptied.stopped = nil, nil, s.incumbent()
	}
	if g.permittedSpec(d, &emptied) == g.fallback {
		return g.fallback
	}
	return g.spec
}

// moveTarget returns the position of the node to which a pool volume of a request is moving, or -1.
func (p *pass) moveTarget(r *request) int {
	for _, wanted := range r.spec.volumes {
		v := p.snap.Volume(p.snap.VolumeKey(r.spec.job.Namespace, wanted.SourceOf(r.index), wanted.Named()))
		if v != nil && v.Pool != nil && v.Pool.Move != nil && wanted.At == "" {
			return p.capacity.fleet.position(v.Pool.Move.To)
		}
		if v != nil && v.Conversion != nil && v.Conversion.To != "" {
			return p.capacity.fleet.position(v.Conversion.To)
		}
	}
	return -1
}

// eachMovingJob calls yield with the jobs that use a volume that is moving or being converted.
func eachMovingJob(snap *state.Snapshot, yield func(state.JobKey)) {
	for v := range snap.Volumes() {
		if moves := v.Pool != nil && v.Pool.Move != nil; !moves && v.Conversion == nil {
			continue
		}
		for _, a := range snap.PrimaryUsers(v) {
			yield(jobOf(a))
		}
	}
}
