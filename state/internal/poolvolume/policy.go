package poolvolume

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/cron"
)

// Defaults and limits of a VolumePolicy.
const (
	DefaultInterval      = 10 * time.Second
	DefaultFailoverAfter = 5 * time.Minute
	MinInterval          = time.Second
	MaxInterval          = 24 * time.Hour
	MaxReplicas          = 8
	maxWait              = 365 * 24 * time.Hour
)

// VolumePolicy states how a pool volume is protected.
type VolumePolicy struct {
	Replicas            int           `json:",omitempty"` // on other nodes, in addition to the primary
	ReplicationInterval time.Duration `json:",omitempty"` // 0 for the default, see Interval
	// FailoverAfter is how long a singleton waits for the primary node to return. It is nil for the default, see Wait.
	FailoverAfter *time.Duration     `json:",omitempty"`
	Snapshots     []SnapshotSchedule `json:",omitempty"`
	// MaxLoss is nil for the default, see LossLimit. From level 5 on.
	MaxLoss *time.Duration `json:",omitempty"`
	// NoSchedule turns off the DefaultSchedule of a volume without Snapshots. From level 8 on.
	NoSchedule bool `json:",omitempty"`
	// NoUpdateSnapshots lets updates proceed without a snapshot of the volume. From level 8 on.
	NoUpdateSnapshots bool `json:",omitempty"`
}

// SnapshotSchedule takes snapshots at an interval or on a cron schedule, and keeps the newest.
type SnapshotSchedule struct {
	Every time.Duration `json:",omitempty"`
	Cron  string        `json:",omitempty"` // evaluated in UTC
	Keep  int           `json:",omitempty"`
}

// DefaultSchedule returns the schedule of a volume that states none: daily, for a week.
func DefaultSchedule() SnapshotSchedule { return SnapshotSchedule{Every: 24 * time.Hour, Keep: 7} }

// Union returns the schedules that keep all snapshots of current and of added, as far as their number allows.
func Union(current, added []SnapshotSchedule) []SnapshotSchedule {
	all := slices.Clone(current)
	for _, s := range added {
		i := slices.IndexFunc(all, func(o SnapshotSchedule) bool { return o.Every == s.Every && o.Cron == s.Cron })
		if i >= 0 {
			all[i].Keep = max(all[i].Keep, s.Keep)
		} else if len(all) < maxSchedules {
			all = append(all, s)
		}
	}
	return all
}

// Interval returns the time between the starts of two transfers to a replica.
func (p *VolumePolicy) Interval() time.Duration {
	if p.ReplicationInterval == 0 {
		return DefaultInterval
	}
	return p.ReplicationInterval
}

// Wait returns how long the primary must have been unavailable before an automatic failover.
func (p *VolumePolicy) Wait() time.Duration {
	if p.FailoverAfter == nil {
		return DefaultFailoverAfter
	}
	return *p.FailoverAfter
}

// MaxLag returns the age beyond which a replica counts as lagging.
func (p *VolumePolicy) MaxLag() time.Duration { return 2*p.Interval() + time.Minute }

// LossLimit returns the longest period whose writes an automatic failover may lose.
func (p *VolumePolicy) LossLimit() time.Duration {
	if p.MaxLoss == nil {
		return p.MaxLag()
	}
	return *p.MaxLoss
}

// Merge returns current with those fields of after that are set in before or after.
func Merge(current, before, after VolumePolicy) VolumePolicy {
	if before.Replicas != 0 || after.Replicas != 0 {
		current.Replicas = after.Replicas
	}
	if before.ReplicationInterval != 0 || after.ReplicationInterval != 0 {
		current.ReplicationInterval = after.ReplicationInterval
	}
	if before.FailoverAfter != nil || after.FailoverAfter != nil {
		current.FailoverAfter = after.FailoverAfter
	}
	if before.MaxLoss != nil || after.MaxLoss != nil {
		current.MaxLoss = after.MaxLoss
	}
	if len(before.Snapshots)+len(after.Snapshots) > 0 {
		current.Snapshots = after.Snapshots
	}
	return current
}

// Limits of snapshot schedules.
const (
	maxSchedules = 10
	maxKeep      = 1000
	maxCronBytes = 256
	minEvery     = time.Second
)

// Check calls fail for each invalid field of a policy, with the field's name in a job file.
func Check(p *VolumePolicy, fail func(field, format string, args ...any)) {
	if p.Replicas < 0 || p.Replicas > MaxReplicas {
		fail("replicas", "must be between 0 and %d, got %d", MaxReplicas, p.Replicas)
	}
	if p.Interval() < MinInterval || p.Interval() > MaxInterval {
		fail("replication_interval", "must be between %s and %s, got %s", MinInterval, MaxInterval, p.Interval())
	}
	if p.Wait() < 0 || p.Wait() > maxWait {
		fail("failover_after", "must be between 0s and %s, got %s", maxWait, p.Wait())
	}
	if limit := p.MaxLoss; limit != nil && (*limit < 0 || *limit > maxWait) {
		fail("max_loss", "must be between 0s and %s, got %s", maxWait, *limit)
	}
	if len(p.Snapshots) > maxSchedules {
		fail("snapshot", "at most %d schedules are allowed, got %d", maxSchedules, len(p.Snapshots))
		return
	}
	for i, s := range p.Snapshots {
		field := fmt.Sprintf("snapshot[%d]", i)
		checkSchedule(s, field, fail)
		if slices.ContainsFunc(p.Snapshots[:i], func(o SnapshotSchedule) bool {
			return o.Every == s.Every && o.Cron == s.Cron
		}) {
			fail(field, "repeats an earlier schedule; remove one of them")
		}
	}
}

func checkSchedule(s SnapshotSchedule, field string, fail func(field, format string, args ...any)) {
	if s.Keep < 1 || s.Keep > maxKeep {
		fail(field+".keep", "must be between 1 and %d, got %d", maxKeep, s.Keep)
	}
	switch {
	case (s.Every == 0) == (s.Cron == ""):
		fail(field, `set exactly one of every, such as "1h", and cron, such as "0 3 * * *"`)
	case s.Cron == "" && s.Every < minEvery:
		fail(field+".every", "must be at least %s, got %s", minEvery, s.Every)
	case len(s.Cron) > maxCronBytes:
		fail(field+".cron", "must be at most %d bytes, got %d", maxCronBytes, len(s.Cron))
	case s.Cron != "":
		if _, err := cron.Parse([]string{s.Cron}, "UTC"); err != nil {
			fail(field+".cron", "%v", err)
		}
	}
}
