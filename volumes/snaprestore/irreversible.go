package snaprestore

import (
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// Irreversible reports whether the old version of a group must not start again after the new one, unless its data is
// restored. It would run on migrated data, or repeat a migration. The answer depends only on the job's settings, and
// not on who has submitted the version.
func Irreversible(j *state.Job, g *state.TaskGroup) bool {
	if updatesImages(g) { // the rollback that this implies overrides no_fallback
		return g.KeepsData() || j.AwaitsCompletion(g.Name)
	}
	return (g.Update.NoFallback && !g.Update.FallBackTogether) || g.MayComplete()
}

// KeptGroups returns the groups that must not return to the stable version if only the restored groups get their data.
// A rollback with a restore leaves them at the failed version. A rollback without one does not happen.
func KeptGroups(snap *state.Snapshot, j, stable *state.Job, restored []string) (kept []string) {
	// An auto_revert that the user has written returns all groups, except those that are updated unattended.
	overridden := slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		return g.Update.AutoRevert && !updatesImages(&g)
	})

	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		returns := (overridden && !updatesImages(g)) || slices.Contains(restored, g.Name)
		changed := stable.Group(g.Name) != nil && !state.SameWork(stable, j, g.Name)
		if !returns && changed && ranIrreversibly(snap, j, stable, g) {
			kept = append(kept, g.Name)
		}
	}
	return kept
}

// ranIrreversibly reports whether a group has been placed with other tasks since the stable version, and either is
// Irreversible, has completed, or keeps data in the VOLUME of an image.
func ranIrreversibly(snap *state.Snapshot, j, stable *state.Job, g *state.TaskGroup) bool {
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup != g.Name || a.JobVersion <= stable.Version || a.CreateIndex < j.CreateIndex {
			continue
		}
		if v := snap.JobVersion(j.Namespace, j.ID, a.JobVersion); v != nil && state.SameWork(stable, v, g.Name) {
			continue
		}

		completed := snap.Exited(a) && a.ClientStatus == state.ClientComplete
		if Irreversible(j, g) || completed || imagevolume.Kept(a) {
			return true
		}
	}
	return false
}

func updatesImages(g *state.TaskGroup) bool { return g.Update.NewerImages == state.NewerImagesAuto }
