package poolvolume

import (
	"fmt"
	"testing"
	"time"
)

func TestMergeKeepsWhatAJobDoesNotState(t *testing.T) {
	describe := func(p VolumePolicy) string {
		return fmt.Sprint(p.Replicas, p.Interval(), p.Wait(), p.LossLimit(), len(p.Snapshots))
	}
	var none VolumePolicy
	full := VolumePolicy{
		Replicas: 2, ReplicationInterval: time.Second, FailoverAfter: new(2 * time.Second),
		MaxLoss: new(3 * time.Second), Snapshots: []SnapshotSchedule{{}},
	}

	for name, c := range map[string]struct {
		merged VolumePolicy
		want   string
	}{
		"never stated": {Merge(full, none, none), "2 1s 2s 3s 1"},
		"added":        {Merge(none, none, full), "2 1s 2s 3s 1"},
		"removed":      {Merge(full, full, none), "0 10s 5m0s 1m20s 0"},
	} {
		if got := describe(c.merged); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestCheck(t *testing.T) {
	schedules := func(s ...SnapshotSchedule) VolumePolicy { return VolumePolicy{Snapshots: s} }
	hourly := SnapshotSchedule{Every: time.Hour, Keep: 1}

	for want, policies := range map[string][]VolumePolicy{
		"":                     {{}, schedules(hourly, SnapshotSchedule{Cron: "0 3 * * *", Keep: 1})},
		"replicas":             {{Replicas: -1}, {Replicas: MaxReplicas + 1}},
		"replication_interval": {{ReplicationInterval: 1}, {ReplicationInterval: MaxInterval + 1}},
		"failover_after":       {{FailoverAfter: new(-time.Second)}, {FailoverAfter: new(maxWait + 1)}},
		"max_loss":             {{MaxLoss: new(-time.Second)}, {MaxLoss: new(maxWait + 1)}},
		"snapshot[0]":          {schedules(SnapshotSchedule{Keep: 1})},
		"snapshot[0].keep":     {schedules(SnapshotSchedule{Every: time.Hour})},
		"snapshot[0].every":    {schedules(SnapshotSchedule{Every: 1, Keep: 1})},
		"snapshot[0].cron":     {schedules(SnapshotSchedule{Cron: "never", Keep: 1})},
		"snapshot[1]":          {schedules(hourly, hourly)},
	} {
		for _, p := range policies {
			var got string
			Check(&p, func(field, _ string, _ ...any) { got += field })
			if got != want {
				t.Errorf("%+v: %q is invalid, want %q", p, got, want)
			}
		}
	}
}
