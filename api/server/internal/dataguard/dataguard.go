package dataguard

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

const shareMode = `access_mode = "single-node-multi-writer"`

// Change is a version of a job that is about to be stored.
type Change struct {
	Job    *state.Job
	Stops  []state.JobAt // the jobs that the same request stops
	Scales bool          // only a count was set, and no file was submitted
}

// Check returns why a change is refused, or nil.
func Check(snap *state.Snapshot, change Change) error {
	job := change.Job
	if snap.Level() < feature.GrowingVolumes || job.Stop {
		return nil
	}

	c := checker{Change: change, snap: snap}
	if old := snap.Job(job.Namespace, job.ID); old != nil && !old.Purge {
		c.old = old
	}

	refusal := c.renamedStickyDisk()
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		refusal = cmp.Or(refusal, c.canaryWithoutDisk(g))
		for _, label := range slices.Sorted(maps.Keys(g.Volumes)) {
			refusal = cmp.Or(refusal, c.secondWriter(g, label), c.otherProjectsVolume(g.Volumes[label]))
		}
	}
	if refusal == nil {
		return nil
	}
	return refusal
}

type checker struct {
	Change
	snap *state.Snapshot
	old  *state.Job // nil for a new job
}

func (c checker) refuse(hint, format string, args ...any) *api.Error {
	return api.NewError(api.CodeConflict, hint, "job %q: %s", c.Job.ID, fmt.Sprintf(format, args...))
}

// oldGroup returns the stored group with a name, or nil.
func (c checker) oldGroup(name string) *state.TaskGroup {
	if c.old == nil {
		return nil
	}
	return c.old.Group(name)
}

// replaces reports whether the change gives a stored group other tasks or checks, for which it gets canaries.
func (c checker) replaces(group string) bool {
	return !state.SameWork(c.old, c.Job, group) || !state.SameWatch(c.old, c.Job, group)
}

// secondWriter refuses a service whose allocations would write to a volume at the same time, unless its file says that
// they may. A Compose file says so with replicas or start-first, because it has no key for an access mode.
func (c checker) secondWriter(g *state.TaskGroup, label string) *api.Error {
	r, old := g.Volumes[label], c.oldGroup(g.Name)
	key := c.snap.VolumeKey(c.Job.Namespace, r.SourceOf(0), false)
	v := c.snap.Volume(key)

	hasAccessMode := v != nil && (v.Remote() || len(v.AccessModes) == 1)
	fromCompose := followsDocker(g) && !c.Scales
	if c.Job.Type != state.JobTypeService || hasAccessMode || fromCompose || !writesWithoutMode(g, label) {
		return nil
	}

	// What the stored version does already is not a change.
	if old != nil && (old.Volumes[label].Source != r.Source || !writesWithoutMode(old, label)) {
		old = nil
	}

	switch isClusterVolume := v != nil || r.Create || r.CapacityMB > 0; {
	case isClusterVolume:
		return cmp.Or(c.replicatedWriter(old, g, label), c.overlappingWriter(old, g, label))
	case c.isLocalHostVolume(key): // replicas on other nodes have their own directories
		return c.overlappingWriter(old, g, label)
	}
	return nil
}

// replicatedWriter refuses a writer's second allocation. old is the stored group if it is a writer too, or nil.
func (c checker) replicatedWriter(old, g *state.TaskGroup, label string) *api.Error {
	if !hasSeveralWriters(g, label) || (old != nil && (hasSeveralWriters(old, label) || c.sharedEarlier(g, label))) {
		return nil
	}

	hint := "set per_alloc = true to give each its own volume, or " + shareMode + " if they can share it"
	if followsDocker(g) {
		hint = "if they can share it, set deploy.replicas in the Compose file"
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

// isLocalHostVolume reports whether a node offers a directory of its own disk under a key.
func (c checker) isLocalHostVolume(key string) bool {
	for n := range c.snap.PresentNodes() {
		if host, offered := n.HostVolumes[key]; offered && !host.Shared && !host.ReadOnly {
			return true
		}
	}
	return false
}

// writesWithoutMode reports whether a group writes to a volume, and nothing in its job limits or permits other writers.
func writesWithoutMode(g *state.TaskGroup, label string) bool {
	return g.Volumes[label].AccessMode == "" && !g.Singleton && g.Writes(label)
}

func hasSeveralWriters(g *state.TaskGroup, label string) bool {
	return g.MaxCount() > 1 && !g.Volumes[label].PerAlloc && g.MaxParallel != 1
}

// overlaps reports whether an update starts a new allocation before the old one has stopped.
func overlaps(g *state.TaskGroup) bool {
	surges := g.Update.MaxSurge != nil && *g.Update.MaxSurge > 0
	return g.Update.Canary > 0 || surges
}

// followsDocker reports whether a group was converted from a Compose file.
func followsDocker(g *state.TaskGroup) bool {
	return slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return t.Config["docker_defaults"] == true })
}

