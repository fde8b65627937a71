package backupleader

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// Operations, as they appear in the progress, in conditions and in metrics.
const (
	opBackup = "backup"
	opPrune  = "prune"
	opVerify = "verify"
	opRekey  = "rekey"
)

// Operations returns the arguments of Config.Failed.
func Operations() []string { return []string{opBackup, opPrune, opVerify, opRekey} }

const (
	checkInterval = time.Second
	firstRetry    = 30 * time.Second
	maxRetry      = 15 * time.Minute
)

// outcome is the response to a user's request.
type outcome[T any] struct {
	value T
	err   error
}

// failure is the last result of an operation that has not succeeded since.
type failure struct {
	message string
	at      int64         // cluster time
	delay   time.Duration // before the next attempt
}

// Run takes backups and maintains the location until ctx is canceled.
func (s *Service) Run(ctx context.Context) error {
	defer close(s.stopped)
	defer s.forgetFailures()
	tick := time.NewTimer(checkInterval)
	defer tick.Stop()

	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-tick.C:
			tick.Reset(pause.Align(checkInterval))
			s.noteData(ctx)
			s.step(ctx)
		case reply := <-s.creates:
			b, err := s.backUp(ctx, true)
			reply <- outcome[*state.Backup]{b, err}
			if err == nil {
				s.maintain(ctx, b)
			}
		case reply := <-s.verifies:
			err := s.perform(ctx, opVerify, s.verifyAll)
			reply <- outcome[state.BackupVerification]{s.cfg.Store.Snapshot().BackupSettings().Verification, err}
		}
	}
	return ctx.Err()
}

// step does the work that is due. perform records the errors.
func (s *Service) step(ctx context.Context) {
	if retry, _ := s.retryAt(opRekey); codeLags(s.cfg.Store.Snapshot()) && !s.cfg.Clock().Before(retry) {
		_ = s.perform(ctx, opRekey, s.rekey)
	}

	if next := s.next(); next.IsZero() || s.cfg.Clock().Before(next) {
		return
	}
	if b, err := s.backUp(ctx, false); err == nil {
		s.maintain(ctx, b)
	}
}

// next returns the time of the next scheduled backup, or the zero time.
func (s *Service) next() time.Time {
	snap := s.cfg.Store.Snapshot()
	settings, backups := snap.BackupSettings(), snap.OwnBackups()
	due := nextBackup(settings, backups, s.cfg.Clock())
	if due.IsZero() {
		return due
	}

	if repair := repairDue(snap, s.cfg.Clock()); !repair.IsZero() && repair.Before(due) {
		due = repair
	}
	if retry, failed := s.retryAt(opBackup); failed {
		due = retry
	}
	if earliest := s.lastPostponed().Add(settings.Every); due.Before(earliest) {
		return earliest
	}
	return due
}

func (s *Service) retryAt(operation string) (at time.Time, failed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	f, failed := s.failures[operation]
	if !failed {
		return time.Time{}, false
	}
	return s.dateOf(f.at).Add(f.delay), true
}

// dateOf converts a cluster time by the present date, so that waits are unaffected by its changes. 0 is the zero time.
func (s *Service) dateOf(at int64) time.Time {
	if at == 0 {
		return time.Time{}
	}
	return s.cfg.Clock().Add(time.Duration(at - s.cfg.Now()))
}

// retryNow ends the delays after failures.
func (s *Service) retryNow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for operation, f := range s.failures {
		f.delay = 0
		s.failures[operation] = f
	}
}

func (s *Service) backUp(ctx context.Context, manual bool) (b *state.Backup, err error) {
	if codeLags(s.cfg.Store.Snapshot()) {
		_ = s.perform(ctx, opRekey, s.rekey) // a backup under the old code is better than none
	}

	cancels := s.cancelCount()
	b, full, err := s.backUpOrFree(ctx, manual)
	if full && manual && s.cancelCount() == cancels { // the schedule has its own retries
		b, _, err = s.backUpOrFree(ctx, manual)
	}
	return b, err
}

// backUpOrFree takes a backup. If the location is full, it deletes what has expired and what the attempt has uploaded.
func (s *Service) backUpOrFree(ctx context.Context, manual bool) (b *state.Backup, full bool, err error) {
	err = s.perform(ctx, opBackup, func(ctx context.Context, l *location) (err error) {
		b, err = s.take(ctx, l, manual)
		err = l.explainUnreachable(ctx, err)
		full = errors.Is(err, store.ErrFull)
		if full && followsUnfenced(s.cfg.Store.Snapshot(), s.cfg.Clock()) {
			return fmt.Errorf("%w; for a day after a takeover, data that the former writer may be pruning is "+
				"neither reused nor deleted", err)
		}
		return err
	})
	if full {
		s.expireNow(ctx, true)
	}
	return b, full, err
}

// maintain does the work that is due after a backup. perform records the errors.
func (s *Service) maintain(ctx context.Context, after *state.Backup) {
	settings := s.cfg.Store.Snapshot().BackupSettings()
	verified := settings.Verification.Time
	if after.Manual { // its user may be about to take another, or to restore it
		verified = max(verified, settings.Since)
	}

	if _, failed := s.retryAt(opVerify); failed || dailyDue(verified, s.cfg.Clock()) {
		_ = s.perform(ctx, opVerify, s.verifyPart)
	}
	s.expireIfDue(ctx)
}

