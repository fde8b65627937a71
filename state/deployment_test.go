package state

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// rolledJob is a job whose version does something of its own, and is rolled out.
func rolledJob(work string, count int) *Job {
	j := testJob("a", count)
	g := group(j)
	g.Update, g.Migrate = defaultUpdate(1), defaultMigrate()
	task(j).Env = map[string]string{"WORK": work}
	return j
}

func (h *testStore) rolled() *Job { return h.snap().Job("default", "a") }

// steered writes the leader's word on the roll-out of the job.
func (h *testStore) steered(status string, change func(*GroupRollout)) {
	h.t.Helper()
	j := h.rolled()
	r := j.Rollout.clone()
	g := r.Groups["web"]
	change(&g)
	r.Status, r.Groups["web"] = status, g
	h.must(ApplyPlan{Term: testTerm, Rollouts: []RolloutChange{{Namespace: "default", JobID: "a",
		JobModifyIndex: j.JobModifyIndex, ModifyIndex: j.Rollout.ModifyIndex, Rollout: r}}})
	if got := h.rolled().Rollout.Status; got != status {
		h.t.Fatalf("the roll-out is %s, want %s", got, status)
	}
}

func (h *testStore) stable() {
	h.t.Helper()
	h.steered(RolloutSuccessful, func(g *GroupRollout) { g.Best = 1 })
}

// TestRolloutIsTakenOver: the same work goes on with its roll-out, other work begins one, and what has failed starts
// anew when it is registered again, but not when it is only scaled.
func TestRolloutIsTakenOver(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: rolledJob("1", 2), Time: 5})
	if r := h.rolled().Rollout; r.Status != RolloutRunning || !r.Fresh || r.Groups["web"].Since == 0 {
		t.Fatalf("first: %+v", r)
	}
	h.stable()
	h.must(RegisterJob{Job: rolledJob("1", 3), Time: 6})
	if r := h.rolled().Rollout; r.Status != RolloutSuccessful || r.Groups["web"].Count != 3 {
		t.Errorf("another count: %+v", r)
	}
	next := rolledJob("2", 1)
	group(next).Update.Canary = 1
	h.must(RegisterJob{Job: next, Time: 7})
	j := h.rolled()
	if r := j.Rollout.Groups["web"]; r.Canaries != 1 || r.Count != 3 || j.CountInForce(group(j)) != 3 {
		t.Errorf("canaries take something away: %+v", r)
	}
	if v := h.snap().StableVersion(j, "web"); v == nil || v.Version != 1 {
		t.Errorf("stable is %+v", v)
	}
	h.steered(RolloutFailed, func(*GroupRollout) {})
	scaled := *j
	scaled.TaskGroups = append([]TaskGroup(nil), j.TaskGroups...)
	scaled.TaskGroups[0].Count, scaled.Rollout = 5, nil
	h.must(RegisterJob{Job: &scaled, Scales: true, Time: 8})
	if r := h.rolled().Rollout; r.Status != RolloutFailed || r.Groups["web"].Count != 5 {
		t.Errorf("an autoscaler tried the broken version again: %+v", r)
	}
	again := *h.rolled()
	again.Rollout = nil
	if res := h.must(RegisterJob{Job: &again, Time: 9}).(RegisterJobResult); !res.Changed || res.Version != 4 {
		t.Errorf("the same file again after a failure: %+v", res)
	}
	if r := h.rolled().Rollout; r.Status != RolloutRunning {
		t.Errorf("it does not start anew: %+v", r)
	}
	h.must(StopJob{Namespace: "default", JobID: "a", Time: 10})
	if r := h.snap().JobVersion("default", "a", 4).Rollout; r.Status != RolloutCancelled {
		t.Errorf("stopped: %+v", r)
	}
	h.must(RegisterJob{Job: rolledJob("3", 1), Time: 11})
	if j := h.rolled(); !j.Rollout.Fresh || h.snap().StableVersion(j, "") != nil {
		t.Errorf("after a stop nothing is there to return to: %+v", j.Rollout)
	}
}

// TestRevert registers the stable version again, with the counts in force, and keeps it however many versions follow.
func TestRevert(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: rolledJob("good", 2)})
	h.stable()
	for i := range 12 {
		h.must(RegisterJob{Job: rolledJob(strings.Repeat("x", i+1), 4)})
	}
	h.steered(RolloutFailed, func(*GroupRollout) {})
	j := h.rolled()
	plan := ApplyPlan{Term: testTerm, Rollouts: []RolloutChange{{Namespace: "default", JobID: "a", Revert: true,
		JobModifyIndex: j.JobModifyIndex, ModifyIndex: j.Rollout.ModifyIndex, Rollout: j.Rollout}}}
	h.must(plan)
	got := h.rolled()
	if task(got).Env["WORK"] != "good" || got.Version != 13 ||
		got.Reason != "version 12 failed, version 0 was restored" {
		t.Errorf("reverted to %v as version %d: %s", task(got).Env, got.Version, got.Reason)
	}
	h.must(plan) // it came twice
	if h.rolled().Version != 13 {
		t.Error("a late plan reverted again")
	}
}

// TestUnwatchedVersionIsProven: what was registered before there were roll-outs is what a new version returns to.
func TestUnwatchedVersionIsProven(t *testing.T) {
	h := newTestStore(t).raise()
	n := h.node("n1")
	j := h.job(testJob("a", 1))
	h.report(h.place(j, 0, n.ID), 1, ClientRunning)
	if j.Rollout != nil || h.snap().AllocsServing(JobKey{"default", "a"}) != 1 {
		t.Fatalf("%+v, %d serve", j.Rollout, h.snap().AllocsServing(JobKey{"default", "a"}))
	}
	h.must(RegisterJob{Job: rolledJob("2", 1)})
	if v := h.snap().StableVersion(h.rolled(), "web"); v == nil || v.Version != 0 {
		t.Errorf("stable is %+v", v)
	}
}

