package backupleader

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func errReconfigured() error {
	return api.NewError(api.CodeConflict, "try again", "the backup settings were changed in the meantime")
}

// change applies a function to the stored settings, and commits the result unless it fails.
func (s *Service) change(ctx context.Context, edit func(*state.BackupSettings) error) error {
	s.changing.Lock()
	defer s.changing.Unlock()

	next := s.cfg.Store.Snapshot().BackupSettings()
	after := next.ModifyIndex
	if err := edit(&next); err != nil {
		return err
	}
	return s.cfg.Commit(ctx, state.SetBackupSettings{After: after, Settings: next, Time: s.cfg.Now()})
}

// update records the result of work at a location, unless the cluster has left it.
func (s *Service) update(ctx context.Context, l *location, edit func(*state.BackupSettings)) error {
	return s.change(ctx, func(next *state.BackupSettings) error {
		if next.Location != l.settings.Location {
			return errReconfigured()
		}
		edit(next)
		return nil
	})
}

// abandon ends the running operation and forgets the failures, which concern former settings.
func (s *Service) abandon() {
	s.mu.Lock()
	if s.interrupt != nil {
		s.interrupt(errReconfigured())
	}
	s.mu.Unlock()
	s.forgetFailures()
}

// leave removes what belongs to the current location. The secrets and the known damage stay, so that the cluster can
// return to it. to is the next location, or "".
func leave(s *state.BackupSettings, to string) {
	switchDamage(s, to)
	if s.Paused { // a restored cluster has the ID of the original's writer, and must not return as that writer
		s.Writer = backup.Successor(s.Writer)
	}
	if s.Location != "" { // its backups are no longer listed, so the next location gets time for its first
		s.Needed = nil
	}
	s.Location, s.Region, s.CACert = "", "", ""
	s.Credentials = state.SealedKey{}
	s.Paused, s.MarkerPending, s.PrunedAt = false, false, 0
	s.Verification.Time, s.Verification.Part = 0, 0
}

// Disable removes the location and its credentials from the settings, and records that the data needs no backup.
func (s *Service) Disable(ctx context.Context) error {
	snap := s.cfg.Store.Snapshot()
	canDecline := snap.Level() >= feature.BackupDefaults
	if settings := snap.BackupSettings(); settings.Location == "" && (settings.Declined || !canDecline) {
		return nil
	}

	err := s.change(ctx, func(next *state.BackupSettings) error {
		if next.Location != "" {
			leave(next, "")
		}
		next.Declined, next.Needed = canDecline, nil
		return nil
	})
	if err == nil {
		s.abandon()
	}
	return err
}

// Resume makes this cluster the one that writes to the location.
func (s *Service) Resume(ctx context.Context) error {
	var resumed *location
	err := s.change(ctx, func(next *state.BackupSettings) error {
		l, err := s.open(s.cfg.Store.Snapshot())
		if err != nil {
			return err
		}
		displaced, err := l.marker(ctx)
		isWriter := displaced.Writer == next.Writer && !next.Paused
		if err != nil || isWriter {
			return err
		}
		if err := s.findPassword(ctx, l, next); err != nil { // fail before displacing the other cluster
			return err
		}
		if err := l.suspectAll(ctx, next); err != nil {
			return err
		}

		resumed = l
		next.Writer = nextWriter(s.cfg.Store.Snapshot(), displaced, s.cfg.Clock())
		next.Paused, next.Since = false, s.cfg.Clock().UnixNano()
		return l.takeOver(ctx, next)
	})
	if err == nil && resumed != nil {
		s.startAt(ctx, resumed)
	}
	return userError(err)
}

// startAt lists the backups that a location already has. If that fails, it is repeated after the next backup.
func (s *Service) startAt(ctx context.Context, l *location) {
	s.abandon()
	s.record(opPrune, s.syncBackups(ctx, l))
}

// Configure tests a location and stores the settings. Without credentials, it keeps the stored ones.
func (s *Service) Configure(ctx context.Context, wanted api.BackupSettings, given *api.BackupCredentials) error {
	parsed, err := store.Parse(wanted.Location)
	if err != nil {
		return api.NewError(api.CodeInvalid, "", "%s", err)
	}
	if _, err := restic.Find(); err != nil {
		return userError(fmt.Errorf("on the leader, at %s: %w", s.cfg.Gateway, err))
	}

	var l *location
	var moved bool
	err = s.change(ctx, func(next *state.BackupSettings) (err error) {
		if err := s.cfg.Store.Snapshot().CheckBackupLocation(parsed.String()); err != nil {
			return err // before anything is written there
		}

		moved = next.Location != parsed.String()
		newEndpoint := moved || next.CACert != wanted.CACert
		if newEndpoint && parsed.Dir == "" && given == nil {
			return errReconfigured()
		}

		if moved {
			leave(next, parsed.String())
		}
		if moved || next.Every != wanted.Every {
			next.Since = s.cfg.Clock().UnixNano()
		}
		if next.Retention != wanted.Retention {
			next.PrunedAt = 0 // the user may need the space today
		}
		next.Location, next.Region, next.CACert = parsed.String(), wanted.Region, wanted.CACert
		next.Every, next.Retention, next.UploadLimit = wanted.Every, wanted.Retention, wanted.UploadLimit
		next.Declined = false

		if l, err = s.openWith(s.cfg.Store.Snapshot(), *next, given); err != nil {
			return err
		}
		if err := s.accept(ctx, l, next, moved); err != nil || given == nil {
			return err
		}
		text, _ := json.Marshal(given) // two strings
		next.Credentials, err = s.cfg.Seal(ctx, state.SealedBackupCredentials, text)
		return err
	})

	s.applyLimit()
	switch {
	case err != nil:
		return userError(err)
	case moved:
		s.startAt(ctx, l)
	default:
		s.retryNow()
	}
	return nil
}

