package backupmanifest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/internal/backup/rest"
	"github.com/drover-io/drover/internal/backup/restic"
	"github.com/drover-io/drover/internal/backup/store"
	"github.com/drover-io/drover/state"
)

// ErrRecoveryCode is returned when a recovery code does not open the cluster's repository.
var ErrRecoveryCode = errors.New("wrong recovery code")

// Fetched is what the restore of a cluster needs.
type Fetched struct {
	From    store.Config // with the location in its canonical form
	Code    string       // the recovery code that opens it
	Backup  *state.Backup
	Earlier []*state.Backup // the backups in State that have not expired
	State   *state.Snapshot // unsealed

	writer string // of the location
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
	marker, err := store.ReadMarker(ctx, s)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s has no drover.json; use the path that `drover backup configure` was given",
			store.ErrLocation, s)
	} else if err != nil {
		return nil, err
	}

	from.Location = s.String()
	f := &Fetched{From: from, Code: code, writer: marker.Writer}
	cfg := rest.Config{Store: s, Repository: Repository, Mode: rest.Read}
	err = rest.Serve(ctx, cfg, func(ctx context.Context, url string) error {
		return f.fetch(ctx, &restic.Repository{URL: url, Password: code}, at)
	})
	if errors.Is(err, restic.ErrPassword) {
		return nil, fmt.Errorf("%w: it does not open the backups at %s; if it has been rotated, use the newest one",
			ErrRecoveryCode, s)
	} else if err != nil {
		return nil, err
	}
	return f, nil
}

func (f *Fetched) fetch(ctx context.Context, r *restic.Repository, at time.Time) error {
	ids, err := r.SnapshotIDs(ctx)
	if err != nil {
		return err
	}
	if len(ids) == 0 {
		return fmt.Errorf("%s has no backup", f.From.Location)
	}
	readable, err := r.Snapshots(ctx, "")
	if err != nil {
		return err
	}

	chosen, err := choose(selectable(entriesOf(readable), f.writer, at), at, len(readable) < len(ids))
	if err != nil {
		return err
	}
	if err := f.read(ctx, r, chosen.Snapshot); err != nil {
		return fmt.Errorf("read backup %s: %w; --at selects an earlier one", chosen.ID, err)
	}

	f.Earlier = slices.DeleteFunc(f.State.Backups(), func(b *state.Backup) bool {
		return !slices.Contains(ids, b.Snapshot)
	})
	return nil
}

// choose selects from entries, oldest first. incomplete means that the repository also has unreadable snapshots.
func choose(entries []Entry, at time.Time, incomplete bool) (Entry, error) {
	if len(entries) == 0 {
		return Entry{}, errors.New("the location has no readable backup")
	}
	if incomplete && at.IsZero() {
		return Entry{}, fmt.Errorf("%w: an unreadable snapshot may be the newest backup; to restore the newest "+
			"readable one, add --at %s", restic.ErrDamaged, entries[len(entries)-1].ID)
	}

	for _, e := range slices.Backward(entries) {
		if at.IsZero() || !e.Time.After(at) {
			return e, nil
		}
	}
	return Entry{}, fmt.Errorf("no backup is as old as %s; the oldest is %s", at.UTC().Format(time.RFC3339),
		entries[0].ID)
}

func (f *Fetched) read(ctx context.Context, r *restic.Repository, snapshot string) (err error) {
	var m *Manifest
	var sealed *state.Snapshot
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() (err error) {
		m, err = Read(ctx, r, snapshot)
		return err
	})
	both.Go(func() (err error) {
		sealed, err = ReadState(ctx, r, snapshot)
		return err
	})
	if err := both.Wait(); err != nil {
		return err
	}

	f.Backup = &m.Backup
	f.State, err = sealed.Unsealed(m.RecoveryCode)
	return err
}
