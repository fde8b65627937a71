package state

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// scalingJob returns a job whose group scales between 1 and 20.
func scalingJob(work string, count int) *Job {
	j := rolledJob(work, count)
	group(j).Scaling = &Scaling{Min: 1, Max: 20, Enabled: true, Policy: &ScalingPolicy{CPU: 60, Cooldown: time.Minute}}
	return j
}

// scaledStore returns a store with a stable job that declares 3 allocations and has been scaled to 6.
func scaledStore(t *testing.T) *testStore {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: scalingJob("1", 3), Time: 5})
	h.stable()
	h.must(h.scaleTo(6, ScaledByAutoscaler))
	return h
}

func (h *testStore) scaleTo(count int, by string) ScaleGroup {
	j := h.rolled()
	return ScaleGroup{Term: testTerm, Namespace: "default", JobID: "a", Group: "web", From: j.CountInForce(group(j)),
		To: count, By: by, Message: "CPU 91%, target 60%"}
}

func (h *testStore) wantCount(count int, version uint64) {
	h.t.Helper()
	if j := h.rolled(); group(j).Count != count || j.Version != version {
		h.t.Fatalf("version %d has a count of %d, want %d in version %d", j.Version, group(j).Count, count, version)
	}
}

func (h *testStore) wantRefused(cmd Command, want error) {
	h.t.Helper()
	_, result := h.snap().With(h.snap().Index()+1, testTerm, cmd)
	if err, _ := result.(error); !errors.Is(err, want) {
		h.t.Errorf("%+v: got %v, want %v", cmd, result, want)
	}
}

func TestRegistrationKeepsScaledCount(t *testing.T) {
	bounded := func(count, low, high int) *Job {
		j := scalingJob("1", count)
		group(j).Scaling.Min, group(j).Scaling.Max = low, high
		return j
	}
	reverted := scalingJob("0", 2)
	reverted.Reason = "reverted to version 0"
	for name, c := range map[string]struct {
		job     *Job
		count   int
		version uint64
	}{
		"same file":        {scalingJob("1", 3), 6, 0},
		"new task":         {scalingJob("2", 3), 6, 1},
		"new count":        {scalingJob("1", 8), 8, 1},
		"lower maximum":    {bounded(3, 1, 4), 4, 1},
		"revert":           {reverted, 6, 1},
		"no scaling block": {rolledJob("1", 3), 3, 1},
	} {
		t.Run(name, func(t *testing.T) {
			h := scaledStore(t)
			h.must(RegisterJob{Job: c.job, Time: 9})
			h.wantCount(c.count, c.version)
			if v := h.snap().JobVersion("default", "a", c.version); group(v).Count != group(c.job).Count ||
				v.Scaled != nil {
				t.Errorf("the version has a count of %d and %+v", group(v).Count, v.Scaled)
			}
			if diff := DiffJobs(h.rolled(), c.job); len(diff) > 0 {
				t.Errorf("the job differs from its file: %+v", diff)
			}
		})
	}
}

func TestOmittedCountFollowsMinimum(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: scalingJob("1", 1)})
	h.must(h.scaleTo(6, ScaledByAutoscaler))
	next := scalingJob("1", 2)
	group(next).Scaling.Min = 2
	h.must(RegisterJob{Job: next})
	h.wantCount(6, 1)
}

func TestStartKeepsScaledCount(t *testing.T) {
	h := scaledStore(t)
	h.must(StopJob{Namespace: "default", JobID: "a"})
	h.wantRefused(h.scaleTo(7, ScaledByAutoscaler), ErrConflict)
	h.must(RegisterJob{Job: h.rolled().spec()})
	h.wantCount(6, 0)
}

func TestEditedCountOfReadJob(t *testing.T) {
	j := *scaledStore(t).rolled()
	if got := group(j.spec()).Count; got != 3 {
		t.Errorf("an unchanged job declares %d, want 3", got)
	}
	j.TaskGroups = []TaskGroup{*group(&j)}
	group(&j).Count = 9
	if got := group(j.spec()).Count; got != 9 {
		t.Errorf("an edited job declares %d, want 9", got)
	}
}