// canaryWithoutDisk refuses an update whose canaries would take over with an empty sticky disk.
func (c checker) canaryWithoutDisk(g *state.TaskGroup) *api.Error {
	old := c.oldGroup(g.Name)
	if old == nil || c.old.Stop || g.Update.Canary == 0 || !g.EphemeralDisk.Sticky {
		return nil
	}
	if !c.hasStickyData(old) || !c.replaces(g.Name) {
		return nil
	}

	return c.refuse("set canary = 0 in the group's update block, or sticky = false and migrate = false to give up "+
		"the data", "the canaries of group %q would start with an empty sticky disk, and replace the one that has "+
		"its data", g.Name)
}

// renamedStickyDisk refuses a version that drops a group with a sticky disk and adds another, which would start empty.
func (c checker) renamedStickyDisk() *api.Error {
	if c.old == nil {
		return nil
	}

	added := slices.IndexFunc(c.Job.TaskGroups, func(g state.TaskGroup) bool {
		return g.EphemeralDisk.Sticky && c.old.Group(g.Name) == nil
	})
	removed := slices.IndexFunc(c.old.TaskGroups, func(g state.TaskGroup) bool {
		return c.Job.Group(g.Name) == nil && c.hasStickyData(&g)
	})
	if added < 0 || removed < 0 {
		return nil
	}

	from, to := c.old.TaskGroups[removed].Name, c.Job.TaskGroups[added].Name
	return c.refuse(fmt.Sprintf("keep the name %q; to give up the data, remove that group before you add the other",
		from), "group %q would start without the sticky disk of group %q, which would be deleted", to, from)
}

// hasStickyData reports whether an allocation has started on a stored group's sticky disk.
func (c checker) hasStickyData(g *state.TaskGroup) bool {
	if !g.EphemeralDisk.Sticky {
		return false
	}

	for a := range c.snap.AllocsByJob(c.old.Namespace, c.old.ID) {
		if a.TaskGroup == g.Name && a.CreateIndex >= c.old.CreateIndex && a.HasStarted() {
			return true
		}
	}
	return false
}

// otherProjectsVolume refuses a Compose project that would begin to mount a volume as its own, although another job has
// created it. A copy of a project whose volume has a name would otherwise write to the original's data.
func (c checker) otherProjectsVolume(r state.VolumeRequest) *api.Error {
	isProject := slices.ContainsFunc(c.Job.TaskGroups, func(g state.TaskGroup) bool { return followsDocker(&g) })
	isSame := func(other state.VolumeRequest) bool { return other.Source == r.Source }
	if !r.Create || !isProject || (c.old != nil && hasRequest(c.old, isSame)) {
		return nil
	}

	creates := func(other state.VolumeRequest) bool { return isSame(other) && (other.Create || other.CapacityMB > 0) }
	for other := range c.snap.JobsByPrefix(c.Job.Namespace, "") {
		if c.isOtherProject(other) && hasRequest(other, creates) {
			purge := suggest.Inline("job stop --purge", other.Namespace, other.ID)
			return c.refuse("give the volume another name or, to use the same data, mark it `external: true`; if that "+
				"job is no longer needed, remove it with "+purge, "volume %q belongs to job %q", r.Source, other.ID)
		}
	}
	return nil
}

// isOtherProject reports whether a stored job stays, and is neither the changed job nor derived from a job.
func (c checker) isOtherProject(j *state.Job) bool {
	isStopped := func(at state.JobAt) bool { return at.Namespace == j.Namespace && at.ID == j.ID }
	isDerived := j.ParentID != "" || j.ScheduleOf != ""
	return j.ID != c.Job.ID && !j.Purge && !isDerived && !slices.ContainsFunc(c.Stops, isStopped)
}

func hasRequest(j *state.Job, matches func(state.VolumeRequest) bool) bool {
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(g.Volumes)), matches)
	})
}
