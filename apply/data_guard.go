package apply

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// Change is a version of a job that is about to be stored.
type Change struct {
	Job    *state.Job
	Stops  []state.JobAt // the jobs that the same request stops
	Scales bool          // only a count was set, and no file was submitted
}

// CheckKeepsData returns why a change is refused, or nil.
func CheckKeepsData(snap *state.Snapshot, change Change) error {
	// The count of a stopped job is checked when it is set, because starting the job does not change it.
	if snap.Level() < feature.GrowingVolumes || (change.Job.Stop && !change.Scales) {
		return nil
	}

	c := newChecker(snap, change)
	refusal := c.renamedStickyDisk()
	for i := range c.Job.TaskGroups {
		refusal = cmp.Or(refusal, c.group(&c.Job.TaskGroups[i]))
	}
	if refusal == nil {
		return nil
	}
	return refusal
}

// StopFirst removes the canaries and the surge of the groups that CheckKeepsData would refuse for them, and returns a
// warning for each. It is for an earlier version, whose file a user may not have. job may be a shallow copy of a row.
func StopFirst(snap *state.Snapshot, job *state.Job) (warnings []string) {
	if snap.Level() < feature.GrowingVolumes {
		return nil
	}

	c := newChecker(snap, Change{Job: job})
	job.TaskGroups = slices.Clone(job.TaskGroups)
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		if !overlaps(g) || c.group(g) == nil {
			continue
		}

		g.Update.Canary, g.Update.AutoPromote, g.Update.MaxSurge = 0, false, nil
		warnings = append(warnings, fmt.Sprintf("group %q keeps data, so its updates now stop the old allocation "+
			"first, without canary and max_surge", g.Name))
	}
	return warnings
}

type checker struct {
	Change
	snap *state.Snapshot
	old  *state.Job // nil for a new job

	// Whether the rules for Compose services hold for the changed job, and for the stored one.
	isCompose, wasCompose bool
}

func newChecker(snap *state.Snapshot, change Change) checker {
	c := checker{Change: change, snap: snap}
	if old := snap.Job(c.Job.Namespace, c.Job.ID); old != nil && !old.Purge {
		c.old, c.wasCompose = old, origin.FollowsDocker(old)
	}
	c.isCompose = origin.FollowsDocker(c.Job)
	return c
}

// group returns why a group of the changed job is refused, or nil.
func (c checker) group(g *state.TaskGroup) *api.Error {
	refusal := c.canaryWithoutDisk(g)
	for _, label := range slices.Sorted(maps.Keys(g.Volumes)) {
		refusal = cmp.Or(refusal, c.secondWriter(g, label), c.otherProjectsVolume(g.Volumes[label]))
	}
	return refusal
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
	isSame := func(other state.VolumeRequest) bool { return other.Source == r.Source }
	if !r.Create || !c.isCompose || (c.old != nil && hasRequest(c.old, isSame)) {
		return nil
	}

	creates := func(other state.VolumeRequest) bool { return isSame(other) && (other.Create || other.CapacityMB > 0) }
	for other := range c.snap.JobsByPrefix(c.Job.Namespace, "") {
		if c.isOtherProject(other) && hasRequest(other, creates) {
			purge := wording.InlineCommand("job stop --purge", other.Namespace, other.ID)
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
