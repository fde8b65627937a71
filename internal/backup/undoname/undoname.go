package undoname

import (
	"fmt"
	"strings"
	"time"
)

// Prefix starts every name. A node that receives only the prefix adds the time.
const Prefix = "before-restore"

const backupMark = "-backup-"

// ForSnapshot returns the name for the restore of a snapshot at a date, in Unix nanoseconds, and a Raft index.
func ForSnapshot(date int64, index uint64) string { return format(date, "-", index) }

// ForBackup is like ForSnapshot for the restore of a backup.
func ForBackup(date int64, index uint64) string { return format(date, backupMark, index) }

func format(date int64, mark string, index uint64) string {
	return fmt.Sprint(Prefix, time.Unix(0, date).UTC().Format("-20060102-150405"), mark, index)
}

// IsComplete reports whether s is a whole name, and not only a prefix.
func IsComplete(s string) bool { return strings.HasPrefix(s, Prefix+"-") }

// IsForBackup reports whether a name is from ForBackup.
func IsForBackup(name string) bool { return IsComplete(name) && strings.Contains(name, backupMark) }
