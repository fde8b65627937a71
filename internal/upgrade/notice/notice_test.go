package notice

import (
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestForJobs(t *testing.T) {
	type edit func(*state.Job, *state.TaskGroup, *state.Task)
	port := func(mode, hostNetwork string) edit {
		return func(_ *state.Job, g *state.TaskGroup, _ *state.Task) {
			g.Networks = []state.Network{{Mode: mode, DynamicPorts: []state.Port{{HostNetwork: hostNetwork}}}}
		}
	}
	option := func(name string, value any) edit {
		return func(_ *state.Job, _ *state.TaskGroup, t *state.Task) { t.Config[name] = value }
	}
	device := func(_ *state.Job, _ *state.TaskGroup, t *state.Task) {
		t.Resources.Devices = []state.RequestedDevice{{Name: "gpu"}}
	}
	stopped := func(j *state.Job, _ *state.TaskGroup, _ *state.Task) { j.Stop = true }
	run := func(j *state.Job, _ *state.TaskGroup, _ *state.Task) { j.ParentID = "nightly" }
	batch := func(j *state.Job, _ *state.TaskGroup, _ *state.Task) { j.Type = state.JobTypeBatch }
	checked := func(j *state.Job, _ *state.TaskGroup, _ *state.Task) { j.Name = "checked" }
	published, forced := port(state.NetworkBridge, ""), option("force_pull", true)

	for name, tt := range map[string]struct {
		edits []edit
		want  string // a part of the only notice, or "" for none
	}{
		"unaffected":           {},
		"published port":       {[]edit{published}, "published ports"},
		"loopback port":        {edits: []edit{port(state.NetworkBridge, "loopback")}},
		"host network":         {edits: []edit{port(state.NetworkHost, "")}},
		"stopped":              {edits: []edit{published, stopped}},
		"run":                  {edits: []edit{published, run}},
		"device":               {[]edit{device}, "CDI"},
		"device of a process":  {edits: []edit{device, option("image", nil)}},
		"Compose":              {[]edit{option("docker_defaults", true)}, "Compose"},
		"force_pull":           {[]edit{forced}, "force_pull"},
		"force_pull, unpinned": {edits: []edit{forced, option("image", "app:1")}},
		"force_pull, batch":    {edits: []edit{forced, batch}},
		"checked tag":          {[]edit{checked}, "moved tags"},
	} {
		task := state.Task{Config: map[string]any{"image": "app:1@sha256:" + strings.Repeat("a", 64)}}
		j := &state.Job{Namespace: "shop", ID: "web", Type: state.JobTypeService}
		j.TaskGroups = []state.TaskGroup{{Tasks: []state.Task{task}}}
		for _, e := range tt.edits {
			e(j, &j.TaskGroups[0], &j.TaskGroups[0].Tasks[0])
		}

		got := ForJobs([]*state.Job{j}, func(j *state.Job) bool { return j.Name == "checked" })
		if tt.want == "" && len(got) == 0 {
			continue
		}
		if tt.want == "" || len(got) != 1 || !strings.Contains(got[0].Change, tt.want) ||
			!strings.HasSuffix(got[0].Details(), " Jobs: shop/web.") {
			t.Errorf("%s: got %v, want %q", name, got, tt.want)
		}
	}
}

func TestDetailsLimitsNames(t *testing.T) {
	got := Notice{Names: slices.Repeat([]string{"web"}, maxNames+2)}.Details()
	if strings.Count(got, "web") != maxNames || !strings.HasSuffix(got, "web and 2 more.") {
		t.Errorf("got %q", got)
	}
}
