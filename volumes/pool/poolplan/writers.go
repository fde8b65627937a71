package poolplan

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
)

const shareMode = `access_mode = "single-node-multi-writer"`

// Written returns the pool volume, existing or new, that an index of a group writes to through a request, or nil.
// exclusive reports whether it must be the only writer.
func Written(snap *state.Snapshot, j *state.Job, g *state.TaskGroup, r *state.VolumeRequest,
	index int) (v *state.Volume, exclusive bool) {
	if v = snap.Volume(snap.VolumeKey(j.Namespace, r.SourceOf(index), r.Named())); v == nil {
		v = snap.NewPoolVolume(j.Namespace, r, index)
	}
	if v == nil || v.Pool == nil || r.ReadOnly {
		return nil, false
	}
	return v, r.SingleWriter() || g.Singleton && snap.SingletonExcludes(v, r)
}

// sharingWarnings says what happens if several allocations of a group write to the volume of a request. v may be nil.
func sharingWarnings(snap *state.Snapshot, j *state.Job, g *state.TaskGroup, r *state.VolumeRequest,
	v *state.Volume) []string {
	if r.ReadOnly || r.Dynamic() || state.OnEveryNode(j.Type) {
		return nil
	}

	_, exclusive := Written(snap, j, g, r, 0)
	several := g.Count > 1 && !r.PerAlloc && g.MaxParallel != 1

	switch {
	case several && exclusive:
		return []string{fmt.Sprintf("allows only one writer, so only 1 of %d allocations can start; set per_alloc = "+
			"true to give each its own volume, or %s to share it", g.Count, shareMode)}
	case hasAccessMode(r, v) || r.Named() && v == nil: // the latter has no volume block
	case several && (v != nil || r.CapacityMB > 0 || !onDistinctHosts(j, g)):
		return []string{fmt.Sprintf("up to %d allocations write to the same files, which corrupts a database; set "+
			"per_alloc = true to give each its own volume, or %s to share it", g.Count, shareMode)}
	case overlapsInUpdates(j, g):
		return []string{"during an update, old and new allocations write to the same files, which corrupts a " +
			"database; remove canary and max_surge, or set " + shareMode + " to share it"}
	}
	return nil
}

func hasAccessMode(r *state.VolumeRequest, v *state.Volume) bool {
	return r.AccessMode != "" || v != nil && (v.Remote() || len(v.AccessModes) == 1)
}

func overlapsInUpdates(j *state.Job, g *state.TaskGroup) bool {
	surges := g.Update.MaxSurge != nil && *g.Update.MaxSurge > 0
	return !g.Singleton && !state.RunsToEnd(j.Type) && (g.Update.Canary > 0 || surges)
}

func onDistinctHosts(j *state.Job, g *state.TaskGroup) bool {
	return slices.ContainsFunc(slices.Concat(j.Constraints, g.Constraints), func(c state.Constraint) bool {
		return c.Operand == "distinct_hosts" && c.RTarget != "false"
	})
}

// inspectWriters reports allocations that share a volume although their jobs do not say so. That includes those that
// were scaled automatically, or started before a singleton excluded them.
func (i inspector) inspectWriters() {
	if len(i.u.users) == 0 {
		return
	}

	allocs, exclusive := map[string]bool{}, false
	for _, w := range i.snap.PrimaryWriters(i.v) {
		if w.Alloc.IsToRun() {
			allocs[w.Alloc.ID], exclusive = true, exclusive || w.Exclusive
		}
	}
	if len(allocs) < 2 {
		return
	}

	why := fmt.Sprintf("%d allocations write to the same files, which corrupts a database. If that is intended, set "+
		"%s in their volume blocks.", len(allocs), shareMode)
	if exclusive {
		i.warn("volume has several writers", why+" Otherwise, one that stops cannot start again while another runs.")
	} else if len(i.v.AccessModes) != 1 && slices.ContainsFunc(i.u.users, i.sharesByDefault) {
		i.warn("volume has several writers", why)
	}
}

// sharesByDefault reports whether a user is a further allocation of a group that writes without an access mode.
// A Compose file has no key for that.
func (i inspector) sharesByDefault(u User) bool {
	if imagevolume.PassedOn(u.Job, u.Group) {
		return false
	}
	return u.Index > 0 && slices.ContainsFunc(i.snap.VolumeRequests(u.Job, u.Group), func(r state.VolumeRequest) bool {
		return r.Source == i.v.Name && !r.ReadOnly && !r.Named() && r.AccessMode == ""
	})
}
