package images

import (
	"fmt"
	"slices"
	"testing"

	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestExpendable(t *testing.T) {
	deploying := func(build int) *statetest.Cluster {
		c := statetest.New(t, statetest.Stateless)
		c.Job.TaskGroups[0].Update = state.UpdateStrategy{MaxParallel: 1, HealthCheck: state.HealthTaskStates}
		c.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"image": fmt.Sprint("drover.local/shop/web:", build)}
		return c
	}

	c := deploying(1)
	c.Delete(c.Alloc)
	c.Job.Rollout = &state.Rollout{
		Status: state.RolloutSuccessful, Groups: map[string]state.GroupRollout{"main": {Best: 1}},
	}
	snap := c.Snapshot()
	apply := func(cmd state.Command) {
		var result any
		if snap, result = snap.With(snap.Index()+1, snap.LeadTerm(), cmd); result != nil {
			if err, failed := result.(error); failed {
				t.Fatal(err)
			}
		}
	}

	shop := imageimport.Share{Owner: "shop"}
	build, file := shop.Source(imageimport.BuildMark+"shop/web"), shop.Source("app.tar")
	for i, img := range []struct{ name, source string }{
		{"web:0", build}, {"web:1", build}, {"web:2", build}, {"web:3", build}, {"web:4", build},
		{"deleted:1", build}, {"tool:1", file}, {"tool:2", file}, {"lib:1", "of an operator"}, {"lib:2", file},
	} {
		names := []string{"drover.local/shop/" + img.name}
		apply(state.UpsertImage{Image: &state.Image{Digest: digest(i), Names: names, Source: img.source}})
	}

	for _, build := range []int{0, 2, 3, 4} { // they never become healthy
		apply(state.RegisterJob{Job: deploying(build).Job})
	}
	apply(state.TagVersion{Namespace: c.Job.Namespace, JobID: c.Job.ID, JobVersion: 2, Name: "release"})

	var got []string
	for _, img := range Expendable(snap) {
		got = append(got, img.Names[0][len("drover.local/shop/"):])
	}
	if want := []string{"deleted:1", "tool:1", "web:0", "web:3"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