// applyLimit makes all uploads follow the stored limit.
func (s *Service) applyLimit() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limit.Set(s.cfg.Store.Snapshot().BackupSettings().UploadLimit)
}

// accept tests a location and, if it is new to the settings, prepares it.
func (s *Service) accept(ctx context.Context, l *location, next *state.BackupSettings, moved bool) error {
	if moved && s.cfg.Store.Snapshot().Passive() {
		return api.NewError(api.CodeConflict, "unless this is a rehearsal, run `drover backup resume` first",
			"a passive cluster cannot claim a backup location")
	}

	writer, err := l.writer(ctx)
	switch {
	case err != nil:
		return err
	case writer == "" && !moved:
		return l.errEmptied()
	case next.Paused: // it must not write, and may have read-only credentials
		return nil
	}

	used := writer != "" || l.hasClusterRepository(ctx)
	if err := l.probe(ctx, used); err != nil || !moved {
		return err
	}
	if err := l.suspectAll(ctx, next); err != nil {
		return err
	}
	if !used {
		next.Verification.Suspects = without(next.Verification.Suspects, []string{clusterRepository})
		return s.initialize(ctx, l, next)
	}

	_, stored, err := l.lastUsed(ctx)
	switch {
	case writer != "" && err != nil:
		return err
	case writer != "" && len(stored) == 0: // an earlier attempt, or settings under which no backup was taken
		if err := s.initialize(ctx, l, next); err != nil {
			return err
		}
		return s.findPassword(ctx, l, next)
	}
	return s.reuse(ctx, l, next, writer)
}

// initialize claims an unused location and creates the cluster's repository.
func (s *Service) initialize(ctx context.Context, l *location, next *state.BackupSettings) (err error) {
	if l.seed == nil { // sealing also gives an open cluster its recovery code
		l.seed, next.Writer = []byte(rand.Text()+rand.Text()), rand.Text()
		if next.Seed, err = s.cfg.Seal(ctx, state.SealedBackupSeed, l.seed); err != nil {
			return err
		}
	}

	next.Verification.Errors = nil
	l.code, next.OldKeys = s.cfg.Store.Snapshot().RecoveryCode(), false
	if next.Password, err = s.cfg.Seal(ctx, state.SealedBackupPassword, []byte(l.code)); err != nil {
		return err
	}
	if err := l.writeMarker(ctx, next.Writer); err != nil {
		return err
	}
	return l.exclusively(ctx, clusterRepository, (*restic.Repository).Init)
}

// reuse returns to a location that has backups. They are paused if another copy of the cluster is its writer.
func (s *Service) reuse(ctx context.Context, l *location, next *state.BackupSettings, writer string) error {
	if l.seed == nil {
		return fmt.Errorf("%w: %s has backups whose keys this cluster lacks; choose another prefix or directory",
			store.ErrLocation, l.store)
	}
	if err := s.findPassword(ctx, l, next); err != nil {
		return err
	}

	if writer == "" { // nothing is known about the last writer
		next.Writer = backup.SuccessorOfUnrelated(next.Writer)
		return l.takeOver(ctx, next)
	}
	next.Paused = writer != next.Writer
	return nil
}

// findPassword sets the password to the stored or the current recovery code, whichever opens the cluster's repository.
func (s *Service) findPassword(ctx context.Context, l *location, next *state.BackupSettings) error {
	repository, _, err := l.lastUsed(ctx)
	if err != nil {
		return err
	}

	for _, code := range []string{l.code, s.cfg.Store.Snapshot().RecoveryCode()} {
		l.code = code
		err := l.with(ctx, repository, rest.Read, func(ctx context.Context, r *restic.Repository) error {
			_, err := r.Snapshots(ctx, "")
			return err
		})
		if err == nil {
			next.Password, err = s.cfg.Seal(ctx, state.SealedBackupPassword, []byte(code))
		}
		if !errors.Is(err, restic.ErrPassword) {
			return err
		}
	}
	return fmt.Errorf("the backups at %s have another recovery code; configure another prefix or directory", l.store)
}
