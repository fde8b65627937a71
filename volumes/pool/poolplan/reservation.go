package poolplan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// ReservedTrouble returns why a group must not write to a pool volume that has no writer at the moment, or nil. A
// singleton keeps its volume between two allocations, or else a waiting service would keep it. Batch work may
// run in between, because the singleton may be waiting for it.
func ReservedTrouble(snap *state.Snapshot, j *state.Job, g *state.TaskGroup, r *state.VolumeRequest,
	index int) *state.VolumeTrouble {
	v, _ := Written(snap, j, g, r, index)
	if v == nil || state.RunsToEnd(j.Type) {
		return nil
	}

	holder := cmp.Or(lastSingleton(snap, v), j)
	own := holder.Namespace == j.Namespace && holder.ID == j.ID
	if own && g.Singleton || !needsAlone(snap, holder, v) {
		return nil
	}

	name := "a job in another namespace"
	if holder.Namespace == j.Namespace {
		name = fmt.Sprintf("job %q", holder.ID)
	}
	return &state.VolumeTrouble{
		Text:   fmt.Sprintf("volume %q allows only one writer, and is reserved for the singleton of %s", v.Name, name),
		Remedy: "set read_only, stop the singleton, or let it share the volume with " + shareMode,
	}
}

// lastSingleton returns the current version of the service whose singleton was last placed with a volume, or nil.
func lastSingleton(snap *state.Snapshot, v *state.Volume) (last *state.Job) {
	nodes := []string{v.NodeID}
	if move := v.Pool.LastMove; move != nil {
		nodes = append(nodes, move.From)
	}
	if failover := v.Pool.LastFailover; failover != nil {
		nodes = append(nodes, failover.From)
	}

	var newest uint64
	for _, id := range nodes {
		for a := range snap.AllocsByNode(id) {
			if !a.Singleton || a.CreateIndex < newest {
				continue
			}
			j := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
			if j != nil && !state.RunsToEnd(j.Type) && writesAlone(snap, j, j.Group(a.TaskGroup), a.Index, v) {
				newest, last = a.CreateIndex, snap.Job(a.Namespace, a.JobID)
			}
		}
	}
	return last
}

// needsAlone reports whether a job should be running a singleton that is the only writer of a volume.
func needsAlone(snap *state.Snapshot, j *state.Job, v *state.Volume) bool {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if j.Stop || !g.Singleton {
			continue
		}
		for index := range j.CountInForce(g) {
			if writesAlone(snap, j, g, index, v) {
				return true
			}
		}
	}
	return false
}

// writesAlone reports whether an index of a singleton group, which may be nil, is the only writer of a volume.
func writesAlone(snap *state.Snapshot, j *state.Job, g *state.TaskGroup, index int, v *state.Volume) bool {
	return g != nil && slices.ContainsFunc(snap.VolumeRequests(j, g), func(r state.VolumeRequest) bool {
		return snap.VolumeKey(j.Namespace, r.SourceOf(index), r.Named()) == v.Key() && snap.SingletonExcludes(v, &r)
	})
}
