package agent

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// scheduledFile is a scheduled snapshot.
type scheduledFile struct {
	path  string
	taken time.Time // rounded down to a second
}

// keepRevocations applies the revocations of the scheduled snapshots that are next to the restored file, or that this
// server has taken. ownCode is the recovery code that the server has stored, which may be newer.
func (a *Agent) keepRevocations(saved *state.Snapshot, path, ownCode string) *state.Snapshot {
	saved, source := withScheduledRevocations(saved, []string{filepath.Dir(path), a.cfg.BackupDir()},
		[]string{saved.RecoveryCode(), ownCode})
	if source != "" {
		a.log.Info("applied the revocations of the newest scheduled snapshot", "file", source)
	}
	return saved
}

// withScheduledRevocations returns the state of a snapshot file without the access that the newest scheduled snapshot
// in dirs has withdrawn, and the path of that snapshot or "". It ignores those that are damaged or another cluster's,
// and those that none of the recovery codes opens.
func withScheduledRevocations(saved *state.Snapshot, dirs, codes []string) (*state.Snapshot, string) {
	// A snapshot from before the last change lacks tokens that were never revoked. The state does not tell its age,
	// because a revocation leaves no row.
	lastChange := time.Unix(0, saved.Date(saved.LatestTime())).Truncate(time.Second)

	for _, f := range scheduledFiles(dirs) {
		if f.taken.Before(lastChange) || f.taken.After(time.Now()) {
			continue
		}
		for _, code := range codes {
			if later, err := openBackup(f.path, code); err == nil && later.ClusterID() == saved.ClusterID() {
				return saved.WithRevocations(later), f.path
			}
		}
	}
	return saved, ""
}

// scheduledFiles returns the scheduled snapshots in directories, newest first.
func scheduledFiles(dirs []string) (files []scheduledFile) {
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir) // a new machine has none
		for _, e := range entries {
			start, _, _ := strings.Cut(e.Name(), "Z-")
			if taken, err := time.Parse("drover-20060102T150405", start); err == nil {
				files = append(files, scheduledFile{filepath.Join(dir, e.Name()), taken})
			}
		}
	}

	slices.SortFunc(files, func(a, b scheduledFile) int { return b.taken.Compare(a.taken) })
	return files
}
