package apply

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// history is a cluster with one job, shop.
type history struct {
	sticky bool
	t      *testing.T
	store  *state.Store
	index  uint64

	update state.UpdateStrategy
	count  int
}

func newHistory(t *testing.T) *history {
	h := &history{t: t, store: state.NewStore(), count: 2}
	h.update = state.UpdateStrategy{MaxParallel: 1, HealthCheck: state.HealthChecks, HealthyDeadline: time.Minute}
	h.apply(state.Lead{NodeID: "leader"})
	h.apply(state.RaiseLevel{Term: 1, Level: state.MaxLevel})
	return h
}

func (h *history) apply(cmd state.Command) {
	h.t.Helper()
	data, err := state.Encode(cmd)
	if err == nil {
		h.index++
		err, _ = h.store.Apply(h.index, 1, data).(error)
	}
	if err != nil {
		h.t.Fatalf("apply %T: %v", cmd, err)
	}
}

func (h *history) job() *state.Job { return h.store.Snapshot().Job("default", "shop") }

// run registers groups that are written as "name=image".
func (h *history) run(groups ...string) {
	j := &state.Job{
		Namespace: "default", ID: "shop", Name: "shop", Type: state.JobTypeService, NodePool: "default",
		Datacenters: []string{"*"}, Priority: 50,
	}
	restart := state.RestartPolicy{Mode: "fail", Interval: time.Minute}
	for _, group := range groups {
		name, image, _ := strings.Cut(group, "=")
		task := state.Task{
			Name: name, Driver: "docker", Config: map[string]any{"image": image}, RestartPolicy: restart,
			Resources: state.Resources{CPU: 100, MemoryMB: 100},
			LogConfig: state.LogConfig{MaxFiles: 1, MaxFileSizeMB: 1},
		}
		j.TaskGroups = append(j.TaskGroups, state.TaskGroup{
			Name: name, Count: h.count, Update: h.update, RestartPolicy: restart, Tasks: []state.Task{task},
			EphemeralDisk: state.EphemeralDisk{SizeMB: 100, Sticky: h.sticky},
		})
	}
	h.apply(state.RegisterJob{Job: j})
}

// end gives the deployment a status, and records that some groups have served.
func (h *history) end(status string, served ...string) {
	j := h.job()
	r := *j.Rollout
	r.Status, r.Groups = status, map[string]state.GroupRollout{}
	for name, g := range j.Rollout.Groups {
		if status == state.RolloutSuccessful {
			g.Best = h.count
		}
		r.Groups[name] = g
	}
	for _, name := range served {
		g := r.Groups[name]
		g.Served = true
		r.Groups[name] = g
	}

	h.apply(state.ApplyPlan{Term: 1, Rollouts: []state.RolloutChange{{
		Namespace: j.Namespace, JobID: j.ID, JobModifyIndex: j.JobModifyIndex, ModifyIndex: r.ModifyIndex, Rollout: &r,
	}}})
}

func (h *history) deploy(groups ...string) {
	h.run(groups...)
	h.end(state.RolloutSuccessful)
}

func (h *history) stop() { h.apply(state.StopJob{Namespace: "default", JobID: "shop"}) }

// starts stops the job, and describes what starting it runs.
func (h *history) starts() string {
	h.stop()
	spec, _ := SpecToStart(h.store.Snapshot(), h.job())
	if spec == nil {
		return "current"
	}

	var groups []string
	for _, g := range spec.TaskGroups {
		groups = append(groups, fmt.Sprintf("%d %s=%s", g.Count, g.Name, g.Tasks[0].Config["image"]))
	}
	return strings.Join(groups, ", ")
}

func TestSpecAfterOneUpdate(t *testing.T) {
	for name, tc := range map[string]struct {
		update func(*history)
		want   string
	}{
		"none":                  {func(*history) {}, "current"},
		"successful":            {func(h *history) { h.deploy("web=2") }, "current"},
		"failed":                {func(h *history) { h.run("web=2"); h.end(state.RolloutFailed) }, "2 web=1"},
		"unfinished":            {func(h *history) { h.run("web=2") }, "2 web=1"},
		"with a higher count":   {func(h *history) { h.count = 5; h.run("web=2") }, "5 web=1"},
		"canary with a count":   {func(h *history) { h.update.Canary, h.count = 1, 5; h.run("web=2") }, "2 web=1"},
		"no_fallback":           {func(h *history) { h.update.NoFallback = true; h.run("web=2") }, "current"},
		"only adds a group":     {func(h *history) { h.run("web=1", "side=2") }, "current"},
		"renames the group":     {func(h *history) { h.run("site=2") }, "2 web=1"},
		"after an earlier stop": {func(h *history) { h.stop(); h.run("web=2") }, "2 web=1"},

		"fall_back_together": {func(h *history) {
			h.update.NoFallback, h.update.FallBackTogether = true, true
			h.run("web=2")
		}, "2 web=1"},
		"canary with no_fallback": {func(h *history) {
			h.update.Canary, h.update.NoFallback = 1, true
			h.run("web=2")
		}, "2 web=1"},
		"adds a group that serves": {func(h *history) {
			h.run("web=2", "side=2")
			h.end(state.RolloutFailed, "side")
		}, "2 web=1, 2 side=2"},
		"after a purge": {func(h *history) {
			h.apply(state.StopJob{Namespace: "default", JobID: "shop", Purge: true})
			h.run("web=2")
		}, "current"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t)
			h.deploy("web=1")
			tc.update(h)

			if got := h.starts(); got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestSpecCombinesVersions(t *testing.T) {
	h := newHistory(t)
	h.run("side=0", "site=0")
	h.end(state.RolloutFailed, "site")
	h.run("side=1", "site=1")
	h.end(state.RolloutFailed, "side")
	if got, want := h.starts(), "2 side=1, 2 site=0"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	_, got := SpecToStart(h.store.Snapshot(), h.job())
	want := `the deployment of version 1 did not succeed, so job "shop" starts as it last served: version 0, with ` +
		"group \"side\" of version 1; to deploy version 1 again, run `drover job revert shop 1`"
	if got != want {
		t.Errorf("got the warning %q, want %q", got, want)
	}
}

func TestJobThatNeverServedStartsAsRegistered(t *testing.T) {
	h := newHistory(t)
	h.run("web=1")
	h.run("web=2")
	if got := h.starts(); got != "current" {
		t.Errorf("got %q, want the current version", got)
	}
}

func TestStartKeepsTheVersionThatMayHaveChangedTheData(t *testing.T) {
	h := newHistory(t)
	h.sticky = true
	h.deploy("db=v1")
	h.run("db=v2")
	if got := h.starts(); got != "current" {
		t.Errorf("got %s, want the current version", got)
	}
}
