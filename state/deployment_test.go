package state

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// rolledJob returns a job with a rolling update strategy and a version-specific task.
func rolledJob(work string, count int) *Job {
	j := testJob("a", count)
	g := group(j)
	g.Update, g.Migrate = defaultUpdate(1), defaultMigrate()
	task(j).Env = map[string]string{"WORK": work}
	return j
}

func (h *testStore) rolled() *Job { return h.snap().Job("default", "a") }

// setRolloutStatus applies a rollout change as the leader would.
func (h *testStore) setRolloutStatus(status string, change func(*GroupRollout)) {
	h.t.Helper()
	j := h.rolled()
	r := j.Rollout.clone()
	g := r.Groups["web"]
	change(&g)
	r.Status, r.Groups["web"] = status, g
	h.must(ApplyPlan{Term: testTerm, Rollouts: []RolloutChange{{Namespace: "default", JobID: "a",
		JobModifyIndex: j.JobModifyIndex, ModifyIndex: j.Rollout.ModifyIndex, Rollout: r}}})
	if got := h.rolled().Rollout.Status; got != status {
		h.t.Fatalf("the rollout is %s, want %s", got, status)
	}
}

func (h *testStore) stable() {
	h.t.Helper()
	h.setRolloutStatus(RolloutSuccessful, func(g *GroupRollout) { g.Best = 1 })
}

// TestRolloutContinuation checks that an equivalent version continues a rollout, a changed one starts a new rollout,
// and a failed one is retried by registering but not by scaling.
func TestRolloutContinuation(t *testing.T) {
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
		t.Errorf("canaries changed the count in force: %+v", r)
	}
	if v := h.snap().StableVersion(j, "web"); v == nil || v.Version != 1 {
		t.Errorf("stable is %+v", v)
	}
	h.setRolloutStatus(RolloutFailed, func(*GroupRollout) {})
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
		t.Errorf("the rollout did not start over: %+v", r)
	}
	h.must(StopJob{Namespace: "default", JobID: "a", Time: 10})
	if r := h.snap().JobVersion("default", "a", 4).Rollout; r.Status != RolloutCancelled {
		t.Errorf("stopped: %+v", r)
	}
	h.must(RegisterJob{Job: rolledJob("3", 1), Time: 11})
	if j := h.rolled(); !j.Rollout.Fresh || h.snap().StableVersion(j, "") != nil {
		t.Errorf("a stopped job must have no version to revert to: %+v", j.Rollout)
	}
}

// TestRevert checks that a revert registers the stable version with the current counts, and that the stable version is
// never pruned.
func TestRevert(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: rolledJob("good", 2)})
	h.stable()
	for i := range 12 {
		h.must(RegisterJob{Job: rolledJob(strings.Repeat("x", i+1), 4)})
	}
	h.setRolloutStatus(RolloutFailed, func(*GroupRollout) {})
	j := h.rolled()
	plan := ApplyPlan{Term: testTerm, Rollouts: []RolloutChange{{Namespace: "default", JobID: "a", Revert: true,
		JobModifyIndex: j.JobModifyIndex, ModifyIndex: j.Rollout.ModifyIndex, Rollout: j.Rollout}}}
	h.must(plan)
	got := h.rolled()
	if task(got).Env["WORK"] != "good" || got.Version != 13 ||
		got.Reason != "version 12 failed, version 0 was restored" {
		t.Errorf("reverted to %v as version %d: %s", task(got).Env, got.Version, got.Reason)
	}
	h.must(plan) // a duplicate plan
	if h.rolled().Version != 13 {
		t.Error("a late plan reverted again")
	}
}

// TestVersionWithoutRolloutIsStable checks that a version that predates rollouts counts as stable.
func TestVersionWithoutRolloutIsStable(t *testing.T) {
	h := newTestStore(t).raise()
	n := h.node("n1")
	j := h.job(testJob("a", 1))
	h.report(h.place(j, 0, n.ID), 1, ClientRunning)
	if j.Rollout != nil || h.snap().AllocsServing(JobKey{"default", "a"}) != 1 {
		t.Fatalf("%+v, %d ready", j.Rollout, h.snap().AllocsServing(JobKey{"default", "a"}))
	}
	h.must(RegisterJob{Job: rolledJob("2", 1)})
	if v := h.snap().StableVersion(h.rolled(), "web"); v == nil || v.Version != 0 {
		t.Errorf("stable is %+v", v)
	}
}

