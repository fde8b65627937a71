package state

import (
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/wording"
)

// maxSnapshotVolumes limits update.snapshot.
const maxSnapshotVolumes = 64

// updateSnapshots checks update.snapshot and update.revert_data.
func (v validation) updateSnapshots(j *Job, g *TaskGroup) {
	const at = "update.snapshot"
	names := g.Update.SnapshotVolumes()
	if len(names) > maxSnapshotVolumes {
		v.atMost(at, len(names), maxSnapshotVolumes)
		return
	}

	for _, name := range names {
		v.wideName(at, name, forbiddenInVolume)
	}
	switch {
	case len(names) == 0:
	case j.Type != JobTypeService:
		v.errorf(at, "is only valid for service jobs, not %s jobs; remove it", j.Type)
	case !g.RollsOut():
		v.errorf(at, "requires deployments; set update.max_parallel to 1 or more")
	}

	writes := slices.ContainsFunc(g.VolumeRequests(), func(r VolumeRequest) bool { return !r.ReadOnly })
	switch {
	case !g.Update.RevertData || len(names) > 0:
	case !writes:
		v.errorf("update.revert_data", "has nothing to restore, because the group writes to no volume; remove it")
	case j.Type != JobTypeService || !g.RollsOut():
		v.errorf("update.revert_data", "requires the deployments of a service job; set update.max_parallel to 1 or "+
			"more, or remove revert_data")
	}
}

// checkSnapshotVolumes returns an error if update.snapshot lists anything but a pool volume, or a volume that may still
// become one. old may be nil.
func (t *tx) checkSnapshotVolumes(old, j *Job) error {
	if !j.usesUpdateSnapshots() || t.next.isRollback(old, j) {
		return nil
	}

	for i := range j.TaskGroups {
		for _, name := range j.listedVolumes(&j.TaskGroups[i]) {
			if problem := t.snapshotVolumeProblem(j, name); problem != "" {
				return fmt.Errorf("register job %q: update.snapshot of group %q lists volume %q, which %s: %w", j.ID,
					j.TaskGroups[i].Name, name, problem, ErrConflict)
			}
		}
	}
	return nil
}

func (t *tx) snapshotVolumeProblem(j *Job, name string) string {
	key := t.next.VolumeKey(j.Namespace, name, false)
	switch v := t.next.Volume(key); {
	case v != nil && v.Pool != nil, t.next.ConvertsForJob(j, name):
		return ""
	case v != nil && v.Remote():
		return "is not a pool volume; remove it from the list"
	case t.next.VolumeExists(key):
		return fmt.Sprintf("is not a pool volume; remove it from the list, or run %s",
			wording.InlineCommand("volume convert", j.Namespace, name))
	}

	// A volume is created only when its first allocation is placed.
	jobs := slices.AppendSeq([]*Job{j}, maps.Values(t.incoming))
	for _, other := range slices.AppendSeq(jobs, t.next.Jobs()) {
		if other.Namespace == j.Namespace && other.mayGetPoolVolume(name) {
			return ""
		}
	}
	return "is not a pool volume, and no job creates it as one; correct the name, which is the source of a volume " +
		"block, or give that block a capacity"
}

// mayGetPoolVolume reports whether the job creates a pool volume of this name, or waits for a user to create a volume.
func (j *Job) mayGetPoolVolume(name string) bool {
	for _, g := range j.TaskGroups {
		for _, r := range g.Volumes {
			waits := !r.Create && r.Type == VolumeTypeHost
			if (r.CapacityMB > 0 || waits) && slices.Contains(r.Names(g.Count), name) {
				return true
			}
		}
	}
	return false
}
