package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/state"
)

// ClusterRepository is the path of the cluster's first repository below the location.
const ClusterRepository = "cluster"

const (
	format       = 1
	manifestFile = "manifest.json"
	stateFile    = "state.snap"

	tag = "manifest"
	// These tags repeat fields of the backup, so that choosing one takes a single run of restic.
	idTag, timeTag, writerTag = "backup=", "started=", "writer="
)

// Manifest describes a backup.
type Manifest struct {
	Format       int // set by WriteManifest
	ClusterID    string
	Backup       state.Backup
	Passwords    map[string]string // by repository
	RecoveryCode string            // opens the state of this backup, even after a rotation
	Fenced       bool              `json:",omitempty"` // as in store.Marker
	AuditLogs    []string          `json:",omitempty"` // the files with the servers' audit logs; set by WriteManifest
}

// Row returns the backup as a cluster with a writer ID lists it. In its own history, only fenced writers are named.
func (m *Manifest) Row(writer string) *state.Backup {
	b := m.Backup
	if !m.Fenced && Inherits(writer, b.Writer) {
		b.Writer = ""
	}
	return &b
}

// ManifestEntry is a backup in a listing.
type ManifestEntry struct {
	Snapshot string
	ID       string
	Time     time.Time // of its start
	Writer   string

	repository string // set by Fetch
}

// WriteManifest saves a manifest with the state that writeState produces, and returns the ID of the snapshot. auditLogs
// are paths on the file system of r.TempDir, from which it removes them.
func WriteManifest(ctx context.Context, r *restic.Repository, m Manifest, writeState func(io.Writer) error,
	auditLogs ...string) (string, error) {
	m.Format, m.Backup.Snapshot, m.AuditLogs = format, "", nil
	for _, path := range auditLogs {
		m.AuditLogs = append(m.AuditLogs, filepath.Base(path))
	}
	data, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return "", err
	}

	dir, err := r.MkdirTemp()
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir) // the owner of TempDir removes what is left

	if err := os.WriteFile(filepath.Join(dir, manifestFile), append(data, '\n'), 0o600); err != nil {
		return "", err
	}
	if err := atomicfile.WriteFunc(filepath.Join(dir, stateFile), atomicfile.Options{}, writeState); err != nil {
		return "", fmt.Errorf("save the state: %w", err)
	}
	for _, path := range auditLogs {
		if err := os.Rename(path, filepath.Join(dir, filepath.Base(path))); err != nil {
			return "", fmt.Errorf("save the audit log: %w", err)
		}
	}

	started := time.Unix(0, m.Backup.Time).UTC().Format(time.RFC3339Nano)
	tags := []string{tag, idTag + m.Backup.ID, timeTag + started, writerTag + m.Backup.Writer}
	saved, err := r.Backup(ctx, restic.Source{Dir: dir, Tags: tags})
	return saved.Snapshot, err
}

// ListManifests returns the backups in the cluster's repository, oldest first.
func ListManifests(ctx context.Context, r *restic.Repository) ([]ManifestEntry, error) {
	snapshots, err := r.Snapshots(ctx, tag)
	return entriesOf(snapshots), err
}

func entriesOf(snapshots []restic.Snapshot) []ManifestEntry {
	var entries []ManifestEntry
	for _, s := range snapshots {
		if !slices.Contains(s.Tags, tag) {
			continue
		}

		e := ManifestEntry{Snapshot: s.ID, Time: s.Time}
		for _, t := range s.Tags {
			if id, ok := strings.CutPrefix(t, idTag); ok {
				e.ID = id
			} else if writer, ok := strings.CutPrefix(t, writerTag); ok {
				e.Writer = writer
			} else if started, err := time.Parse(timeTag+time.RFC3339Nano, t); err == nil {
				e.Time = started
			}
		}
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(a, b ManifestEntry) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.ID, b.ID))
	})
	return entries
}

// ReadManifest returns the manifest in a snapshot, with Backup.Snapshot set.
func ReadManifest(ctx context.Context, r *restic.Repository, snapshot string) (*Manifest, error) {
	var data bytes.Buffer
	if err := r.Dump(ctx, snapshot, manifestFile, &data); err != nil {
		return nil, err
	}

	var m Manifest
	err := json.Unmarshal(data.Bytes(), &m)
	if m.Format > format {
		return nil, fmt.Errorf("a newer version has written the backup in snapshot %.8s; upgrade Drover", snapshot)
	}
	if err != nil || m.Backup.ID == "" {
		return nil, fmt.Errorf("%w: snapshot %.8s has no valid manifest", restic.ErrDamaged, snapshot)
	}
	m.Backup.Snapshot = snapshot
	return &m, nil
}

// ReadState returns the state in a snapshot. Manifest.RecoveryCode unseals it.
func ReadState(ctx context.Context, r *restic.Repository, snapshot string) (*state.Snapshot, error) {
	var data bytes.Buffer
	if err := r.Dump(ctx, snapshot, stateFile, &data); err != nil {
		return nil, err
	}
	return state.ReadSnapshot(&data)
}
