package stacksource

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func job(id, image string, count int) *state.Job {
	return &state.Job{Namespace: "default", ID: id, Name: id, Type: state.JobTypeService,
		TaskGroups: []state.TaskGroup{{Name: "main", Count: count, Tasks: []state.Task{
			{Name: "main", Driver: "docker", Config: map[string]any{"image": image}},
		}}}}
}

func withVolume(confined bool) *state.Job {
	j := job("db", "db:1", 1)
	j.TaskGroups[0].Volumes = map[string]state.VolumeRequest{
		"data": {Type: "host", Source: "data", NoHostVolume: confined},
	}
	return j
}

func TestDrift(t *testing.T) {
	pinned := func(digit string) string { return "app:1@sha256:" + strings.Repeat(digit, 64) }
	run := func(t *testing.T, snap *state.Snapshot, cmd state.Command) *state.Snapshot {
		t.Helper()
		next, result := snap.With(snap.Index()+1, snap.LeadTerm(), cmd)
		if err, failed := result.(error); failed {
			t.Fatal(err)
		}
		return next
	}

	base := statetest.New(t).After(state.TurnDataKey{ID: "k", Key: make([]byte, 32)})
	base = run(t, base, state.PutStackSource{Namespace: "default", Name: "shop", Sealed: []byte("x"), DataKey: "k"})
	base = run(t, base, state.ApplyJobs{
		Namespace: "default", Stack: "shop",
		Jobs:   []state.AppliedJob{{Job: job("web", pinned("a"), 1)}, {Job: withVolume(false)}},
		Source: &state.SourceApply{Term: base.LeadTerm(), SettingsIndex: base.Index()},
	})
	register := func(j *state.Job) state.Command { return state.RegisterJob{Job: j} }
	add := state.ApplyJobs{Namespace: "default", Stack: "shop", StackModifyIndex: base.Index(),
		Jobs: []state.AppliedJob{{Job: job("extra", "app:1", 1)}}}

	for name, c := range map[string]struct {
		cmd  state.Command
		want string
	}{
		"digest":    {register(job("web", pinned("b"), 1)), ""},
		"confined":  {register(withVolume(true)), ""},
		"other job": {register(job("other", "app:1", 1)), ""},
		"tag":       {register(job("web", "app:2", 1)), `job "web" was changed`},
		"count":     {register(job("web", pinned("a"), 2)), `job "web" was changed`},
		"scale":     {state.RegisterJob{Job: job("web", pinned("a"), 2), Scales: true}, ""},
		"stop":      {state.StopJob{Namespace: "default", JobID: "web"}, `job "web" was stopped`},
		"purge":     {state.StopJob{Namespace: "default", JobID: "web", Purge: true}, `job "web" was deleted`},
		"addition":  {add, `job "extra" was added`},
	} {
		t.Run(name, func(t *testing.T) {
			snap := run(t, base, c.cmd)
			if got := strings.Join(Drift(snap, snap.StackSource("default", "shop")), ", "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
