package backupleader

import (
	"slices"
	"time"

	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/state"
)

// unfencedPeriod is how long a former writer without a deletion lease may take to prune one repository.
const unfencedPeriod = 24 * time.Hour

// nextWriter returns the ID under which a cluster takes over from a marker, which is empty if it was lost.
func nextWriter(snap *state.Snapshot, displaced store.Marker, now time.Time) string {
	settings := snap.BackupSettings()
	mayHaveOldCopy := slices.ContainsFunc(snap.Backups(), func(b *state.Backup) bool { return b.Writer == "" })
	mayBeRevoked := displaced.Writer == ""

	switch {
	case mayBeRevoked && mayHaveOldCopy, backup.FollowsUnrelated(settings.Writer, displaced.Writer):
		return backup.SuccessorOfUnrelated(settings.Writer)
	case displaced.Writer != "" && !isFenced(snap, displaced, now):
		return backup.SuccessorOfUnfenced(settings.Writer)
	case settings.Paused:
		return backup.Successor(settings.Writer)
	}
	return settings.Writer // the original keeps its ID when it takes the location back
}

// isFenced reports whether replacing a marker is known to stop all pruning.
func isFenced(snap *state.Snapshot, m store.Marker, now time.Time) bool {
	var atLevel6, outlastedPeriod bool
	for _, b := range snap.Backups() {
		if b.Writer == m.Writer {
			atLevel6 = atLevel6 || !b.Foreign // see Manifest.Row; an upgrade does not change the marker
			outlastedPeriod = outlastedPeriod || snap.Elapsed(b.Time, now) >= unfencedPeriod
		}
	}
	return (m.Fenced || atLevel6) && (outlastedPeriod || !backup.DisplacedUnfenced(m.Writer))
}

// followsUnfenced reports whether the cluster has recently taken over from a writer that may still be pruning.
func followsUnfenced(snap *state.Snapshot, now time.Time) bool {
	settings := snap.BackupSettings()
	tookOver := !settings.Paused && backup.DisplacedUnfenced(settings.Writer)
	isNewLocation := len(snap.Backups()) == 0 && len(settings.Verification.Errors) == 0
	return tookOver && !isNewLocation && snap.Elapsed(settings.Since, now).Abs() < unfencedPeriod
}

// mayBePruned reports whether a former writer may be in the middle of pruning a repository. A backup could then reuse
// data that is about to be deleted, and a second pruning could delete the data that the first has just rewritten.
// A writer that is still planning its pruning has left no trace, so this applies to every repository that it may know,
// even one that is already gone.
func mayBePruned(snap *state.Snapshot, repository string, now time.Time) bool {
	inherited := backup.OriginalRepository(repository) == repository // such a writer ignores replacements
	return inherited && !wroteTo(snap, repository) && followsUnfenced(snap, now)
}

// wroteTo reports whether the cluster has added a backup to a repository since it took over.
func wroteTo(snap *state.Snapshot, repository string) bool {
	return slices.ContainsFunc(snap.Backups(), func(b *state.Backup) bool {
		return b.Writer == snap.BackupSettings().Writer && slices.Contains(writtenBy(b), repository)
	})
}
