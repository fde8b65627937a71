package pinning

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestServiceKeepsItsBuildFromDocker(t *testing.T) {
	for name, keeps := range map[string]bool{"drover.local/default/shop/db:docker-1": true, "docker.io/x/y:1": false} {
		s := newSubmission(t)
		s.Project, s.answer = s.Jobs[0].ID, api.ImageAnswer{Code: api.CodeNotFound, Error: "no such image"}
		s.cluster.Add(&state.Image{Digest: digest("0"), Names: []string{name}})

		_, err := s.pin(t)
		if got := s.task.ImageDigest(); (err == nil && got == digest("0")) != keeps {
			t.Errorf("%s: got %q and %v", name, got, err)
		}
	}
}

func TestStandInForADigest(t *testing.T) {
	service := func(image string) *state.Job {
		task := state.Task{Name: "web", Driver: "docker", Config: map[string]any{"image": image}}
		return &state.Job{TaskGroups: []state.TaskGroup{{Name: "web", Tasks: []state.Task{task}}}}
	}

	named, edited := "registry:5000/db@"+digest("1"), "registry:5000/db@"+digest("2")
	standIn := StandIn(named, digest("0"))
	for file, want := range map[string]string{named: standIn, edited: edited} {
		j := service(file)
		KeepBuilds(service(standIn), j, &api.ProjectValues{}, api.PinAuto)
		if task := &j.TaskGroups[0].Tasks[0]; task.Config["image"] != want || task.ImageDigest() == "" {
			t.Errorf("%s: got %s, want %s", file, task.Config["image"], want)
		}
	}
}
