package sched

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/volumes/pool/poolplan"
)

// A user updates a database whose volume is a directory, which becomes a pool volume between the stop and the start.
// The slot stays empty meanwhile, and the deployment's deadline does not run. See state.VolumeConversion.

// Conversions decides which directories become pool volumes, and the next steps of those that do.
func Conversions(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	return poolplan.Conversions(snap, now, func() *poolplan.Planner { return newVolumePlanner(snap, now) }), 0
}

// AbortDrains cancels the drains that have stopped a service for a volume that then could not leave its node.
func AbortDrains(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	return poolplan.AbortDrains(snap, now, func() *poolplan.Planner { return newVolumePlanner(snap, now) }), 0
}

// gateConversion suspends the deadline of the groups that wait for a conversion.
func gateConversion(d *jobDiff) {
	if d.snap.Level() < feature.VolumeConversion {
		return
	}

	for _, g := range d.groups {
		if v := g.convertingVolume(d); v != nil {
			reason := fmt.Sprintf("waits for volume %q to be converted to a pool volume", v.Name)
			g.waits.add(waitToConvert, wait{reason: reason})
			d.retryAlways = true
		}
	}
}

// convertingVolume returns a volume of one of the group's slots that is being converted, or nil.
func (g *groupDiff) convertingVolume(d *jobDiff) *state.Volume {
	slots := g.slots
	if !slices.ContainsFunc(g.spec.volumes, func(r state.VolumeRequest) bool { return r.PerAlloc }) {
		slots = slots[:min(1, len(slots))]
	}

	for i := range slots {
		if v := d.convertingVolume(g.spec, slots[i].index); v != nil {
			return v
		}
	}
	return nil
}

func (d *jobDiff) convertingVolume(spec *groupSpec, index int) *state.Volume {
	for _, r := range spec.volumes {
		v := d.snap.Volume(d.snap.VolumeKey(d.job.Namespace, r.SourceOf(index), r.Named()))
		if v != nil && v.Conversion != nil {
			return v
		}
	}
	return nil
}

// gateConversionRequests delays the allocations whose volumes are being converted.
func gateConversionRequests(_ *pass, out *outcome, g *groupOutcome) {
	if !g.waits.has(waitToConvert) {
		return
	}

	delay := func(r request) bool {
		if out.diff.convertingVolume(r.spec, r.index) == nil {
			return false
		}
		g.waits.delay(waitForAlloc, "", r)
		return true
	}
	g.requests = slices.DeleteFunc(g.requests, delay)
	g.replacements = slices.DeleteFunc(g.replacements, func(m replacement) bool {
		return !m.resizes && delay(m.request)
	})
}

// followingReason handles a directory that is assumed to follow a drain. It returns why a node could not take it, or
// nil. follows is false for any other volume, and in a pass that assumes nothing.
func followingReason(spec *groupSpec, name string, named bool, n *candidateNode) (why reason, follows bool) {
	if n.layout == nil || n.layout.pools == nil {
		return nil, false
	}
	l := n.layout.pools
	if len(l.relocating) == 0 && !l.predicts {
		return nil, false
	}

	key := l.snap.VolumeKey(spec.job.Namespace, name, named)
	if v := l.snap.Volume(key); v != nil && v.Pool != nil {
		return nil, false
	}
	if !l.predicts {
		return nil, slices.Contains(l.relocating, key)
	}

	from := l.snap.Node(l.snap.VolumeNode(key))
	if from == nil || from.Drain == nil || from.ID == n.node.ID {
		return nil, false
	}
	pool := poolplan.PoolAfterDrain(l.snap, key)
	if pool == nil {
		return nil, false
	}
	return asReason(poolplan.Trouble(n.node, pool.CapacityMB, l.used[n.node.ID])), true
}
