package state

import (
	"slices"
	"time"
)

// OwnBackups is like Backups, but omits those that another copy of the cluster wrote.
func (s *Snapshot) OwnBackups() []*Backup {
	return slices.DeleteFunc(s.Backups(), func(b *Backup) bool { return b.Foreign })
}

// Selectable reports whether a restore to a time, or 0 for the newest backup, may use b. A foreign backup must be
// requested by the second of its start.
func (b *Backup) Selectable(at int64) bool {
	return !b.Foreign || at != 0 && at/int64(time.Second) == b.Time/int64(time.Second)
}
