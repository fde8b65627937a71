package backupleader

import (
	"slices"

	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/state"
)

// withoutNeeded removes the backups that advice names from a list of expired ones: that of an incomplete restore, and
// the last one to save a volume that cannot be saved now. Only it has the rest of the unit from the same time. It
// also removes those of lastConsistent.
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
	expired = slices.DeleteFunc(expired, func(b *state.Backup) bool {
		return pending[b.ID] || slices.ContainsFunc(b.Volumes, lastSaved)
	})

	consistent := lastConsistent(snap.OwnBackups(), expired)
	return slices.DeleteFunc(expired, func(b *state.Backup) bool { return consistent[b.ID] })
}

// lastConsistent returns the IDs of the backups with the newest consistent copy of a volume, if a newer backup that
// stays has an inconsistent one.
func lastConsistent(all, expired []*state.Backup) map[string]bool {
	ids := map[string]bool{}
	wanted, found := map[string]bool{}, map[string]bool{} // by the first repository of a volume

	for _, b := range slices.Backward(all) {
		stays := !slices.Contains(expired, b)
		for _, v := range b.Volumes {
			switch volume := backup.OriginalRepository(v.Repository); {
			case found[volume]:
			case v.Inconsistent != "":
				wanted[volume] = wanted[volume] || stays
			case v.Consistent() && v.Error == "":
				found[volume] = stays || wanted[volume]
				ids[b.ID] = ids[b.ID] || wanted[volume]
			}
		}
	}
	return ids
}
