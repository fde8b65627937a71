package apiserver

import (
	"context"

	"github.com/drover-io/drover/api"
)

// backupComparer is an optional part of Backups.
type backupComparer interface {
	// Compare takes a backup, and returns an entry for each pool volume that is not known to equal its snapshot.
	Compare(ctx context.Context) (*api.BackupComparison, []api.BackupVerifyError, error)
}

// compareBackup also verifies the stored data, because nodes compare only its hashes.
func compareBackup(ctx context.Context, b *Backend) (api.BackupUpdate, error) {
	comparer, ok := b.Backups.(backupComparer)
	if !ok {
		return api.BackupUpdate{}, api.NewError(api.CodeConflict, "", "this server cannot compare backups")
	}
	comparison, failed, err := comparer.Compare(ctx)
	if err != nil {
		return api.BackupUpdate{}, err
	}

	result, err := verifyBackups(ctx, b)
	if v := result.Verification; v != nil {
		v.Comparison, v.Errors = comparison, append(failed, v.Errors...)
	}
	return result, err
}
