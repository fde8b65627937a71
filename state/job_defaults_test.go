package state

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/feature"
)

func TestOnlyNewJobsGetNewDefaults(t *testing.T) {
	h := newTestStore(t)
	register := func(id string, count, want int) {
		t.Helper()
		j := testJob(id, count)
		j.TaskGroups[0].Tasks[0].Driver = "docker"
		j.Defaults = 99
		j.Type, j.ParameterizedJob = JobTypeBatch, &ParameterizedJob{Payload: "optional"}
		if got := h.job(j); got.Defaults != want || got.Version != uint64(count-1) {
			t.Errorf("version %d of job %s has the defaults %d, want %d", got.Version, id, got.Defaults, want)
		}
	}

	h.must(RaiseLevel{Term: testTerm, Level: feature.ImageDefaults - 1})
	register("old", 1, 0)
	h.must(RaiseLevel{Term: testTerm, Level: feature.ImageDefaults})
	register("old", 1, 0)
	register("old", 2, 0)
	register("new", 1, feature.ImageDefaults)

	for _, id := range []string{"old", "new"} {
		run := id + dispatchInfix + "1"
		h.must(DispatchJob{Namespace: "default", JobID: id, RunID: run})
		if got := h.snap().Job("default", run).Defaults; got != h.snap().Job("default", id).Defaults {
			t.Errorf("%s has the defaults %d", run, got)
		}
	}

	n := testNode("n1")
	n.Level = feature.ImageDefaults - 1
	h.must(RegisterNode{Node: n})
	register("new", 2, feature.ImageDefaults)
	register("during-upgrade", 1, 0)
}

func TestDefaultHostname(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Job, *TaskGroup)
		want   string
	}{
		"volume":    {func(*Job, *TaskGroup) {}, "shop-db-2"},
		"same name": {func(j *Job, _ *TaskGroup) { j.ID = "db" }, "db-2"},
		"odd name":  {func(j *Job, _ *TaskGroup) { j.ID = "_My.Shop" }, "my-shop-db-2"},
		"system":    {func(j *Job, _ *TaskGroup) { j.Type = JobTypeSystem }, "shop-db-bbbbbbbb"},
		"older job": {func(j *Job, _ *TaskGroup) { j.Defaults = 0 }, "aaaaaaaa"},
		"no volume": {func(_ *Job, g *TaskGroup) { g.Volumes = nil }, "aaaaaaaa"},
		"long name": {func(j *Job, _ *TaskGroup) { j.ID = strings.Repeat("x", 99) },
			strings.Repeat("x", 46) + "d4e95293-2"},
		"Docker volume": {func(_ *Job, g *TaskGroup) {
			g.Volumes, g.Tasks[0].Config["volumes"] = nil, []any{"data:/data"}
		}, "shop-db-2"},
		"requested by an older job": {func(j *Job, g *TaskGroup) {
			j.Defaults, g.Tasks[0].Config["docker_defaults"] = 0, true
		}, "shop-db-2"},
		"Kubernetes": {func(_ *Job, g *TaskGroup) {
			g.Tasks[0].ExpandEnv, g.Tasks[0].Config["mount_task_dirs"] = new(bool), false
		}, "aaaaaaaa"},
	} {
		j := &Job{ID: "shop", Defaults: feature.ImageDefaults}
		g := &TaskGroup{Name: "db", Tasks: []Task{containerTask("c")}, Volumes: map[string]VolumeRequest{"v": {}}}
		c.change(j, g)

		a := &Alloc{ID: "aaaaaaaa-1", Index: 2, AllocNode: &AllocNode{NodeID: "bbbbbbbb-1"}}
		if got := j.DefaultHostname(g, a); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
