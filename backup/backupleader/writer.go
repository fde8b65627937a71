package backupleader

import (
	"slices"

	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/state"
)

// rowOf returns the row that lists a backup in a cluster, or nil for nil.
func rowOf(snap *state.Snapshot, b *state.Backup) *state.Backup {
	if b == nil {
		return nil
	}

	row := *b
	row.Foreign = !backup.Inherits(snap.BackupSettings().Writer, b.Writer) || isOfOldCopy(snap, b)
	return &row
}

// isOfOldCopy reports whether an earlier release wrote a backup after this cluster had reached feature level 6.
func isOfOldCopy(snap *state.Snapshot, b *state.Backup) bool {
	return b.Writer == "" && slices.ContainsFunc(snap.OwnBackups(), func(own *state.Backup) bool {
		return own.Writer != "" && own.Time < b.Time
	})
}
