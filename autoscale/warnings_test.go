package autoscale

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestReferenceTo(t *testing.T) {
	reference, err := referenceTo(state.ServiceKey{Namespace: "shop", Name: "web"})
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		`{{ range nomadService "web" }}`: true, `{{ range service "v2.web|any" }}`: true,
		`{{ range nomadService 1 $id "web" }}`: true, "http://web": true, "http://web/cart": true, "web:8080": true,
		"web.service.consul": true, "web.shop.drover.internal": true,
		"web": false, "https://web.example.com": false, "http://webapp": false, "my-web:8080": false,
		`{{ range service "web-admin" }}`: false,
	} {
		if got := reference.MatchString(text); got != want {
			t.Errorf("%s: got %t, want %t", text, got, want)
		}
	}
}

// TestWarnerFollowsChanges checks that a Warner notices when a job starts and ceases to scale to zero, and that its
// work does not depend on the number of other jobs.
func TestWarnerFollowsChanges(t *testing.T) {
	store := state.NewStore()
	apply := func(cmd state.Command) {
		t.Helper()
		if err, failed := store.ApplyCommand(store.Snapshot().Index()+1, 1, cmd).(error); failed {
			t.Fatal(err)
		}
	}
	apply(state.InitCluster{ClusterID: "c", Time: 1})
	apply(state.Lead{NodeID: "s1", Time: 2})
	apply(state.RaiseLevel{Term: 1, Level: state.MaxLevel})
	job := func(id string, edit func(*state.TaskGroup)) *state.Job {
		g := state.TaskGroup{Name: "g", Count: 1, Tasks: []state.Task{{Name: "t", Driver: "exec"}}}
		edit(&g)
		return &state.Job{Namespace: "default", ID: id, Type: state.JobTypeService, TaskGroups: []state.TaskGroup{g}}
	}
	web := func(minimum int) state.Command {
		return state.RegisterJob{Job: job("web", func(g *state.TaskGroup) {
			g.Services = []state.Service{{Name: "web"}}
			g.Scaling = &state.Scaling{Enabled: true, Min: minimum, Max: 2,
				Policy: &state.ScalingPolicy{CPU: 60, Idle: time.Minute}}
		})}
	}
	client := job("client", func(g *state.TaskGroup) { g.Tasks[0].Env = map[string]string{"URL": "http://web"} })
	var w Warner
	for i, step := range []struct {
		cmd  state.Command
		want int
	}{
		{web(1), 0}, {web(0), 1}, {web(1), 0}, {web(0), 1},
		{state.StopJob{Namespace: "default", JobID: "web", Purge: true}, 0},
	} {
		apply(step.cmd)
		if got := w.Warnings(store.Snapshot(), client); len(got) != step.want {
			t.Errorf("step %d: got %q, want %d warnings", i, got, step.want)
		}
	}
	allocs := func() float64 { return testing.AllocsPerRun(10, func() { w.Warnings(store.Snapshot(), client) }) }
	before := allocs()
	for i := range 1000 {
		apply(state.RegisterJob{Job: job(fmt.Sprint("other-", i), func(*state.TaskGroup) {})})
	}
	if after := allocs(); after > before {
		t.Errorf("%v allocations with 1,000 other jobs, and %v without", after, before)
	}
}
