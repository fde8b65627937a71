package offsite

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// withoutNeeded removes the backups that advice names from a list of expired ones: that of an incomplete restore, and
// the last one to save a volume that cannot be saved now. Only it has the rest of the unit from the same time.
func withoutNeeded(snap *state.Snapshot, expired []*state.Backup) []*state.Backup {
	pending, repeated := map[string]bool{}, map[string]bool{}
	for o := range snap.VolumeOwners() {
		pending[o.Pending.Backup] = true
	}
	if all := snap.OwnBackups(); len(all) > 0 {
		for _, v := range all[len(all)-1].Volumes {
			repeated[v.Snapshot] = v.Error != ""
		}
	}

	lastSaved := func(v state.BackupVolume) bool { return v.Error == "" && repeated[v.Snapshot] }
	return slices.DeleteFunc(expired, func(b *state.Backup) bool {
		return pending[b.ID] || slices.ContainsFunc(b.Volumes, lastSaved)
	})
}
