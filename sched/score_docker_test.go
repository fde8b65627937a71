package sched

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestProjectStartsOnDockersNode(t *testing.T) {
	names := []string{"n1", "n2", "n3"}
	for _, want := range names {
		w := newWorld(t, DefaultOptions())
		for _, name := range names {
			w.node(name)
		}

		release := &state.Release{Origin: state.FromCompose}
		for n := range w.snap().Nodes() {
			if n.Name == want {
				release.DockerNode = n.ID
			}
		}
		j := job("web", func(j *state.Job) { j.TaskGroups[0].Tasks[0].Config["docker_defaults"] = true })
		w.must(state.RegisterJob{Job: j, Release: release, Time: w.now})
		w.converge()

		if got := w.latest("web.web[0]").NodeName; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
