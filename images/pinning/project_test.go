package pinning

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestKeepBuilds(t *testing.T) {
	running, current := image+"@"+digest("0"), image+"@"+digest("1")
	service := func(image string) *state.Job {
		task := state.Task{Name: "web", Driver: "docker", Config: map[string]any{"image": image}}
		return &state.Job{TaskGroups: []state.TaskGroup{{Name: "web", Tasks: []state.Task{task}}}}
	}

	for name, c := range map[string]struct {
		change      func(*api.ProjectValues, *state.Task)
		want, newer string
	}{
		"moved tag":   {func(*api.ProjectValues, *state.Task) {}, running, current},
		"pull":        {func(p *api.ProjectValues, _ *state.Task) { p.Pull = true }, current, ""},
		"pull policy": {func(_ *api.ProjectValues, t *state.Task) { t.Config["force_pull"] = true }, current, ""},
		"import":      {func(p *api.ProjectValues, _ *state.Task) { p.Pins[0].Imported = true }, current, ""},
		"own digest":  {func(p *api.ProjectValues, _ *state.Task) { p.Pins = nil }, current, ""},
		"other tag":   {func(_ *api.ProjectValues, t *state.Task) { t.Config["image"] = image + "2" }, image + "2", ""},

		"new service": {func(p *api.ProjectValues, t *state.Task) {
			t.Name, p.Pins[0].Task = "other", "other"
		}, running, current},
		"not pinned": {func(p *api.ProjectValues, t *state.Task) {
			p.Pins, t.Config["image"] = nil, image
		}, running, ""},
	} {
		j := service(current)
		task := &j.TaskGroups[0].Tasks[0]
		project := &api.ProjectValues{Pins: []api.ImagePin{{TaskGroup: "web", Task: "web", Digest: digest("1")}}}
		c.change(project, task)

		pins, newer := KeepBuilds(service(running), j, project, api.PinAuto)
		if got := task.Config["image"]; got != c.want || newer[task.Name] != c.newer {
			t.Errorf("%s: got %s and the newer %q, want %s and %q", name, got, newer, c.want, c.newer)
		}
		if c.want == running && len(pins) > 0 {
			t.Errorf("%s: got %+v, which no longer holds", name, pins)
		}
	}
}
