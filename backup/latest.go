package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/state"
)

// AuditFile returns the name of the file with a server's audit log.
func AuditFile(serverID string) string { return "audit-" + serverID + ".jsonl.gz" }

// laterEntries returns the backups that have followed chosen in its history, newest first. writer is the location's.
// known lists the backups that preceded chosen, whatever their dates.
func laterEntries(
	entries []ManifestEntry, chosen ManifestEntry, writer string, known []*state.Backup,
) (later []ManifestEntry) {
	if !Inherits(writer, chosen.Writer) { // another copy of the cluster has taken the location
		writer = chosen.Writer
	}

	for _, e := range slices.Backward(entries) {
		precedes := slices.ContainsFunc(known, func(b *state.Backup) bool { return b.Snapshot == e.Snapshot })
		if e.Time.After(chosen.Time) && Inherits(writer, e.Writer) && !precedes {
			later = append(later, e)
		}
	}
	return later
}

// readLatest takes what a restore must not roll back from the newest readable backup: the revocations and the audit
// log. m is the manifest of chosen.
func (f *Fetched) readLatest(
	ctx context.Context, s store.Store, chosen ManifestEntry, m *Manifest, later []ManifestEntry,
) error {
	f.AccessAsOf = f.Backup.Time
	for _, e := range later {
		var newer *Manifest
		var snap *state.Snapshot
		err := f.with(ctx, s, e.repository, func(ctx context.Context, r *restic.Repository) (err error) {
			newer, snap, err = readUnsealed(ctx, r, e.Snapshot)
			return err
		})
		if err != nil {
			if err := f.skipDamaged("the revocations in backup "+e.ID, err); err != nil {
				return err
			}
			continue
		}

		f.State = f.State.WithRevocations(snap)
		f.AccessAsOf, chosen, m = newer.Backup.Time, e, newer
		if time.Until(e.Time) <= maxClockSkew { // one that is dated in the future may not be the newest
			break
		}
	}

	for _, name := range m.AuditLogs {
		var archive bytes.Buffer
		err := f.with(ctx, s, chosen.repository, func(ctx context.Context, r *restic.Repository) error {
			return r.Dump(ctx, chosen.Snapshot, name, &archive)
		})
		if err == nil {
			f.AuditLogs = append(f.AuditLogs, archive.Bytes())
		} else if err := f.skipDamaged("an audit log in backup "+chosen.ID, err); err != nil {
			return err
		}
	}
	return nil
}

// skipDamaged records damage, which may be why an older backup is restored. It returns other errors, because another
// attempt may succeed.
func (f *Fetched) skipDamaged(what string, err error) error {
	err = fmt.Errorf("cannot read %s: %w", what, err)
	if !restic.IsDamage(err) && !errors.Is(err, state.ErrCorrupt) {
		return err
	}
	f.Skipped = append(f.Skipped, err)
	return nil
}
