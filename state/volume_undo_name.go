package state

import (
	"fmt"
	"strings"
	"time"
)

// UndoPrefix starts the name of every snapshot that keeps what a restore replaces. A node that receives only the prefix
// adds the time.
//
// The volumes of an allocation are replaced one after the other, so the leader chooses one name for all of them.
// Restoring the snapshot of that name on each undoes the restore. The state stores these names, so their form is fixed.
const UndoPrefix = "before-restore"

const undoBackupMark = "-backup-"

// UndoNameForSnapshot returns the name for the restore of a snapshot at a date, in Unix nanoseconds, and a Raft index.
func UndoNameForSnapshot(date int64, index uint64) string { return undoName(date, "-", index) }

// UndoNameForBackup is like UndoNameForSnapshot for the restore of a backup.
func UndoNameForBackup(date int64, index uint64) string { return undoName(date, undoBackupMark, index) }

func undoName(date int64, mark string, index uint64) string {
	return fmt.Sprint(UndoPrefix, time.Unix(0, date).UTC().Format("-20060102-150405"), mark, index)
}

// IsCompleteUndoName reports whether s is a whole name, and not only a prefix.
func IsCompleteUndoName(s string) bool { return strings.HasPrefix(s, UndoPrefix+"-") }

// IsUndoNameForBackup reports whether a name is from UndoNameForBackup.
func IsUndoNameForBackup(name string) bool {
	return IsCompleteUndoName(name) && strings.Contains(name, undoBackupMark)
}
