package job

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestLastStableVersion(t *testing.T) {
	const ok, failed = state.RolloutSuccessful, state.RolloutFailed
	v := func(spec string, count int, status string) *state.Job {
		return &state.Job{
			Name: spec, TaskGroups: []state.TaskGroup{{Name: "g", Count: count}},
			Rollout: &state.Rollout{Status: status, Groups: map[string]state.GroupRollout{"g": {Best: count}}},
		}
	}
	mount := func(j *state.Job, confined bool) *state.Job {
		j.TaskGroups[0].Volumes = map[string]state.VolumeRequest{"v": {Source: "data", NoHostVolume: confined}}
		return j
	}
	served := func(j *state.Job) *state.Job {
		j.Rollout.Groups["g"] = state.GroupRollout{Served: true}
		return j
	}

	for name, tc := range map[string]struct {
		newestFirst []*state.Job
		want        int // position, or 0 for none
	}{
		"failed updates":           {[]*state.Job{v("c", 1, failed), v("b", 1, failed), v("a", 1, ok)}, 2},
		"scaled after the update":  {[]*state.Job{v("b", 3, ok), v("b", 1, ok), v("a", 1, ok)}, 2},
		"scaled before the update": {[]*state.Job{v("b", 3, ok), v("a", 3, ok), v("a", 1, ok)}, 1},
		"never ran":                {[]*state.Job{v("c", 1, ok), v("b", 0, ok), v("a", 1, ok)}, 2},
		"already rolled back":      {[]*state.Job{v("a", 1, ok), v("b", 1, failed), v("a", 1, ok)}, 0},
		"only a group served":      {[]*state.Job{v("c", 1, failed), v("b", 1, failed), served(v("a", 1, failed))}, 2},
		"the group is unchanged":   {[]*state.Job{v("a", 2, failed), served(v("a", 1, failed))}, 0},

		"scaled by a ci token": {
			[]*state.Job{mount(v("b", 3, ok), true), mount(v("b", 1, ok), false), v("a", 1, ok)}, 2,
		},
	} {
		var want *state.Job
		if tc.want > 0 {
			want = tc.newestFirst[tc.want]
		}
		if got := lastStableVersion(tc.newestFirst, nil); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}
