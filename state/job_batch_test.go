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
		{JobTypeBatch, "must be at least 1s, is 3.6µs", 3600},
		{JobTypeBatch, "must be at least 1s, is -1h0m0s", -time.Hour},
		{JobTypeService, "only for jobs that end", time.Hour},
	} {
		j := testJob("a", 1)
		j.Type, j.TaskGroups[0].MaxRunDuration = c.kind, c.limit
		err := j.Validate()
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s with %s: %v, want %q", c.kind, c.limit, err, c.want)
		}
	}
}

// TestMaxRunDurationIsNoOtherWork: what has completed is not run again for it, and nodes learn of it.
func TestMaxRunDurationIsNoOtherWork(t *testing.T) {
	a, b := testJob("a", 1), testJob("a", 1)
	b.TaskGroups[0].MaxRunDuration = time.Hour
	if !SameWork(a, b, "web") || SameWatch(a, b, "web") {
		t.Error("a node is to take over another limit while tasks run")
	}
	if a.needsLevel3() || !b.needsLevel3() {
		t.Error("servers of level 2 do not know it")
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
		{JobTypeBatch, "must be 1 to 10000, is -1", -1, false},
		{JobTypeBatch, "all_at_once starts all", 2, true},
		{JobTypeService, "only for batch jobs", 2, false},
		{JobTypeSysBatch, "only for batch jobs", 2, false},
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

// TestMaxParallelIsNoOtherWork: what runs and what has completed stays when the bound changes, and no node is told.
func TestMaxParallelIsNoOtherWork(t *testing.T) {
	a, b := testJob("a", 1), testJob("a", 1)
	b.TaskGroups[0].MaxParallel = 1
	if !SameWork(a, b, "web") || !SameWatch(a, b, "web") {
		t.Error("another bound is other work")
	}
	if !b.needsLevel3() {
		t.Error("servers of level 2 do not know it")
	}
}

func TestKeepForIsValidated(t *testing.T) {
	for _, c := range []struct {
		kind, want string
		keep       time.Duration
	}{
		{JobTypeBatch, "", time.Minute},
		{JobTypeSysBatch, "", maxKeepFor},
		{JobTypeBatch, "must be 1m to", time.Second},
		{JobTypeBatch, "must be 1m to", maxKeepFor + 1},
		{JobTypeService, "kept until it is stopped", time.Hour},
	} {
		j := testJob("a", 1)
		j.Type, j.KeepFor = c.kind, c.keep
		if err := fmt.Sprint(j.Validate()); c.want == "" && err != "<nil>" || !strings.Contains(err, c.want) {
			t.Errorf("%s with %s: %s, want %q", c.kind, c.keep, err, c.want)
		}
	}
}

// TestKeptJobIsNotCollected: a job that is to be kept since the leader looked stays, unless an operator wants all gone.
func TestKeptJobIsNotCollected(t *testing.T) {
	h := newTestStore(t).raise()
	j := testJob("a", 0)
	j.Type, j.KeepFor = JobTypeBatch, time.Hour
	h.must(RegisterJob{Job: j})
	at := h.snap().Job("default", "a").SubmitTime
	collect := CollectGarbage{Term: testTerm, Jobs: []JobKey{{"default", "a"}}, Time: at + int64(time.Minute)}
	if r := h.must(collect).(CollectGarbageResult); r.Jobs != 0 {
		t.Error("it is gone before its time")
	}
	collect.Any = true
	if h.must(collect).(CollectGarbageResult).Jobs != 1 {
		t.Error("an operator cannot remove it")
	}
}
