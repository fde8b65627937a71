package backupleader

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

const (
	// maxUnsaved is how long data may go without a backup, unless the schedule has longer intervals.
	maxUnsaved = 24 * time.Hour
	// noteInterval is how often the leader looks for new data.
	noteInterval = time.Minute
)

// dataID identifies the data of an entry. A named volume has separate data on each of its nodes.
func dataID(v state.BackupVolume) string {
	if v.Type == api.VolumeTypeNamed {
		return v.Key + "@" + v.NodeID
	}
	return v.Key
}

// noteKey returns the key of a source in BackupSettings.Needed. It differs from that of a deleted namesake.
func (s source) noteKey() string { return fmt.Sprint(dataID(s.entry), "#", s.created) }

// needingBackup returns the data that must have a backup. A rehearsal needs none.
func needingBackup(snap *state.Snapshot) []source {
	if snap.Level() < feature.BackupDefaults || snap.Passive() || snap.BackupSettings().Declined {
		return nil
	}
	return slices.DeleteFunc(slices.Concat(unlabeledUnits(snap)...), func(s source) bool { return s.unborn })
}

// needed returns the next value of BackupSettings.Needed.
func needed(snap *state.Snapshot, now time.Time) map[string]int64 {
	noted, next := snap.BackupSettings().Needed, map[string]int64{}
	for _, s := range needingBackup(snap) {
		since, found := noted[s.noteKey()]
		if !found || since > now.Add(maxSkew).UnixNano() { // a wrong clock must not postpone the problem
			since = now.UnixNano()
		}
		next[s.noteKey()] = since
	}
	return next
}

// noteData records since when the data of each volume has needed a backup.
func (s *Service) noteData(ctx context.Context) {
	if s.notedAt != 0 && s.cfg.Now()-s.notedAt < int64(noteInterval) {
		return
	}
	s.notedAt = s.cfg.Now()

	var err error
	if snap := s.cfg.Store.Snapshot(); !maps.Equal(needed(snap, s.cfg.Clock()), snap.BackupSettings().Needed) {
		err = s.change(ctx, func(next *state.BackupSettings) error {
			next.Needed = needed(s.cfg.Store.Snapshot(), s.cfg.Clock())
			return nil
		})
	}
	if err != nil && ctx.Err() == nil {
		s.cfg.Log.Warn("cannot record which volumes need a backup", "error", err, "again_in", noteInterval)
	}
}

// overdueData returns the visible data that has gone without a backup for too long, and the time from which that is
// true of the first.
func overdueData(snap *state.Snapshot, visible func(string) bool, now time.Time) (all []source, since time.Time) {
	settings := snap.BackupSettings()
	if len(settings.Needed) == 0 {
		return nil, since
	}

	backups := backupsUntil(snap.OwnBackups(), now)
	saved := lastSaved(snap, backups)
	allowed := max(maxUnsaved, 2*settings.Every) // so that a backup on schedule has time to finish

	for _, s := range needingBackup(snap) {
		noted, found := settings.Needed[s.noteKey()]
		if !found || !visible(s.entry.Namespace) {
			continue
		}

		deadline := time.Unix(0, noted).Add(maxUnsaved)
		at, listed := saved[dataID(s.entry)]
		// A complete backup omits a named volume that no container has created on the node yet.
		if n := len(backups); !listed && n > 0 && s.entry.Type == api.VolumeTypeNamed && backups[n-1].Time > noted {
			at = backups[n-1].Time
		}
		if next := time.Unix(0, at).Add(allowed); at != 0 && next.After(deadline) {
			deadline = next
		}

		if now.After(deadline) {
			all = append(all, s)
			if since.IsZero() || deadline.Before(since) {
				since = deadline
			}
		}
	}
	return all, since
}

// lastSaved returns the time of the newest complete copy by dataID. It is 0 for data that every backup failed to save.
func lastSaved(snap *state.Snapshot, backups []*state.Backup) map[string]int64 {
	saved := map[string]int64{}
	for _, b := range backups {
		for _, v := range b.Volumes {
			at := saved[dataID(v)]
			if v.Snapshot != "" && !v.Partial() && !snap.OfDeletedNamespace(v) {
				at = max(at, v.Time)
			}
			saved[dataID(v)] = at
		}
	}
	return saved
}

// unsavedProblems returns one problem for all volumes that have gone without a backup for too long.
func unsavedProblems(snap *state.Snapshot, visible func(string) bool, now time.Time) []state.Problem {
	sources, since := overdueData(snap, visible, now)
	if len(sources) == 0 {
		return nil
	}

	advice, verb := "See why", "backup status"
	switch settings := snap.BackupSettings(); {
	case settings.Location == "":
		advice, verb = "Set a location", "backup configure --help"
	case settings.Paused:
		advice, verb = "If this cluster replaces the original, resume backups", "backup resume"
	case settings.Every == 0:
		advice, verb = "Schedule backups", "backup configure --every 1h"
	}

	p := clusterProblem("unsaved", "volumes have had no off-site backup for a day",
		"If a node is lost, so is its data in "+listVolumes(sources)+".", advice, verb)
	p.Since = since.UnixNano()

	first := sources[0].entry
	p.Suggestions = append(p.Suggestions,
		state.Suggested{Text: "Or accept that for a volume",
			Command: wording.Command("volume update --backup=false", first.Namespace, first.Name)},
		state.Suggested{Text: "Or for the whole cluster", Command: wording.Command("backup disable", "")})
	return []state.Problem{p}
}

// listVolumes names the first few volumes.
func listVolumes(sources []source) string {
	const maxNames = 5

	var names []string
	for _, s := range sources {
		name := s.entry.Name
		if s.entry.Namespace != state.NamespaceDefault {
			name += " (namespace " + s.entry.Namespace + ")"
		}
		names = append(names, name)
	}
	slices.Sort(names)
	names = slices.Compact(names)

	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
	}
	return strings.Join(names, ", ")
}