// TestJobAtLevel: in a cluster of level 2 the defaults of a job file are left out, and what a user wants is refused.
func TestJobAtLevel(t *testing.T) {
	h := newTestStore(t).level2()
	cmd := RegisterJob{Job: rolledJob("1", 1), Scales: true}
	data, err := EncodeFor(cmd, 2)
	if err != nil {
		t.Fatal(err)
	}
	old, err := Decode(data)
	if err != nil || levelOf(old) != 1 {
		t.Fatalf("the defaults need level %d, %v", levelOf(old), err)
	}
	h.must(old)
	if h.rolled().Rollout != nil {
		t.Error("a roll-out at level 2")
	}
	group(cmd.Job).Update.AutoRevert = true
	if data, err = EncodeFor(cmd, 2); err != nil {
		t.Fatal(err)
	}
	asked, _ := Decode(data)
	h.refuse(asked, ErrLevel)
	nr := NodeReport{NodeID: "n", Allocs: []AllocReport{{ID: AllocID([16]byte{}, 0), Health: HealthHealthy}}}
	if nr.needsLevel3() == false || nr.AtLevel(2).needsLevel3() || nr.Packed().AtLevel(2).needsLevel3() {
		t.Error("a report at level 2 says health")
	}
}

func TestSteerRollout(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: rolledJob("1", 1)})
	h.stable()
	steer := func(do string) error {
		err, _ := h.try(SteerRollout{Namespace: "default", JobID: "a", JobVersion: h.rolled().Version, Do: do}).(error)
		return err
	}
	for _, do := range []string{RolloutPromote, RolloutPause, RolloutResume, RolloutFail} {
		if err := steer(do); !errors.Is(err, ErrConflict) {
			t.Errorf("%s of what is successful: %v", do, err)
		}
	}
	next := rolledJob("2", 1)
	group(next).Update.Canary = 1
	h.must(RegisterJob{Job: next})
	err := steer(RolloutPromote)
	if err == nil || !strings.Contains(err.Error(), "0 of 1 of group \"web\" are healthy") {
		t.Errorf("promoted without canaries: %v", err)
	}
	if err := steer(RolloutResume); !errors.Is(err, ErrConflict) {
		t.Errorf("resumed what runs: %v", err)
	}
	for _, do := range []string{RolloutPause, RolloutResume, RolloutFail} {
		if err := steer(do); err != nil {
			t.Error(err)
		}
	}
	if err := steer("dance"); err == nil {
		t.Error("danced")
	}
}

// TestUpdateRules: combinations that make no sense are refused, saying what instead.
func TestUpdateRules(t *testing.T) {
	none := 0
	type (
		U = UpdateStrategy
		M = MigrateStrategy
	)
	for want, alter := range map[string]func(j *Job, u *U, m *M){
		"": func(*Job, *U, *M) {},
		"update.auto_promote: there are no canaries": func(_ *Job, u *U, _ *M) {
			u.AutoPromote = true
		},
		"update.min_healthy_time: must be less than healthy_deadline": func(_ *Job, u *U, _ *M) {
			u.MinHealthyTime = time.Hour
		},
		"update.healthy_deadline: must be less than progress_deadline": func(_ *Job, u *U, _ *M) {
			u.HealthyDeadline = time.Hour
		},
		"update.max_parallel: 0 replaces all": func(_ *Job, u *U, _ *M) {
			u.MaxParallel, u.MaxSurge = 0, &none
		},
		"update.health_check: must be": func(_ *Job, u *U, _ *M) { u.HealthCheck = "magic" },
		"migrate.health_check: must be": func(_ *Job, _ *U, m *M) {
			m.HealthCheck = HealthManual
		},
		"update.canary: a batch job is not rolled out": func(j *Job, u *U, m *M) {
			j.Type, *u, *m = JobTypeBatch, UpdateStrategy{Canary: 1}, MigrateStrategy{}
		},
		"migrate: a node that is emptied waits": func(j *Job, u *U, _ *M) {
			j.Type, *u = JobTypeBatch, UpdateStrategy{}
		},
	} {
		j := rolledJob("1", 1)
		alter(j, &group(j).Update, &group(j).Migrate)
		if err := j.Validate(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestSurge(t *testing.T) {
	one := 1
	for _, c := range []struct {
		name     string
		config   map[string]any
		surge    *int
		limit    int
		promised bool
		alone    bool
	}{
		{"nothing said", nil, nil, 2, false, false},
		{"a promise", map[string]any{"volumes": []any{"data:/data"}}, &one, 1, true, false},
		{"a volume", map[string]any{"volumes": []any{"data:/data"}}, nil, 0, false, true},
		{"a file to read", map[string]any{"volumes": []any{"/etc/ssl:/etc/ssl:ro"}}, nil, 2, false, false},
		{"a mount", map[string]any{"mount": []any{map[string]any{"type": "bind"}}}, nil, 0, false, true},
		{"memory", map[string]any{"mounts": []any{map[string]any{"type": "tmpfs"}}}, nil, 2, false, false},
	} {
		g := group(rolledJob("1", 1))
		g.Update.MaxParallel = 2
		g.Update.MaxSurge = c.surge
		g.Tasks[0].Config = c.config
		if limit, promised := g.Surge(); limit != c.limit || promised != c.promised || g.Alone() != c.alone {
			t.Errorf("%s: %d, promised %v, alone %v", c.name, limit, promised, g.Alone())
		}
	}
}