func TestScalingCreatesNoVersion(t *testing.T) {
	h := scaledStore(t)
	before := h.rolled()
	for i := range 100 {
		h.must(h.scaleTo(1+i%20, ScaledByAutoscaler))
	}
	j := h.rolled()
	h.wantCount(20, 0)
	if j.JobModifyIndex != before.JobModifyIndex || !sameJSON(j.Rollout, before.Rollout) {
		t.Errorf("check index %d → %d, rollout %+v → %+v", before.JobModifyIndex, j.JobModifyIndex, before.Rollout,
			j.Rollout)
	}
	events := j.Scaled["web"].Events
	if e := events[0]; len(events) != MaxScalingEvents ||
		fmt.Sprint(e.From, e.To, e.By, e.Message) != fmt.Sprint(19, 20, ScaledByAutoscaler, "CPU 91%, target 60%") {
		t.Errorf("events: %+v", events)
	}
	if group(before).Count != 6 || len(before.Scaled["web"].Events) != 1 {
		t.Errorf("an earlier snapshot changed: %+v", before.Scaled)
	}
}

func TestScaleGroupRefusals(t *testing.T) {
	h := scaledStore(t)
	stale, deposed, unknown := h.scaleTo(7, ScaledByAutoscaler), h.scaleTo(7, ScaledByAutoscaler), h.scaleTo(7, "user")
	stale.From = 3
	deposed.Term++
	unknown.Group = "other"
	h.wantRefused(stale, ErrIndexMismatch)
	h.wantRefused(deposed, ErrStaleTerm)
	h.wantRefused(unknown, ErrNotFound)
	h.wantRefused(h.scaleTo(21, ScaledByUser), ErrInvalid)
	h.wantRefused(h.scaleTo(0, ScaledByAutoscaler), ErrInvalid)
}

func TestScalingOverride(t *testing.T) {
	h := scaledStore(t)
	h.must(h.scaleTo(8, ScaledByUser))
	h.wantRefused(h.scaleTo(3, ScaledByAutoscaler), ErrInvalid)
	h.must(h.scaleTo(10, ScaledByAutoscaler))
	late := h.scaleTo(3, ScaledByAutoscaler)
	late.Time = h.rolled().Scaled["web"].Override.Until()
	h.must(late)

	h.must(h.scaleTo(2, ScaledByUser))
	h.wantRefused(h.scaleTo(3, ScaledByAutoscaler), ErrInvalid)
	h.must(ScaleGroup{Namespace: "default", JobID: "a", Group: "web", By: ScaledByUser, Resume: true})
	h.wantCount(2, 0)
	h.must(h.scaleTo(3, ScaledByAutoscaler))
}

func TestScalingDuringDeployment(t *testing.T) {
	h := scaledStore(t)
	next := scalingJob("2", 10)
	group(next).Update.Canary = 1
	h.must(RegisterJob{Job: next})
	h.must(h.scaleTo(7, ScaledByAutoscaler))
	j := h.rolled()
	if r := j.Rollout; r.Status != RolloutRunning || !r.Groups["web"].Canarying() || j.CountInForce(group(j)) != 7 {
		t.Fatalf("rollout: %+v", r)
	}
	h.wantCount(10, 1)

	h.setRolloutStatus(RolloutFailed, func(*GroupRollout) {})
	j = h.rolled()
	h.must(ApplyPlan{Term: testTerm, Rollouts: []RolloutChange{{Namespace: "default", JobID: "a", Revert: true,
		JobModifyIndex: j.JobModifyIndex, ModifyIndex: j.Rollout.ModifyIndex, Rollout: j.Rollout}}})
	h.wantCount(7, 2)
	h.must(RegisterJob{Job: scalingJob("1", 3)})
	h.wantCount(7, 2)
}

func TestScalingByVersionRecordsEvent(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: rolledJob("1", 2)})
	h.must(By{"ops", RegisterJob{Job: rolledJob("1", 5), Scales: true, ScaleMessage: "sale"}})
	h.wantCount(5, 1)
	if e := h.rolled().Scaled["web"].Events; len(e) != 1 || e[0].From != 2 || e[0].To != 5 || e[0].Message != "sale" ||
		e[0].By != ScaledByUser || e[0].Actor != "ops" {
		t.Errorf("events: %+v", e)
	}
	h.must(RegisterJob{Job: rolledJob("1", 2)})
	h.wantCount(2, 2)
}

