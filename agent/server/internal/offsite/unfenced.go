package offsite

import (
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/backup/backupmanifest"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

// unfencedPeriod is how long a former writer without a deletion lease may take to prune one repository.
const unfencedPeriod = 24 * time.Hour

// followsUnfenced reports whether the cluster has recently taken over from one below feature level 6. Such a writer
// reads the marker only between repositories, so it finishes pruning the one that it has started.
func followsUnfenced(snap *state.Snapshot, now time.Time) bool {
	settings, backups := snap.BackupSettings(), snap.Backups()
	tookOver := !settings.Paused && strings.Contains(settings.Writer, ".")
	if !tookOver || snap.Elapsed(settings.Since, now).Abs() >= unfencedPeriod {
		return false
	}

	original, _, _ := strings.Cut(settings.Writer, ".")
	for _, b := range slices.Backward(backups) { // the newest decides, because an upgrade can be rolled back
		if b.Writer == "" || b.Writer == original {
			return b.Writer == ""
		}
	}
	return false
}

// mayBePruned reports whether a former writer may be in the middle of pruning a repository. A backup could then reuse
// data that is about to be deleted, and a second pruning could delete the data that the first has just rewritten.
// A writer that is still planning its pruning has left no trace, so this applies to every repository that it may know,
// even one that is already gone.
func mayBePruned(snap *state.Snapshot, repository string, now time.Time) bool {
	inherited := backupmanifest.Original(repository) == repository // such a writer ignores replacements
	return inherited && !wroteTo(snap, repository) && followsUnfenced(snap, now)
}

// wroteTo reports whether the cluster has added a backup to a repository since it took over.
func wroteTo(snap *state.Snapshot, repository string) bool {
	return slices.ContainsFunc(snap.Backups(), func(b *state.Backup) bool {
		return isOwn(snap, b) && slices.Contains(writtenBy(b), repository)
	})
}

func isOwn(snap *state.Snapshot, b *state.Backup) bool {
	settings := snap.BackupSettings()
	return b.Writer == settings.Writer || snap.Level() < feature.BackupWriters && b.Time >= settings.Since
}
