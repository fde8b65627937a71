package apply

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const shareMode = `access_mode = "single-node-multi-writer"`

// secondWriter refuses a service whose allocations would write to a volume at the same time, unless its file says that
// they may.
func (c checker) secondWriter(g *state.TaskGroup, label string) *api.Error {
	r, old := g.Volumes[label], c.oldGroup(g.Name)
	key := c.snap.VolumeKey(c.Job.Namespace, r.SourceOf(0), false)
	v := c.snap.Volume(key)

	hasAccessMode := v != nil && (v.Remote() || len(v.AccessModes) == 1)
	if c.Job.Type != state.JobTypeService || hasAccessMode || !writesWithoutMode(g, label, c.isCompose) {
		return nil
	}

	// What the stored version does already is not a change.
	if old != nil && (old.Volumes[label].Source != r.Source || !writesWithoutMode(old, label, c.wasCompose)) {
		old = nil
	}

	isClusterVolume := v != nil || r.Create || r.CapacityMB > 0
	switch {
	case !isClusterVolume && !c.isLocalHostVolume(key):
		return nil
	case c.composeShares(g, key):
		return nil
	case !isClusterVolume && (c.onDistinctHosts(g) || !c.hadOneWriter(g, key)): // other nodes have other directories
		return c.overlappingWriter(old, g, label)
	}
	return cmp.Or(c.replicatedWriter(old, g, label), c.overlappingWriter(old, g, label))
}

// composeShares reports whether a Compose service, which has no key for an access mode, may share a volume. It says so
// with start-first, or with replicas in its file unless the volume has had a single writer.
func (c checker) composeShares(g *state.TaskGroup, key string) bool {
	return c.isCompose && (startsFirst(g) || (!c.Scales && !c.hadOneWriter(g, key)))
}

// replicatedWriter refuses a writer's second allocation. old is the stored group if it is a writer too, or nil.
func (c checker) replicatedWriter(old, g *state.TaskGroup, label string) *api.Error {
	if !hasSeveralWriters(g, label) || (old != nil && (hasSeveralWriters(old, label) || c.sharedEarlier(g, label))) {
		return nil
	}

	hint := "set per_alloc = true to give each its own volume, or " + shareMode + " if they can share it"
	if c.isCompose {
		hint = "mount it with :ro; or, if they can share its files, as with uploads, set " +
			"deploy.update_config.order to start-first, together with deploy.replicas"
	}
	return c.refuse(hint, "up to %d allocations of group %q would write to volume %q, which corrupts a database",
		g.MaxCount(), g.Name, g.Volumes[label].Source)
}

// sharedEarlier reports whether a stored version had several writers with the same tasks. A group that was stopped or
// scaled down may return to its replicas.
func (c checker) sharedEarlier(g *state.TaskGroup, label string) bool {
	return slices.ContainsFunc(c.snap.JobVersions(c.old.Namespace, c.old.ID), func(v *state.Job) bool {
		earlier := v.Group(g.Name)
		if earlier == nil || v.CreateIndex != c.old.CreateIndex { // the version may be that of a deleted namesake
			return false
		}
		return hasSeveralWriters(earlier, label) && state.SameWork(v, c.Job, g.Name)
	})
}

// hadOneWriter reports whether a volume exists, and the service that g succeeds wrote to it with one allocation. That
// service may have had another name, or have been part of a job that is stopped or deleted.
func (c checker) hadOneWriter(g *state.TaskGroup, key string) bool {
	if !c.snap.VolumeExists(key) && !c.isLocalHostVolume(key) {
		return false
	}

	earlier := slices.Clone(c.snap.JobVersions(c.Job.Namespace, c.Job.ID)) // newest first
	for j := range c.snap.JobsByPrefix(c.Job.Namespace, "") {
		if j.ID != c.Job.ID && (j.Stop || !c.isOtherProject(j)) {
			earlier = append(earlier, j)
		}
	}

	for _, j := range earlier {
		most := 0
		for i := range j.TaskGroups {
			writer := &j.TaskGroups[i]
			continues := j.ID == c.Job.ID && writer.Name != g.Name && c.Job.Group(writer.Name) != nil
			if !continues {
				most = max(most, c.snap.WritersOf(j, writer)[key])
			}
		}
		if most > 0 {
			return most == 1
		}
	}

	v := c.snap.Volume(key)
	return v != nil && v.HadOneWriter
}

// overlappingWriter is like replicatedWriter for the allocations that an update starts early.
func (c checker) overlappingWriter(old, g *state.TaskGroup, label string) *api.Error {
	startsNoUpdate := old != nil && overlaps(old) && !c.replaces(g.Name)
	if !overlaps(g) || startsNoUpdate {
		return nil
	}

	hint := "set canary = 0 and max_surge = 0 in the group's update block, or " + shareMode + " if they can share it"
	return c.refuse(hint, "during an update, the old and the new allocations of group %q would write to volume %q, "+
		"which corrupts a database", g.Name, g.Volumes[label].Source)
}

// isLocalHostVolume reports whether a node offers a directory on a local disk under a key.
func (c checker) isLocalHostVolume(key string) bool {
	for n := range c.snap.PresentNodes() {
		if host, offered := n.HostVolumes[key]; offered && !host.Shared && !host.ReadOnly {
			return true
		}
	}
	return false
}

func (c checker) onDistinctHosts(g *state.TaskGroup) bool {
	return slices.ContainsFunc(slices.Concat(c.Job.Constraints, g.Constraints), func(c state.Constraint) bool {
		return c.Operand == "distinct_hosts" && c.RTarget != "false"
	})
}

// writesWithoutMode reports whether a group writes to a volume, and nothing in its job limits or permits other writers.
func writesWithoutMode(g *state.TaskGroup, label string, isCompose bool) bool {
	if !g.WritesData(label) {
		return false
	}

	// The converter sets both for a Compose volume with replicas, so neither is the user's decision.
	if g.Singleton && isCompose {
		return true
	}
	return g.Volumes[label].AccessMode == "" && !g.Singleton
}

func hasSeveralWriters(g *state.TaskGroup, label string) bool {
	return g.MaxCount() > 1 && !g.Volumes[label].PerAlloc && g.MaxParallel != 1
}

// overlaps reports whether an update starts a new allocation before the old one has stopped.
func overlaps(g *state.TaskGroup) bool {
	surges := g.Update.MaxSurge != nil && *g.Update.MaxSurge > 0
	return g.Update.Canary > 0 || surges
}

// startsFirst reports whether a Compose service has `order: start-first`. A singleton cannot follow that order, and
// then only lacks max_surge = 0.
func startsFirst(g *state.TaskGroup) bool {
	if g.Update.MaxSurge == nil {
		return g.Singleton
	}
	return *g.Update.MaxSurge > 0
}
