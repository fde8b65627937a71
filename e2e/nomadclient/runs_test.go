package nomadclient

import (
	"strings"
	"testing"

	"github.com/hashicorp/nomad/api"
)

// greeter returns a batch job that prints a greeting for the name in its payload.
func greeter(name string) *api.Job {
	const script = `echo "$NOMAD_META_greeting, $(cat $NOMAD_TASK_DIR/who 2>/dev/null || echo all)"`
	task := api.NewTask("greet", "exec").SetConfig("command", "/bin/sh").SetConfig("args", []string{"-c", script}).
		Require(&api.Resources{CPU: new(50), MemoryMB: new(32)})
	job := api.NewBatchJob(name, name, "global", 50).AddDatacenter("dc1")
	return job.AddTaskGroup(api.NewTaskGroup("greet", 1).AddTask(task)).SetMeta("greeting", "hello")
}

// completed waits until the only allocation of a run is complete, and returns its output.
func (s *session) completed(t *testing.T, run string) string {
	t.Helper()
	list := func(q *api.QueryOptions) ([]*api.AllocationListStub, *api.QueryMeta, error) {
		return s.Jobs().Allocations(run, true, q)
	}
	allocs := until(t, "a complete allocation of "+run, list, func(list []*api.AllocationListStub) bool {
		return len(list) == 1 && list[0].ClientStatus == api.AllocClientStatusComplete
	})
	a, _, err := s.Allocations().Info(allocs[0].ID, nil)
	if err != nil {
		t.Fatal(err)
	}
	frames, errs := s.AllocFS().Logs(a, false, "greet", "stdout", "start", 0, nil, nil)
	return strings.TrimSpace(text(t, frames, errs))
}

// runs starts runs of a parameterized job and of a periodic job, and reads them as children of those jobs.
func (s *session) runs(t *testing.T) {
	job := greeter("convert")
	job.ParameterizedJob = &api.ParameterizedJobConfig{Payload: "required", MetaRequired: []string{"greeting"}}
	job.TaskGroups[0].Tasks[0].DispatchPayload = &api.DispatchPayloadConfig{File: "who"}
	if _, _, err := s.Jobs().Register(job, nil); err != nil {
		t.Fatal(err)
	}
	meta := map[string]string{"greeting": "good morning"}
	if _, _, err := s.Jobs().Dispatch("convert", meta, nil, "", nil); status(err) != 400 {
		t.Errorf("without a payload: %v, want 400", err)
	}
	d, _, err := s.Jobs().Dispatch("convert", meta, []byte("world"), "first", nil)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(d.DispatchedJobID, "convert/dispatch-first-") || d.JobCreateIndex == 0 {
		t.Errorf("got %+v", d)
	}
	if out := s.completed(t, d.DispatchedJobID); out != "good morning, world" {
		t.Errorf("the run printed %q", out)
	}
	run, _, err := s.Jobs().Info(d.DispatchedJobID, nil)
	if err != nil {
		t.Fatal(err)
	}
	if *run.ParentID != "convert" || !run.Dispatched || string(run.Payload) != "world" || run.IsParameterized() {
		t.Errorf("got the run %+v", run)
	}

	job = greeter("nightly")
	job.AddPeriodicConfig(&api.PeriodicConfig{Enabled: new(true), SpecType: new("cron"), Spec: new("0 3 1 1 *")})
	if _, _, err := s.Jobs().Register(job, nil); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Jobs().PeriodicForce("nightly", nil); err != nil {
		t.Fatal(err)
	}
	children, _, err := s.Jobs().PrefixList("nightly/periodic-")
	if err != nil || len(children) != 1 || children[0].ParentID != "nightly" {
		t.Fatalf("got the children %+v, %v", children, err)
	}
	if out := s.completed(t, children[0].ID); out != "hello, all" {
		t.Errorf("the run printed %q", out)
	}
	for _, parent := range []string{"convert", "nightly"} {
		if sum, _, err := s.Jobs().Summary(parent, nil); err != nil || sum.Children == nil || sum.Children.Dead != 1 {
			t.Errorf("%s: got the summary %+v, %v", parent, sum, err)
		}
		if _, _, err := s.Jobs().Deregister(parent, true, nil); err != nil {
			t.Error(err)
		}
	}
}