func (s *Service) expireIfDue(ctx context.Context) {
	snap, now := s.cfg.Store.Snapshot(), s.cfg.Clock()
	settings := snap.BackupSettings()

	_, failed := s.retryAt(opPrune)
	hasExpired := len(deletable(snap, now)) > 0
	if failed || hasExpired || dailyDue(max(settings.PrunedAt, settings.Since), now) {
		s.expireNow(ctx, dailyDue(settings.PrunedAt, now))
	}
}

func (s *Service) expireNow(ctx context.Context, prune bool) {
	_ = s.perform(ctx, opPrune, func(ctx context.Context, l *location) error {
		return s.pruning.run(ctx, func(ctx context.Context) error { return s.expire(ctx, l, prune) })
	})
}

// perform runs an operation at the location, and records its result. The error is for the user who requested it.
func (s *Service) perform(term context.Context, operation string, work func(context.Context, *location) error) error {
	ctx, cancel := context.WithCancelCause(term)
	defer cancel(nil)
	s.setRunning(cancel, &api.BackupProgress{Operation: operation, Started: s.cfg.Clock().UnixNano()})
	defer s.setRunning(nil, nil)

	snap, readOnly := s.cfg.Store.Snapshot(), operation == opVerify
	switch settings := snap.BackupSettings(); {
	case settings.Location == "":
		return errNotConfigured()
	case settings.Paused && !readOnly:
		return api.NewError(api.CodeConflict, "if this cluster replaces the original, run `drover backup resume`",
			"backups are paused, because another copy of this cluster may be writing to the location")
	}

	s.applyLimit()
	l, err := s.open(snap)
	if err == nil {
		err = s.fence.wait(ctx)
	}
	if err == nil {
		err = s.checkWriter(ctx, l)
	}
	if err == nil {
		err = work(ctx, l)
	}

	switch {
	case err != nil && term.Err() != nil:
		return api.NewError(api.CodeUnavailable, "try again", "the server lost the leadership before it had finished")
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	}
	s.record(operation, err)
	return userError(err)
}

func errNotConfigured() error {
	return api.NewError(api.CodeConflict, "set one with `drover backup configure`", "no backup location is configured")
}

// userError makes the API show an error's text. Its code keeps clients from repeating the request.
func userError(err error) error {
	if _, typed := errors.AsType[*api.Error](err); typed || err == nil || errors.Is(err, state.ErrConflict) {
		return err
	}
	return api.NewError(api.CodeConflict, "", "%s", err)
}

func (s *Service) setRunning(interrupt context.CancelCauseFunc, p *api.BackupProgress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.interrupt, s.progress = interrupt, p
}

// advance changes the progress of the running operation.
func (s *Service) advance(change func(*api.BackupProgress)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(s.progress)
}

// record raises or clears the condition of an operation.
func (s *Service) record(operation string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.cfg.Conditions.Observe(state.ConditionBackupFailing, operation, nil) // a raised condition keeps its message
	if err == nil {
		delete(s.failures, operation)
		return
	}

	what := map[string]string{
		opBackup: "take a backup", opPrune: "delete expired backups", opVerify: "verify the backups",
		opRekey: "apply the new recovery code to the backups",
	}[operation]
	f := failure{message: "cannot " + what + ": " + err.Error(), at: s.cfg.Now()}
	f.delay = min(max(firstRetry, 2*s.failures[operation].delay), maxRetry)
	if every := s.cfg.Store.Snapshot().BackupSettings().Every; every > 0 {
		f.delay = min(f.delay, every)
	}
	s.failures[operation] = f

	s.cfg.Conditions.Observe(state.ConditionBackupFailing, operation, errors.New(f.message))
	s.cfg.Failed(operation)
	s.cfg.Log.Warn("an operation at the backup location failed", "operation", operation, "error", err)
}

func (s *Service) forgetFailures() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.failures)
	s.cfg.Conditions.Retain(state.ConditionBackupFailing)
}

// Create waits for a backup that starts after the call. Once started, it continues if ctx ends.
func (s *Service) Create(ctx context.Context) (*state.Backup, error) {
	return submit(ctx, s.creates, s.stopped)
}

// Verify reads all stored data and commits the result.
func (s *Service) Verify(ctx context.Context) (state.BackupVerification, error) {
	return submit(ctx, s.verifies, s.stopped)
}

func submit[T any](ctx context.Context, queue chan chan outcome[T], stopped chan struct{}) (none T, _ error) {
	reply := make(chan outcome[T], 1)
	select {
	case queue <- reply:
	case <-stopped:
		return none, api.ErrNotLeader
	case <-ctx.Done():
	}

	select {
	case o := <-reply:
		return o.value, o.err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// Activity returns the running operation or nil, the time of the next scheduled backup or 0, and what is failing.
func (s *Service) Activity() (progress *api.BackupProgress, next int64, failing string) {
	if at := s.next(); !at.IsZero() {
		next = at.UnixNano()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.progress != nil && s.progress.Operation != opRekey {
		progress = new(*s.progress)
	}

	var messages []string
	for _, operation := range slices.Sorted(maps.Keys(s.failures)) {
		messages = append(messages, s.failures[operation].message)
	}
	return progress, next, strings.Join(messages, "; ")
}
