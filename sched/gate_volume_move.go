package sched

import (
	"github.com/drover-io/drover/internal/health/nodeattr"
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
		for _, a := range g.slots[i].live {
			if r, pos := p.moveRequest(d, g.groupDiff, &g.slots[i], a); pos >= 0 {
				d.awaitsVolumes = true
				p.preparedOn(g, &r, a, pos)
			}
		}
	}
}

// moveRequest returns the successor of an allocation whose volume is moving, and the position of the node that must
// prepare it. The position is -1 if the move need not wait, or if the allocation is being replaced anyway.
func (p *pass) moveRequest(d *jobDiff, g *groupDiff, s *slot, a *state.Alloc) (r request, pos int) {
	r = request{index: s.index, spec: g.targetSpec(d, s), kind: requestSurge, alongside: a}
	pos = p.moveTarget(&r)
	if pos < 0 || p.capacity.fleet.nodes[pos].node.Attributes[nodeattr.Prepares] == "" {
		return r, -1
	}

	if !d.runsVersion(a, r.spec.job) || g.isReplacing(a) || !d.mustPrepare(&r, a) {
		return r, -1
	}
	return r, pos
}

// delaysMove reports whether the move of a volume must not stop an allocation yet, because its successor is not
// prepared.
func (p *pass) delaysMove(d *jobDiff, g *groupDiff, s *slot, a *state.Alloc) bool {
	if r, pos := p.moveRequest(d, g, s, a); pos >= 0 {
		row := g.stored[s.index]
		isOwn := row != nil && row.JobVersion == r.spec.job.Version && p.capacity.fleet.position(row.NodeID) == pos
		return !isOwn || !row.Status.Ready
	}

	row := g.unprepared(d)
	if row == nil || !g.rolling() || d.runsVersion(a, d.job) {
		return false
	}

	// Once the preparation of an update has failed, the slot is healed with the fallback, so that version may move.
	return row.Status.Error == "" || !g.hasNewVersion() || !d.runsVersion(a, g.fallback.job)
}

// moveTarget returns the position of the node to which a pool volume of a request is moving, or -1.
func (p *pass) moveTarget(r *request) int {
	for _, wanted := range r.spec.volumes {
		v := p.snap.Volume(p.snap.VolumeKey(r.spec.job.Namespace, wanted.SourceOf(r.index), wanted.Named()))
		if v != nil && v.Pool != nil && v.Pool.Move != nil && wanted.At == "" {
			return p.capacity.fleet.position(v.Pool.Move.To)
		}
	}
	return -1
}

// eachMovingJob calls yield with the jobs that use a volume that is moving.
func eachMovingJob(snap *state.Snapshot, yield func(state.JobKey)) {
	for v := range snap.Volumes() {
		if v.Pool == nil || v.Pool.Move == nil {
			continue
		}
		for _, a := range snap.PrimaryUsers(v) {
			yield(jobOf(a))
		}
	}
}