// sleepingJob returns a job that scales to zero and has a route in tags with variables.
func sleepingJob(work string) *Job {
	j := scalingJob(work, 1)
	g := group(j)
	g.Scaling.Min, g.Scaling.Policy.Idle = 0, time.Minute
	g.Services = []Service{{Name: "web", Provider: "nomad", PortLabel: "8080", Tags: []string{"traefik.enable=true",
		"traefik.http.routers.${NOMAD_JOB_NAME}.rule=Host(`${NOMAD_JOB_NAME}.example.com`)"}}}
	return j
}

func sleepingStore(t *testing.T) *testStore {
	h := newTestStore(t).raise()
	h.must(RegisterJob{Job: sleepingJob("1"), Time: 5})
	h.stable()
	h.must(h.scaleTo(0, ScaledByIdle))
	return h
}

func TestSleepingJobKeepsItsRoutes(t *testing.T) {
	h := sleepingStore(t)
	snap := h.snap()
	if status := snap.JobStatus(h.rolled()); status != JobStatusRunning {
		t.Errorf("the job is %s", status)
	}
	v, _ := snap.NetService(snap.ServiceName("default", "web"), nil)
	if !v.OnDemand || len(v.Routes) == 0 || v.Routes[0].Rule != "Host(`a.example.com`)" {
		t.Errorf("the service is %+v", v)
	}
	if routes := snap.IngressRoutes(); len(routes) == 0 || !routes[0].Sleeping || routes[0].Why != "" {
		t.Errorf("the routes are %+v", routes)
	}
	h.must(StopJob{Namespace: "default", JobID: "a"})
	if h.snap().JobStatus(h.rolled()) != JobStatusDead || h.snap().ServiceSleeps(v.Key()) {
		t.Error("the stopped job is still sleeping")
	}
}

func TestNewVersionWakesSleepingGroup(t *testing.T) {
	h := sleepingStore(t)
	h.must(RegisterJob{Job: sleepingJob("1"), Time: 8})
	h.wantCount(0, 0)
	next := sleepingJob("2")
	group(next).Update.Canary = 1
	h.must(RegisterJob{Job: next, Time: 9})
	h.wantCount(1, 1)
	j := h.rolled()
	if e := j.Scaled["web"].Events[0]; e.From != 0 || e.To != 1 || e.By != ScaledByJob ||
		j.Rollout.Groups["web"].Canaries != 1 || j.CountInForce(group(j)) != 1 {
		t.Errorf("event %+v, rollout %+v", e, j.Rollout)
	}

	h = sleepingStore(t)
	group(next).Count = 0
	h.must(RegisterJob{Job: next, Time: 9})
	h.wantCount(0, 1)
}

func TestRequestsAreHeldUntilGroupStopsSleeping(t *testing.T) {
	for name, edit := range map[string]func(*TaskGroup){
		"no policy": func(g *TaskGroup) { g.Scaling = nil },
		"min = 1":   func(g *TaskGroup) { g.Scaling.Min, g.Scaling.Policy.Idle = 1, 0 },
	} {
		h := sleepingStore(t)
		onDemand := func() bool {
			v, _ := h.snap().NetService(h.snap().ServiceName("default", "web"), nil)
			return v.OnDemand
		}

		next := sleepingJob("1")
		edit(group(next))
		h.must(RegisterJob{Job: next, Time: 9})
		if !onDemand() {
			t.Errorf("%s: requests fail until the allocation has started", name)
		}

		h.stable()
		if onDemand() {
			t.Errorf("%s: requests are still held after the deployment", name)
		}
	}
}

func TestSleepObstacle(t *testing.T) {
	for want, change := range map[string]func(*Service){
		"": func(s *Service) {
			s.Tags = append(s.Tags, "traefik.http.middlewares.m.x.replacement=${1}")
		},
		"bypass the proxy": func(s *Service) { s.Ingress = &Ingress{Port: 5432} },
		"use variables":    func(s *Service) { s.Tags[1] = "traefik.http.routers.r.rule=Host(`${node.unique.name}`)" },
	} {
		j := sleepingJob("1")
		change(&group(j).Services[0])
		if got := j.SleepObstacle(group(j)); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
