package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/state"
)

// ErrRecoveryCode is returned when a recovery code does not open the cluster's repository.
var ErrRecoveryCode = errors.New("wrong recovery code")

// maxClockSkew is how far in the future the newest backup may be dated.
const maxClockSkew = 5 * time.Minute

// Fetched is what the restore of a cluster needs.
type Fetched struct {
	From    store.Config // with the location in its canonical form
	Code    string       // the recovery code that opens it
	Backup  *state.Backup
	Earlier []*state.Backup // the backups in State that have not expired
	State   *state.Snapshot // unsealed

	// Even the restore of an older backup takes the revocations and the audit logs from the newest readable one.
	AccessAsOf int64    // the time of that backup
	AuditLogs  [][]byte // an archive for each server
	Skipped    []error  // the revocations and audit logs that are damaged
}

// Fetch reads the newest backup that started no later than at, or the newest of all for the zero time. It writes
// nothing to the location.
func Fetch(ctx context.Context, from store.Config, code string, at time.Time) (*Fetched, error) {
	code, err := state.NormalizeRecoveryCode(code)
	if err != nil {
		return nil, err
	}
	s, err := store.Open(from)
	if err != nil {
		return nil, err
	}

	from.Location = s.String()
	f := &Fetched{From: from, Code: code}
	err = f.fetch(ctx, s, at)
	if errors.Is(err, restic.ErrPassword) {
		return nil, fmt.Errorf("%w: it does not open the backups at %s; if it has been rotated, use the newest one",
			ErrRecoveryCode, s)
	} else if err != nil {
		return nil, err
	}
	return f, nil
}

func (f *Fetched) fetch(ctx context.Context, s store.Store, at time.Time) error {
	marker, err := store.ReadMarker(ctx, s)
	unmarked := errors.Is(err, fs.ErrNotExist) || errors.Is(err, store.ErrMarker)
	if err != nil && !unmarked {
		return err
	}

	found, err := f.list(ctx, s)
	switch {
	case len(found.snapshots) == 0 && unmarked:
		return fmt.Errorf("%w: %s has no drover.json; use the path that `drover backup configure` was given",
			store.ErrLocation, s)
	case err != nil:
		return err
	case len(found.snapshots) == 0:
		return fmt.Errorf("%s has no backup", s)
	case unmarked && len(found.entries) > 0:
		if marker.Writer, err = inferWriter(found.entries, at); err != nil {
			return err
		}
	}

	chosen, err := choose(selectable(found.entries, marker.Writer, at), at, found.incomplete)
	if err == nil {
		err = checkUnambiguous(found.entries, chosen, marker.Writer, at)
	}
	if err != nil {
		return errors.Join(found.unopened, err)
	}
	var m *Manifest
	err = f.with(ctx, s, chosen.repository, func(ctx context.Context, r *restic.Repository) (err error) {
		m, f.State, err = readUnsealed(ctx, r, chosen.Snapshot)
		return err
	})
	if err != nil {
		return fmt.Errorf("read backup %s: %w; --at selects an earlier one", chosen.ID, err)
	}

	f.Backup = m.Row(m.Backup.Writer)
	f.Earlier = slices.DeleteFunc(f.State.Backups(), func(b *state.Backup) bool {
		return !slices.Contains(found.snapshots, b.Snapshot)
	})
	return f.readLatest(ctx, s, chosen, m, laterEntries(found.entries, chosen, marker.Writer, f.Earlier))
}

// listing is the content of all repositories of a cluster.
type listing struct {
	snapshots []string
	entries   []ManifestEntry // oldest first

	// These fields ignore damage that precedes the last repository with a readable backup.
	incomplete bool  // a snapshot is unreadable
	unopened   error // why a whole repository is unreadable
}

func (f *Fetched) list(ctx context.Context, s store.Store) (found listing, _ error) {
	repositories, err := Repositories(ctx, s)
	for _, name := range repositories {
		if err == nil {
			err = f.with(ctx, s, name, func(ctx context.Context, r *restic.Repository) error {
				return found.add(ctx, r, name)
			})
		}
		if restic.IsDamage(err) {
			found.incomplete, found.unopened, err = true, err, nil
		}
	}
	return found, err
}

func (l *listing) add(ctx context.Context, r *restic.Repository, name string) error {
	ids, err := r.SnapshotIDs(ctx)
	if err != nil || len(ids) == 0 {
		return err
	}
	l.snapshots = append(l.snapshots, ids...)

	readable, err := r.Snapshots(ctx, "")
	for _, e := range entriesOf(readable) {
		e.repository = name
		l.entries, l.incomplete, l.unopened = append(l.entries, e), false, nil
	}
	l.incomplete = l.incomplete || len(readable) < len(ids)
	return err
}

func (f *Fetched) with(ctx context.Context, s store.Store, repository string,
	work func(context.Context, *restic.Repository) error) error {
	cfg := rest.Config{Store: s, Repository: repository, Mode: rest.Read}
	return rest.Serve(ctx, cfg, func(ctx context.Context, url string) error {
		return work(ctx, &restic.Repository{URL: url, Password: f.Code})
	})
}

// choose selects from entries, oldest first. incomplete means that the repository also has unreadable snapshots.
func choose(entries []ManifestEntry, at time.Time, incomplete bool) (ManifestEntry, error) {
	if len(entries) == 0 {
		return ManifestEntry{}, errors.New("the location has no readable backup")
	}
	if incomplete && at.IsZero() {
		return ManifestEntry{}, fmt.Errorf("%w: an unreadable snapshot may be the newest backup; to restore "+
			"the newest readable one, add --at %s", restic.ErrDamaged, entries[len(entries)-1].ID)
	}
	if last := entries[len(entries)-1]; at.IsZero() && time.Until(last.Time) > maxClockSkew {
		return ManifestEntry{}, fmt.Errorf("backup %s is dated in the future, so it may not be the newest; check this "+
			"machine's clock, then add --at with that ID, or --at 1s for the newest backup up to now", last.ID)
	}

	for _, e := range slices.Backward(entries) {
		if at.IsZero() || !e.Time.After(at) {
			return e, nil
		}
	}
	return ManifestEntry{}, fmt.Errorf("no backup is as old as %s; the oldest is %s", at.UTC().Format(time.RFC3339),
		entries[0].ID)
}

func readUnsealed(ctx context.Context, r *restic.Repository, snapshot string) (*Manifest, *state.Snapshot, error) {
	var m *Manifest
	var sealed *state.Snapshot
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() (err error) {
		m, err = ReadManifest(ctx, r, snapshot)
		return err
	})
	both.Go(func() (err error) {
		sealed, err = ReadState(ctx, r, snapshot)
		return err
	})
	if err := both.Wait(); err != nil {
		return nil, nil, err
	}

	unsealed, err := sealed.Unsealed(m.RecoveryCode)
	return m, unsealed, err
}
