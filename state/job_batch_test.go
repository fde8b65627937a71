package state

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestMaxRunDurationIsValidated(t *testing.T) {
	for _, c := range []struct {
		kind, want string
		limit      time.Duration
	}{
		{JobTypeBatch, "", time.Second},
		{JobTypeBatch, "must be at least 1s, got 3.6µs", 3600},
		{JobTypeBatch, "must be at least 1s, got -1h0m0s", -time.Hour},
		{JobTypeService, "is only valid for batch and sysbatch jobs", time.Hour},
	} {
		j := testJob("a", 1)
		j.Type, j.TaskGroups[0].MaxRunDuration = c.kind, c.limit
		err := j.Validate()
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s with %s: %v, want %q", c.kind, c.limit, err, c.want)
		}
	}
}

// TestMaxRunDurationUpdatesInPlace checks that changing max_run_duration updates allocations in place and does not
// rerun completed ones.
func TestMaxRunDurationUpdatesInPlace(t *testing.T) {
	a, b := testJob("a", 1), testJob("a", 1)
	b.TaskGroups[0].MaxRunDuration = time.Hour
	if !SameWork(a, b, "web") || SameWatch(a, b, "web") {
		t.Error("a changed limit must be applied in place")
	}
	if a.needsLevel3() || !b.needsLevel3() {
		t.Error("max_run_duration must require level 3")
	}
}

func TestMaxParallelIsValidated(t *testing.T) {
	for _, c := range []struct {
		kind, want string
		limit      int
		together   bool
	}{
		{JobTypeBatch, "<nil>", 1, false},
		{JobTypeBatch, "<nil>", maxCount, false},
		{JobTypeBatch, "must be between 1 and 10000, got -1", -1, false},
		{JobTypeBatch, "cannot be combined with all_at_once", 2, true},
		{JobTypeService, "is only valid for batch jobs", 2, false},
		{JobTypeSysBatch, "is only valid for batch jobs", 2, false},
	} {
		j := testJob("a", 1)
		j.Type = c.kind
		j.TaskGroups[0].MaxParallel = c.limit
		j.AllAtOnce = c.together
		if err := fmt.Sprint(j.Validate()); !strings.Contains(err, c.want) {
			t.Errorf("%s with %d: %s, want %q", c.kind, c.limit, err, c.want)
		}
	}
}

// TestMaxParallelKeepsAllocs checks that changing max_parallel neither replaces nor updates allocations.
func TestMaxParallelKeepsAllocs(t *testing.T) {
	a, b := testJob("a", 1), testJob("a", 1)
	b.TaskGroups[0].MaxParallel = 1
	if !SameWork(a, b, "web") || !SameWatch(a, b, "web") {
		t.Error("a changed limit must not affect allocations")
	}
	if !b.needsLevel3() {
		t.Error("max_parallel must require level 3")
	}
}

func TestKeepForIsValidated(t *testing.T) {
	for _, c := range []struct {
		kind, want string
		keep       time.Duration
	}{
		{JobTypeBatch, "", time.Minute},
		{JobTypeSysBatch, "", maxKeepFor},
		{JobTypeBatch, "must be between 1m and", time.Second},
		{JobTypeBatch, "must be between 1m and", maxKeepFor + 1},
		{JobTypeService, "retained until it is purged", time.Hour},
	} {
		j := testJob("a", 1)
		j.Type, j.KeepFor = c.kind, c.keep
		if err := fmt.Sprint(j.Validate()); c.want == "" && err != "<nil>" || !strings.Contains(err, c.want) {
			t.Errorf("%s with %s: %s, want %q", c.kind, c.keep, err, c.want)
		}
	}
}

// TestKeptJobIsNotCollected checks that a job whose retention was extended after the leader chose it is collected only
// by a forced collection.
func TestKeptJobIsNotCollected(t *testing.T) {
	h := newTestStore(t).raise()
	j := testJob("a", 0)
	j.Type, j.KeepFor = JobTypeBatch, time.Hour
	h.must(RegisterJob{Job: j})
	at := h.snap().Job("default", "a").SubmitTime
	collect := CollectGarbage{Term: testTerm, Jobs: []JobKey{{"default", "a"}}, Time: at + int64(time.Minute)}
	if r := h.must(collect).(CollectGarbageResult); r.Jobs != 0 {
		t.Error("the job was collected too early")
	}
	collect.Any = true
	if h.must(collect).(CollectGarbageResult).Jobs != 1 {
		t.Error("a forced collection did not remove the job")
	}
}
