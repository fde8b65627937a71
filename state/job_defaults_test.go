package state

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state/feature"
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
		"docker_dns": {func(_ *Job, g *TaskGroup) { g.Networks = []Network{{DockerDNS: true}} }, "shop-db-3"},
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

func TestEarlierConversionKeepsItsDefaults(t *testing.T) {
	const heading = "# Converted from compose.yml by `drover convert`.\n"
	for name, c := range map[string]struct {
		source       string
		option, want bool
	}{
		"earlier": {source: heading},
		"current": {source: heading, option: true, want: true},
		"written": {source: "# Our shop\n", want: true},
	} {
		h, j := storeWithPods(t), dockerDNSJob("a", 1)
		node := podNode("n1")
		node.Level = feature.ImageDefaults
		h.must(RegisterNode{Node: node})

		g := group(j)
		g.Networks[0].DockerDNS, g.Tasks[0].Driver = false, "docker"
		g.Services = []Service{{Name: "shop", Provider: "nomad", Tags: []string{"traefik.enable=true"}}}
		if c.option {
			g.Tasks[0].Config = map[string]any{"docker_defaults": true}
		}
		h.must(RegisterJob{Job: j, Submission: &Submission{Source: c.source, Format: FormatHCL}})

		j = h.snap().Job("default", "a")
		report := AllocReport{ID: h.place(j, 0, "n1", 20001).ID, Status: ClientRunning,
			Tasks: map[string]TaskState{"server": {State: TaskRunning, ExposedPort: 80}}}
		h.must(Report{Nodes: []NodeReport{{NodeID: "n1", Boot: 1, Seq: 1, Allocs: []AllocReport{report}}}})

		if got := j.Defaults != 0; got != c.want {
			t.Errorf("%s: the job has the defaults %d", name, j.Defaults)
		}
		if got := h.shopService().Endpoints[0].Port == 80; got != c.want {
			t.Errorf("%s: the route uses the exposed port: %t", name, got)
		}
	}
}

func TestNeedsImageDefaults(t *testing.T) {
	for name, task := range map[string]Task{
		"plain":    {Templates: []Template{{DestPath: "local/a"}}},
		"secret":   {Templates: []Template{{DestPath: "secrets/a"}}},
		"identity": {Identities: []WorkloadIdentity{{}}},
		"route":    {Services: []Service{{Tags: []string{"traefik.enable=true"}}}},
	} {
		task.Name, task.Driver = "c", "docker"
		g, j := &TaskGroup{Tasks: []Task{task}}, &Job{Defaults: feature.ImageDefaults}

		if got, old := j.NeedsImageDefaults(g), new(Job).NeedsImageDefaults(g); old || got != (name != "plain") {
			t.Errorf("%s: %t in a new job, %t in an older one", name, got, old)
		}
	}
}
