package images

import (
	"context"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// CheckTick is how often the leader calls its Watcher, unless there is NothingToCheck.
	CheckTick = 30 * time.Second
	// checkInterval is the time between two checks of a namespace.
	checkInterval = 6 * time.Hour
	// takeoverMargin covers a check that the previous leader had not finished at its last log entry.
	takeoverMargin = 5 * time.Minute
	// firstCheckDelay is how long a new cluster makes no checks. It has only just resolved its tags.
	firstCheckDelay = time.Hour
	// retryInterval is the time between two attempts at an update that the cluster refuses.
	retryInterval = time.Hour
)

// Watcher does the checks, notifications and updates that are due.
type Watcher func(context.Context, *CheckSchedule) error

// NothingToCheck reports whether a Watcher has nothing to check and no row to delete. Only a change to the jobs, the
// imported images or the cluster's settings ends that.
func NothingToCheck(snap *state.Snapshot) bool {
	if snap.Passive() {
		return true
	}
	for range snap.ImageChecks() {
		return false
	}
	if !snap.SchedulerConfig().ChecksImages() {
		return true
	}

	for j := range snap.Jobs() {
		if len(Followed(snap, j)) > 0 {
			return false
		}
	}
	return true
}

// CheckSchedule is what a leader remembers between the calls of its Watcher. Each namespace is checked at four fixed
// times of the day, so a check without news need not be stored, and elections do not postpone the next one.
type CheckSchedule struct {
	checked int64 // the date until which all checks have been started
	retryAt map[state.JobKey]int64
}

// NewCheckSchedule returns the schedule of a new leader. lastEntry is the date of the last log entry before its term,
// or 0 in a new cluster. The checks since then may have been missed, so the leader makes up for them once.
func NewCheckSchedule(lastEntry, date int64) *CheckSchedule {
	if lastEntry == 0 {
		return &CheckSchedule{checked: date + int64(firstCheckDelay)}
	}
	return &CheckSchedule{checked: lastEntry - int64(takeoverMargin)}
}

// DueNamespaces returns the namespaces whose check has become due since the last call.
func (s *CheckSchedule) DueNamespaces(snap *state.Snapshot, date int64) []string {
	from := s.checked
	if clockWentBack := from > date+int64(firstCheckDelay); clockWentBack || date > from {
		s.checked = date
	}

	due := map[string]bool{}
	visit := func(namespace string) {
		offset := int64(crc32.ChecksumIEEE([]byte(snap.ClusterID()+namespace))) * int64(time.Second)
		if (date+offset)/int64(checkInterval) > (from+offset)/int64(checkInterval) {
			due[namespace] = true
		}
	}
	for n := range snap.Namespaces() {
		visit(n.Name)
	}
	for row := range snap.ImageChecks() { // their namespace may have been deleted
		visit(row.Namespace)
	}
	return slices.Sorted(maps.Keys(due))
}

// NextJob returns the job whose update has been due for the longest time, or nil. It returns nil while another update
// is in progress.
func (s *CheckSchedule) NextJob(snap *state.Snapshot, date int64) (next *state.Job) {
	maps.DeleteFunc(s.retryAt, func(_ state.JobKey, at int64) bool { return at <= date })
	if !hasFindings(snap) {
		return nil
	}

	first := date + 1
	for j := range snap.Jobs() {
		if !j.UpdatesImages() || s.retryAt[state.JobKey{Namespace: j.Namespace, ID: j.ID}] != 0 {
			continue
		}
		if inProgress(snap, j, date) {
			return nil
		}
		if due := DueUpdates(snap, j, date); len(due) > 0 && due[0].UpdateAt < first {
			next, first = j, due[0].UpdateAt
		}
	}
	return next
}

// Postpone keeps NextJob from returning a job for a while.
func (s *CheckSchedule) Postpone(j *state.Job, date int64) {
	if s.retryAt == nil {
		s.retryAt = map[state.JobKey]int64{}
	}
	s.retryAt[state.JobKey{Namespace: j.Namespace, ID: j.ID}] = date + int64(retryInterval)
}

func hasFindings(snap *state.Snapshot) bool {
	for row := range snap.ImageChecks() {
		if len(row.Older) > 0 {
			return true
		}
	}
	return false
}
