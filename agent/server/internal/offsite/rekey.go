package offsite

import (
	"context"

	"github.com/drover-io/drover/internal/backup/restic"
	"github.com/drover-io/drover/state"
)

// codeLags reports whether the current recovery code may not be the only one that opens the cluster's repository.
func codeLags(snap *state.Snapshot) bool {
	settings := snap.BackupSettings()
	if !writes(settings) {
		return false
	}

	code, err := unseal(snap, state.SealedBackupPassword, settings.Password)
	return err != nil || settings.OldKeys || string(code) != snap.RecoveryCode()
}

// rekey makes the current recovery code the only key of the cluster's repository. The stored password opens the
// repository after every step.
func (s *Service) rekey(ctx context.Context, l *location) error {
	code := s.cfg.Store.Snapshot().RecoveryCode()
	sealed, err := s.cfg.Seal(ctx, state.SealedBackupPassword, []byte(code))
	if err != nil {
		return err
	}

	return l.exclusively(ctx, clusterRepository, func(r *restic.Repository, ctx context.Context) error {
		if err := r.AddKey(ctx, code); err != nil {
			return err
		}
		err := s.update(ctx, l, func(next *state.BackupSettings) { next.Password, next.OldKeys = sealed, true })
		if err != nil {
			return err
		}

		r.Password = code
		if err := r.RemoveOtherKeys(ctx); err != nil {
			return err
		}
		return s.update(ctx, l, func(next *state.BackupSettings) { next.OldKeys = false })
	})
}
