package backupapi

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// preferConsistent replaces an inconsistent choice with the newest consistent one, and says which it uses.
func (c chooser) preferConsistent(newest Choice) Choice {
	i := slices.IndexFunc(newest.Restores, func(r state.StartRestore) bool { return r.From.Inconsistent != "" })
	if i < 0 {
		return warnOfUnchecked(newest)
	}

	id := newest.Restores[i].Backup
	fault := fmt.Sprintf("volume %s may be inconsistent in backup %s", newest.Restores[i].From.Name, id)
	if !c.names(id) {
		c.onlyConsistent = true
		if earlier, err := c.newest(); err == nil {
			earlier.Warnings = append(earlier.Warnings, fmt.Sprintf("%s, so the newest consistent backup, %s, is "+
				"used; for the newer data, add --at %s", fault, earlier.Restores[0].Backup, id))
			return earlier
		}
	}

	newest.Warnings = append(newest.Warnings, fault+", because files changed while they were read; check the data "+
		"before you rely on it")
	return newest
}

// names reports whether the request selects a backup by the second of its start, as its ID does.
func (c chooser) names(id string) bool {
	return c.req.At != 0 && slices.ContainsFunc(c.snap.Backups(), func(b *state.Backup) bool {
		return b.ID == id && b.Time/int64(time.Second) == c.req.At/int64(time.Second)
	})
}

// warnOfUnchecked adds a warning for each directory that was saved below feature level 8.
func warnOfUnchecked(choice Choice) Choice {
	for _, r := range choice.Restores {
		if r.From.Live {
			choice.Warnings = append(choice.Warnings, fmt.Sprintf("backup %s does not record whether volume %s "+
				"changed while it was read; check the data before you rely on it", r.Backup, r.From.Name))
		}
	}
	return choice
}

// Inconsistencies returns an entry for each inconsistent volume of the newest backup. Reading the stored data cannot
// reveal them.
func Inconsistencies(snap *state.Snapshot) (all []api.BackupVerifyError) {
	backups := snap.OwnBackups()
	if len(backups) == 0 {
		return nil
	}

	newest := backups[len(backups)-1]
	for _, v := range newest.Volumes {
		if v.Inconsistent != "" {
			all = append(all, api.BackupVerifyError{Repository: v.Repository, Namespace: namespaceOf(v), Volume: v.Name,
				Error: fmt.Sprintf("it may be inconsistent in backup %s: %s", newest.ID, v.Inconsistent)})
		}
	}
	return all
}
