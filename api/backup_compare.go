package api

import "context"

// BackupComparison is the result of comparing a new backup with the snapshots that it was taken from.
type BackupComparison struct {
	Backup string // its ID
	Equal  int    // pool volumes that equal their snapshots; BackupVerification.Errors has all others
	Live   int    // volumes that have no snapshot to compare with
}

// CompareBackup takes a backup, compares its pool volumes with the snapshots that it was taken from, and then does what
// VerifyBackups does. It fails if there is no pool volume. progress may be nil.
func (c *Client) CompareBackup(ctx context.Context, progress func(BackupProgress)) (*BackupVerification, error) {
	last, err := c.followBackup(ctx, "backup.compare", progress)
	return last.Verification, err
}