func TestSteerRollout(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: rolledJob("1", 1)})
	h.stable()
	perform := func(do string) error {
		err, _ := h.try(SteerRollout{Namespace: "default", JobID: "a", JobVersion: h.rolled().Version, Do: do}).(error)
		return err
	}
	for _, do := range []string{RolloutPromote, RolloutPause, RolloutResume, RolloutFail} {
		if err := perform(do); !errors.Is(err, ErrConflict) {
			t.Errorf("%s of a successful rollout: %v", do, err)
		}
	}
	next := rolledJob("2", 1)
	group(next).Update.Canary = 1
	h.must(RegisterJob{Job: next})
	err := perform(RolloutPromote)
	if err == nil || !strings.Contains(err.Error(), "0 of 1 healthy in group \"web\"") {
		t.Errorf("promoted without canaries: %v", err)
	}
	if err := perform(RolloutResume); !errors.Is(err, ErrConflict) {
		t.Errorf("resume a running rollout: %v", err)
	}
	for _, do := range []string{RolloutPause, RolloutResume, RolloutFail} {
		if err := perform(do); err != nil {
			t.Error(err)
		}
	}
	if err := perform("dance"); err == nil {
		t.Error("danced")
	}
}

// TestUpdateRules checks that invalid update options are rejected with advice.
func TestUpdateRules(t *testing.T) {
	none := 0
	type (
		U = UpdateStrategy
		M = MigrateStrategy
	)
	for want, alter := range map[string]func(j *Job, u *U, m *M){
		"": func(*Job, *U, *M) {},
		"update.auto_promote: requires canaries": func(_ *Job, u *U, _ *M) {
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
		"update.canary: is not valid for a batch job, which has no deployments": func(j *Job, u *U, m *M) {
			j.Type, *u, *m = JobTypeBatch, UpdateStrategy{Canary: 1}, MigrateStrategy{}
		},
		"migrate: is not valid for batch jobs, because a drain waits": func(j *Job, u *U, _ *M) {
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
		{"defaults", nil, nil, 2, false, false},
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

func TestFailedDeploymentsDisplaceNoVersion(t *testing.T) {
	h := newTestStore(t).raise()
	for _, work := range []string{"old", "good"} {
		h.must(RegisterJob{Job: rolledJob(work, 2)})
		h.stable()
	}
	for range 10 {
		h.must(RegisterJob{Job: rolledJob("bad", 2)})
		h.setRolloutStatus(RolloutFailed, func(*GroupRollout) {})
		j := h.rolled()
		h.must(ApplyPlan{Term: testTerm, Rollouts: []RolloutChange{{Namespace: "default", JobID: "a", Revert: true,
			JobModifyIndex: j.JobModifyIndex, ModifyIndex: j.Rollout.ModifyIndex, Rollout: j.Rollout}}})
	}

	if all := h.snap().JobVersions("default", "a"); len(all) != maxVersions+2 || all[len(all)-1].Version != 0 {
		t.Errorf("%d versions are kept, back to version %d", len(all), all[len(all)-1].Version)
	}
}

// defaultUpdate returns the update strategy that a job file has by default.
func defaultUpdate(parallel int) UpdateStrategy {
	return UpdateStrategy{
		MaxParallel: parallel, HealthCheck: HealthChecks, MinHealthyTime: 10 * time.Second,
		HealthyDeadline: 5 * time.Minute, ProgressDeadline: 10 * time.Minute,
	}
}

func defaultMigrate() MigrateStrategy {
	return MigrateStrategy{
		MaxParallel: 1, HealthCheck: HealthChecks, MinHealthyTime: 10 * time.Second, HealthyDeadline: 5 * time.Minute,
	}
}
