package backupleader

import (
	"context"
	"errors"
	"io/fs"
	"path"

	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/restic"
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

	addKey := func(r *restic.Repository, ctx context.Context) error { return r.AddKey(ctx, code) }
	if err := s.changeKeys(ctx, l, addKey); err != nil {
		return err
	}
	err = s.update(ctx, l, func(next *state.BackupSettings) { next.Password, next.OldKeys = sealed, true })
	if err != nil {
		return err
	}

	l.code = code
	if err := s.changeKeys(ctx, l, (*restic.Repository).RemoveOtherKeys); err != nil {
		return err
	}
	return s.update(ctx, l, func(next *state.BackupSettings) { next.OldKeys = false })
}

// changeKeys calls change for each of the cluster's repositories. A replaced one need not open.
func (s *Service) changeKeys(ctx context.Context, l *location,
	change func(*restic.Repository, context.Context) error) error {
	all, err := backup.Repositories(ctx, l.store)
	if err != nil {
		return err
	}

	for i, repository := range all {
		if _, err := l.store.Size(ctx, path.Join(repository, "config")); errors.Is(err, fs.ErrNotExist) {
			continue
		}

		err := l.whileWriter().exclusively(ctx, repository, change)
		if replaced := i < len(all)-1; replaced {
			err = s.recordDamage(ctx, l, repository, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
