package diskspace

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const (
	watchInterval = 5 * time.Second
	// Each new description costs a scan and a Raft entry, so only a large change renews one before maxDescriptionAge.
	minDescriptionAge = 30 * time.Second
	maxDescriptionAge = 10 * time.Minute
)

// shortage is a file system that is low on space.
type shortage struct {
	condition   state.Condition
	describedAt time.Time // zero until it is first described
	percent     int       // the usage at that time
	running     int       // the named allocations that were running then
	provisional bool      // the description is renewed once, for measurements that had not finished
}

// Watch maintains the condition DiskSpaceLow until ctx is canceled. allocs returns the node's allocations, and
// measures them first if scan is set.
func (c *Config) Watch(ctx context.Context, allocs func(scan bool) []Alloc) {
	shortages := map[string]*shortage{}
	var reported []state.Condition
	for pause.Aligned(ctx, watchInterval) == nil {
		low := c.lowDisks(shortages)
		maps.DeleteFunc(shortages, func(dir string, _ *shortage) bool { return low[dir] == Space{} })

		var current []state.Condition
		for _, dir := range slices.Sorted(maps.Keys(low)) {
			s := shortages[dir]
			if s == nil { // garbage collection has one interval to resolve it
				shortages[dir] = &shortage{condition: state.Condition{
					Code: state.ConditionDiskSpaceLow, Since: time.Now().UnixNano(),
				}}
				continue
			}
			if s.outdated(low[dir], allocs(false)) {
				usage := allocs(true)
				s.condition.Subject, s.condition.Message = c.describe(ctx, dir, low[dir], usage)
				s.provisional = slices.ContainsFunc(usage, func(a Alloc) bool { return a.Scanning }) && !s.provisional
				s.describedAt, s.percent, s.running = time.Now(), low[dir].UsedPercent(), s.runningUsers(usage)
			}
			if s.condition.Message != "" {
				current = append(current, s.condition)
			}
		}

		if !slices.Equal(current, reported) {
			reported = current
			condition.Replace(ctx, state.ConditionDiskSpaceLow, current)
			c.Changed()
		}
	}
}

func (s *shortage) runningUsers(allocs []Alloc) (n int) {
	for _, u := range condition.DiskUsers(s.condition) {
		if slices.ContainsFunc(allocs, func(a Alloc) bool { return a.ID == u.AllocID && a.Phase == Running }) {
			n++
		}
	}
	return n
}

func (s *shortage) outdated(now Space, allocs []Alloc) bool {
	age, change := time.Since(s.describedAt), now.UsedPercent()-s.percent
	overdue := s.condition.Message == "" && !now.ample()
	if overdue || s.provisional || s.runningUsers(allocs) != s.running || max(change, -change) >= 2 {
		return age >= minDescriptionAge
	}
	return age >= maxDescriptionAge
}

// lowDisks returns the file systems that are low on space, by the first directory on each.
func (c *Config) lowDisks(known map[string]*shortage) map[string]Space {
	var dirs []string
	for _, name := range []string{".", "client/allocs", "volumes", "raft", "audit"} { // each may be a mount point
		dirs = append(dirs, filepath.Join(c.DataDir, name))
	}

	low, seen := map[string]Space{}, map[uint64]bool{}
	for _, dir := range append(dirs, c.ImageDir()) {
		s, err := c.Stat(dir)
		if err != nil || seen[s.Device] { // not every agent has every directory, and DiskFailing reports errors
			continue
		}
		seen[s.Device] = true

		margin := s
		if known[dir] != nil { // so that a disk at the limit does not alert repeatedly
			margin.Free = Size{s.Free.Bytes / 10 * 9, s.Free.Inodes / 10 * 9}
		}
		if margin.Low() {
			low[dir] = s
		}
	}
	return low
}
