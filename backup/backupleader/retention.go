package backupleader

import (
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// manualGrace is how long a manual backup is kept in any case, and so is a scheduled one that only it supersedes.
	manualGrace = time.Hour
	// maxSkew is how far ahead of this leader's clock a backup may be dated and still count.
	maxSkew = 5 * time.Minute
	// firstDelay is the time between configuring or resuming backups and the first scheduled one. It leaves time for
	// a manual backup, which then replaces it.
	firstDelay = time.Minute
	// partialRetry is the time after which a partial backup is repeated, once.
	partialRetry = 10 * time.Minute
)

// backupsUntil omits the backups that a wrong clock has dated in the future. They would suspend the schedule, and
// displace newer backups.
func backupsUntil(backups []*state.Backup, now time.Time) []*state.Backup {
	limit := now.Add(maxSkew).UnixNano()
	return slices.DeleteFunc(slices.Clone(backups), func(b *state.Backup) bool { return b.Time > limit })
}

// expired returns the backups that the retention does not keep. Only UTC periods that have a backup count, so time
// alone never empties the list. backups are ordered oldest first.
func expired(backups []*state.Backup, r state.BackupRetention, now time.Time) []*state.Backup {
	backups = backupsUntil(backups, now)
	keep := map[*state.Backup]bool{}

	for layout, count := range map[string]int{"2006010215": r.Hourly, "20060102": r.Daily, "200601": r.Monthly} {
		for _, b := range newestOfPeriods(backups, layout, count) {
			keep[b] = true
		}
	}

	var hasComplete, hasScheduled bool
	for _, b := range slices.Backward(backups) {
		newestComplete := !hasComplete && !b.Partial() && !b.Foreign
		inGrace := now.Sub(time.Unix(0, b.Time)) < manualGrace && (b.Manual || !hasScheduled)
		if newestComplete || inGrace {
			keep[b] = true
		}
		hasComplete, hasScheduled = hasComplete || newestComplete, hasScheduled || !b.Manual && !b.Foreign
	}
	return slices.DeleteFunc(backups, func(b *state.Backup) bool { return keep[b] })
}

// newestOfPeriods returns each writer's newest backup of a period, back to the last count periods with an own backup.
// No writer displaces the backup of another.
func newestOfPeriods(backups []*state.Backup, layout string, count int) (newest []*state.Backup) {
	periods, seen := map[string]bool{}, map[[2]string]bool{}
	for _, b := range slices.Backward(backups) {
		period := time.Unix(0, b.Time).UTC().Format(layout)
		if len(periods) >= count && !periods[period] {
			break
		}

		if !b.Foreign {
			periods[period] = true
		}
		if key := [2]string{period, b.Writer}; !seen[key] {
			seen[key], newest = true, append(newest, b)
		}
	}
	return newest
}

// writes reports whether the cluster writes to a location.
func writes(s state.BackupSettings) bool { return s.Location != "" && !s.Paused }

// nextBackup returns the time at which a backup is due, or the zero time if there is no schedule.
func nextBackup(s state.BackupSettings, backups []*state.Backup, now time.Time) time.Time {
	if !writes(s) || s.Every == 0 {
		return time.Time{}
	}

	due := s.Since + int64(firstDelay)
	if s.Since > now.Add(maxSkew).UnixNano() {
		due = now.UnixNano()
	}

	backups = backupsUntil(backups, now)
	if n := len(backups); n > 0 {
		wait := s.Every
		wasPartial := n > 1 && backups[n-2].Partial()
		if backups[n-1].Partial() && !wasPartial {
			wait = min(wait, partialRetry)
		}
		if n > 1 && backups[n-1].Time > s.Since && backups[n-1].CreateIndex < backups[n-2].CreateIndex {
			wait = time.Second // the date of a wrong clock has arrived, and its old backup passes for the newest
		}
		due = max(due, backups[n-1].Time+int64(wait))
	}
	return time.Unix(0, due)
}

// dailyDue reports whether daily work is due. The margin keeps daily backups of varying duration from skipping a day.
func dailyDue(last int64, now time.Time) bool {
	return now.Sub(time.Unix(0, last)).Abs() >= 23*time.Hour+30*time.Minute
}
