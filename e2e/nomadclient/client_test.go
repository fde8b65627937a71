package nomadclient

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/nomad/api"
	"github.com/hashicorp/nomad/api/contexts"
)

// web returns a job built with the client's helper functions.
func web(count int) *api.Job {
	const script = "echo hello; echo oops >&2; echo data > $NOMAD_ALLOC_DIR/data/file; exec sleep 600"
	task := api.NewTask("server", "exec").SetConfig("command", "/bin/sh").SetConfig("args", []string{"-c", script}).
		Require(&api.Resources{CPU: new(50), MemoryMB: new(32)})
	group := api.NewTaskGroup("web", count).AddTask(task)
	return api.NewServiceJob("web", "web", "global", 50).AddDatacenter("dc1").AddTaskGroup(group).SetMeta("team", "x")
}

// TestClient calls a dev agent as programs written for Nomad do.
func TestClient(t *testing.T) {
	drover := binary(t)
	c := agent(t, drover)
	until(t, "a node that is ready", c.Nodes().List, func(nodes []*api.NodeListStub) bool {
		return len(nodes) == 1 && nodes[0].Status == api.NodeStatusReady
	})
	s := &session{Client: c, drover: drover}
	for _, part := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"register", s.register}, {"plan", s.plan}, {"jobs", s.jobs}, {"allocations", s.allocations},
		{"nodes", s.nodes}, {"logs", s.logs}, {"files", s.files}, {"exec", s.exec}, {"search", s.search},
		{"scale and revert", s.scaleAndRevert}, {"runs", s.runs}, {"services", s.services},
		{"deployments", s.deployments}, {"lifecycle", s.lifecycle}, {"events", s.events},
		{"agents", s.agents}, {"operator", s.operator}, {"pools", s.pools}, {"errors", s.errors},
		{"deregister", s.deregister}, {"terraform", s.terraform},
	} {
		if !t.Run(part.name, part.run) {
			break // later subtests depend on this one
		}
	}
	s.clean(t)
}

// session holds the state that the subtests share.
type session struct {
	*api.Client
	drover string          // path of the binary
	alloc  *api.Allocation // a running allocation of the job web
}

// ofWeb lists the allocations of the job web.
func (s *session) ofWeb(q *api.QueryOptions) ([]*api.AllocationListStub, *api.QueryMeta, error) {
	return s.Jobs().Allocations("web", true, q)
}

func (s *session) register(t *testing.T) {
	job := web(1)
	job.Canonicalize() // sets every field, as `nomad job run` does
	res, meta, err := s.Jobs().RegisterOpts(job, &api.RegisterOptions{PolicyOverride: true, PreserveCounts: true,
		PreserveResources: true, EvalPriority: 60, EnforceIndex: true,
		Submission: &api.JobSubmission{Source: "job {}", Format: "hcl2"}}, &api.WriteOptions{Region: "global"})
	if err != nil {
		t.Fatal(err)
	}
	if res.JobModifyIndex == 0 || meta.LastIndex == 0 {
		t.Errorf("got %+v, %+v", res, meta)
	}
	allocs := until(t, "a running allocation", s.ofWeb, func(list []*api.AllocationListStub) bool {
		return len(list) == 1 && list[0].ClientStatus == api.AllocClientStatusRunning
	})
	if s.alloc, _, err = s.Allocations().Info(allocs[0].ID, nil); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Jobs().Register(web(1), nil); err != nil { // the same job without the defaults
		t.Fatal(err)
	}
	if _, _, err := s.Jobs().EnforceRegister(web(1), 1, nil); status(err) != 409 {
		t.Errorf("with another index: %v, want 409", err)
	}
}

func (s *session) plan(t *testing.T) {
	p, _, err := s.Jobs().Plan(web(3), true, nil)
	if err != nil {
		t.Fatal(err)
	}
	if u := p.Annotations.DesiredTGUpdates["web"]; u == nil || u.Place != 2 || u.Ignore != 1 {
		t.Errorf("two more: got %+v", u)
	}
	if d := p.Diff; d.Type != "Edited" || len(d.TaskGroups) != 1 || d.TaskGroups[0].Name != "web" {
		t.Errorf("two more: got the diff %+v", d)
	} else if f := d.TaskGroups[0].Fields[0]; f.Type != "Edited" || f.Name != "count" || f.Old != "1" || f.New != "3" {
		t.Errorf("two more: got the field %+v", f)
	}
	job := web(1).Constrain(api.NewConstraint("${attr.kernel.name}", "=", "plan9"))
	job.ID = new("nowhere")
	if p, _, err = s.Jobs().Plan(job, true, nil); err != nil {
		t.Fatal(err)
	}
	if f := p.FailedTGAllocs["web"]; f == nil || f.NodesEvaluated != 1 || f.NodesFiltered != 1 ||
		len(f.ConstraintFiltered) != 1 {
		t.Errorf("a job that cannot be placed: got %+v", f)
	}
}

func (s *session) jobs(t *testing.T) {
	job, _, err := s.Jobs().Info("web", nil)
	if err != nil {
		t.Fatal(err)
	}
	if *job.Status != "running" || *job.TaskGroups[0].Count != 1 || *job.ParentID != "" || job.Stable == nil ||
		*job.TaskGroups[0].Tasks[0].KillTimeout != 5*time.Second || *job.SubmitTime == 0 {
		t.Errorf("got %+v", job)
	}
	list, meta, err := s.Jobs().ListOptions(&api.JobListOptions{Fields: &api.JobListFields{Meta: true}},
		&api.QueryOptions{Filter: `Meta.team == "x"`, Prefix: "w", PerPage: 1, AllowStale: true, Namespace: "*"})
	if err != nil {
		t.Fatal(err)
	}
	if len(list) != 1 || list[0].Meta["team"] != "x" || list[0].JobSummary.Summary["web"].Running != 1 ||
		!meta.KnownLeader {
		t.Errorf("got %+v, %+v", list, meta)
	}
	if none, _, err := s.Jobs().List(&api.QueryOptions{Namespace: "other"}); err != nil || len(none) != 0 {
		t.Errorf("another namespace: got %+v, %v", none, err)
	}
	// The CLI also reads NOMAD_ADDR.
	if out, err := exec.Command(s.drover, "job", "status", "web").CombinedOutput(); err != nil ||
		!strings.Contains(string(out), s.alloc.ID[:8]) {
		t.Errorf("drover job status: %v\n%s", err, out)
	}
	if sum, _, err := s.Jobs().Summary("web", nil); err != nil || sum.Summary["web"].Running != 1 {
		t.Errorf("got %+v, %v", sum, err)
	}
	if text, _, err := s.Jobs().Submission("web", 0, nil); err != nil || text.Source != "job {}" {
		t.Errorf("the text of the job: %+v, %v", text, err)
	}
	parsed, err := s.Jobs().ParseHCLOpts(&api.JobsParseRequest{Canonicalize: true, Variables: `n = 3`, JobHCL: `
variable "n" {}
job "parsed" {
  group "g" {
    count = var.n
    task "t" {
      driver = "exec"
      config { command = "/bin/true" }
    }
  }
}`})
	if err != nil || *parsed.ID != "parsed" || *parsed.TaskGroups[0].Count != 3 {
		t.Errorf("a job that the agent parsed: %+v, %v", parsed, err)
	}
}

func (s *session) allocations(t *testing.T) {
	a := s.alloc
	task := a.TaskStates["server"]
	if task == nil || task.State != "running" || time.Since(task.StartedAt) > time.Hour || !task.FinishedAt.IsZero() {
		t.Errorf("got the task %+v", task)
	}
	if e := task.Events[len(task.Events)-1]; e.Type != api.TaskStarted || e.DisplayMessage == "" || e.Time == 0 {
		t.Errorf("got the event %+v", e)
	}
	if r := a.AllocatedResources; r.Tasks["server"].Cpu.CpuShares != 50 || r.Tasks["server"].Memory.MemoryMB != 32 ||
		r.Shared.DiskMB != 300 {
		t.Errorf("got the resources %+v", r)
	}
	if *a.Job.ID != "web" || a.GetTaskGroup() == nil || a.Stub().JobType != "service" {
		t.Errorf("got the job %+v", a.Job)
	}
	list, _, err := s.Allocations().List(&api.QueryOptions{Prefix: a.ID[:8],
		Params: map[string]string{"resources": "true", "task_states": "true"}})
	if err != nil {
		t.Fatal(err)
	}
	if len(list) != 1 || list[0].AllocatedResources.Tasks["server"].Memory.MemoryMB != 32 {
		t.Errorf("got %+v", list)
	}
	if u, err := s.Allocations().Stats(a, nil); err != nil || u.ResourceUsage == nil || u.Timestamp == 0 {
		t.Errorf("got %+v, %v", u, err)
	}
}

func (s *session) nodes(t *testing.T) {
	list, _, err := s.Nodes().List(&api.QueryOptions{Params: map[string]string{"resources": "true", "os": "true"}})
	if err != nil {
		t.Fatal(err)
	}
	if list[0].NodeResources.Memory.MemoryMB == 0 || list[0].Attributes["os.name"] == "" ||
		!list[0].Drivers["exec"].Healthy {
		t.Errorf("got %+v", list[0])
	}
	n, _, err := s.Nodes().Info(s.alloc.NodeID, nil)
	if err != nil {
		t.Fatal(err)
	}
	if n.Name != s.alloc.NodeName || n.Attributes["kernel.name"] != "linux" || n.NodeResources.Cpu.CpuShares == 0 ||
		n.NodeResources.Networks[0].IP != "127.0.0.1" || n.Drain || n.NodePool != "default" {
		t.Errorf("got %+v", n)
	}
	allocs, _, err := s.Nodes().Allocations(n.ID, nil)
	if err != nil || len(allocs) != 1 || *allocs[0].Job.Type != "service" || allocs[0].AllocatedResources == nil {
		t.Errorf("got %+v, %v", allocs, err)
	}
	if u, err := s.Nodes().Stats(n.ID, nil); err != nil || u.Memory.Total == 0 || len(u.DiskStats) != 1 {
		t.Errorf("got %+v, %v", u, err)
	}
	for _, on := range []bool{false, true} {
		if _, err := s.Nodes().ToggleEligibility(n.ID, on, nil); err != nil {
			t.Fatal(err)
		}
		want := map[bool]string{true: api.NodeSchedulingEligible, false: api.NodeSchedulingIneligible}[on]
		if n, _, err = s.Nodes().Info(n.ID, nil); err != nil || n.SchedulingEligibility != want {
			t.Errorf("want %s: got %+v, %v", want, n, err)
		}
	}
	drain := &api.DrainOptions{DrainSpec: &api.DrainSpec{Deadline: time.Hour}, MarkEligible: true}
	if _, err := s.Nodes().UpdateDrainOpts(n.ID, drain, nil); err != nil {
		t.Fatal(err)
	}
	if n, _, err = s.Nodes().Info(n.ID, nil); err != nil || !n.Drain || n.DrainStrategy == nil ||
		n.DrainStrategy.Deadline.Round(time.Minute) != time.Hour || n.SchedulingEligibility != "ineligible" {
		t.Errorf("while draining: got %+v, %v", n, err)
	}
	if _, err := s.Nodes().UpdateDrainOpts(n.ID, &api.DrainOptions{MarkEligible: true}, nil); err != nil {
		t.Fatal(err)
	}
	if n, _, err = s.Nodes().Info(n.ID, nil); err != nil || n.Drain || n.DrainStrategy != nil ||
		n.SchedulingEligibility != "eligible" {
		t.Errorf("after the drain was canceled: got %+v, %v", n, err)
	}
}

// text returns the concatenated data of a stream's frames.
func text(t *testing.T, frames <-chan *api.StreamFrame, errs <-chan error) string {
	t.Helper()
	var b strings.Builder
	for {
		select {
		case f, more := <-frames:
			if !more {
				return b.String()
			}
			b.Write(f.Data)
			if f.Offset != int64(b.Len()) {
				t.Errorf("a frame at %d ends at %d", b.Len(), f.Offset)
			}
		case err := <-errs:
			if !errors.Is(err, io.EOF) {
				t.Fatal(err)
			}
			return b.String()
		case <-time.After(waitTimeout):
			t.Fatal("the stream does not end")
		}
	}
}

func (s *session) logs(t *testing.T) {
	for kind, want := range map[string]string{"stdout": "hello\n", "stderr": "oops\n"} {
		frames, errs := s.AllocFS().Logs(s.alloc, false, "server", kind, api.OriginStart, 0, nil, nil)
		if got := text(t, frames, errs); got != want {
			t.Errorf("%s is %q, want %q", kind, got, want)
		}
	}
	cancel := make(chan struct{})
	frames, errs := s.AllocFS().Logs(s.alloc, true, "server", "stdout", api.OriginEnd, 3, cancel, nil)
	r := api.NewFrameReader(frames, errs, cancel)
	data := make([]byte, 3)
	if _, err := io.ReadFull(r, data); err != nil || string(data) != "lo\n" || r.Offset() != len("hello\n") {
		t.Errorf("followed from the end: got %q, %v, at %d", data, err, r.Offset())
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

func (s *session) files(t *testing.T) {
	fs, file := s.AllocFS(), "alloc/data/file"
	list, _, err := fs.List(s.alloc, "alloc/data", nil)
	if err != nil || len(list) != 1 || list[0].Name != "file" || list[0].Size != 5 {
		t.Errorf("got %+v, %v", list, err)
	}
	info, _, err := fs.Stat(s.alloc, file, nil)
	if err != nil || info.Size != 5 || info.IsDir || info.ModTime.IsZero() {
		t.Errorf("got %+v, %v", info, err)
	}
	for want, open := range map[string]func() (io.ReadCloser, error){
		"data\n": func() (io.ReadCloser, error) { return fs.Cat(s.alloc, file, nil) },
		"at":     func() (io.ReadCloser, error) { return fs.ReadAt(s.alloc, file, 1, 2, nil) },
	} {
		r, err := open()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); err != nil || string(got) != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
		_ = r.Close()
	}
	cancel := make(chan struct{})
	frames, _ := fs.Stream(s.alloc, file, api.OriginStart, 0, cancel, nil)
	select {
	case f := <-frames:
		if string(f.Data) != "data\n" {
			t.Errorf("got %q", f.Data)
		}
	case <-time.After(waitTimeout):
		t.Error("the file is not streamed")
	}
	close(cancel)
}

func (s *session) exec(t *testing.T) {
	var out, errs bytes.Buffer
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	command := []string{"/bin/sh", "-c", "cat; echo no >&2; exit 3"}
	code, err := s.Allocations().Exec(ctx, s.alloc, "server", false, command, strings.NewReader("typed"), &out, &errs,
		nil, nil)
	if err != nil || code != 3 || out.String() != "typed" || errs.String() != "no\n" {
		t.Errorf("got %d, %v, %q, %q", code, err, &out, &errs)
	}
}

func (s *session) search(t *testing.T) {
	res, _, err := s.Search().PrefixSearch(s.alloc.ID[:6], contexts.All, nil)
	if err != nil || !slices.Equal(res.Matches[contexts.Allocs], []string{s.alloc.ID}) {
		t.Errorf("got %+v, %v", res, err)
	}
	fuzzy, _, err := s.Search().FuzzySearch("serv", contexts.All, &api.QueryOptions{Namespace: "*"})
	if err != nil || len(fuzzy.Matches[contexts.Tasks]) != 1 || fuzzy.Matches[contexts.Tasks][0].ID != "server" {
		t.Errorf("got %+v, %v", fuzzy, err)
	}
}

func (s *session) deployments(t *testing.T) {
	site := func(version string) *api.Job {
		job := web(1)
		job.ID, job.Name = new("site"), new("site")
		job.TaskGroups[0].Tasks[0].Env = map[string]string{"VERSION": version}
		job.Update = &api.UpdateStrategy{Canary: new(1), MinHealthyTime: new(time.Duration(0))}
		return job
	}
	if _, _, err := s.Jobs().Register(site("1"), nil); err != nil {
		t.Fatal(err)
	}
	latest := func(q *api.QueryOptions) (*api.Deployment, *api.QueryMeta, error) {
		return s.Jobs().LatestDeployment("site", q)
	}
	until(t, "a first version that works", latest, func(d *api.Deployment) bool { return d.Status == "successful" })
	if _, _, err := s.Jobs().Register(site("2"), nil); err != nil {
		t.Fatal(err)
	}
	d := until(t, "a healthy canary", latest, func(d *api.Deployment) bool {
		return d.JobVersion == 1 && d.TaskGroups["web"].HealthyAllocs == 1
	})
	if all, _, err := s.Deployments().List(nil); err != nil || len(all) < 2 {
		t.Errorf("got %d deployments, %v", len(all), err)
	}
	if same, _, err := s.Deployments().Info(d.ID, nil); err != nil || same.ID != d.ID {
		t.Errorf("got %+v, %v", same, err)
	}
	if list, _, err := s.Deployments().Allocations(d.ID, nil); err != nil || len(list) != 1 {
		t.Errorf("got %d allocations, %v", len(list), err)
	}
	for _, pause := range []bool{true, false} {
		if _, _, err := s.Deployments().Pause(d.ID, pause, nil); err != nil {
			t.Error(err)
		}
	}
	if _, _, err := s.Deployments().Fail(d.ID, nil); err != nil {
		t.Error(err)
	}
	if _, _, err := s.Jobs().Deregister("site", true, nil); err != nil {
		t.Error(err)
	}
}

func (s *session) scaleAndRevert(t *testing.T) {
	meta := map[string]any{"by": "a test"}
	if _, _, err := s.Jobs().Scale("web", "web", new(2), "more", false, meta, nil); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Jobs().Scale("web", "web", new(2), "no room", true, nil, nil); status(err) != 400 {
		t.Errorf("a failed attempt: %v, want 400", err)
	}
	if scale, _, err := s.Jobs().ScaleStatus("web", nil); err != nil || scale.TaskGroups["web"].Desired != 2 ||
		len(scale.TaskGroups["web"].Events) != 1 || scale.TaskGroups["web"].Events[0].Message != "more" {
		t.Errorf("got %+v, %v", scale, err)
	}
	versions, diffs, _, err := s.Jobs().Versions("web", true, nil)
	if err != nil || len(versions) != 2 || *versions[0].Version != 1 || len(diffs) != 1 ||
		diffs[0].TaskGroups[0].Fields[0].New != "2" {
		t.Fatalf("got %d versions, %+v, %v", len(versions), diffs, err)
	}
	if _, err := s.Jobs().TagVersion("web", 0, "first", "one allocation", nil); err != nil {
		t.Fatal(err)
	}
	tagged, diffs, _, err := s.Jobs().VersionsOpts("web", &api.VersionsOptions{Diffs: true, DiffTag: "first"}, nil)
	if err != nil || tagged[1].VersionTag == nil || tagged[1].VersionTag.Name != "first" || len(diffs) != 2 {
		t.Errorf("got %+v, %+v, %v", tagged[1].VersionTag, diffs, err)
	}
	if _, err := s.Jobs().UntagVersion("web", "first", nil); err != nil {
		t.Error(err)
	}
	if _, _, err := s.Jobs().Revert("web", 0, new(uint64(1)), nil, "", ""); err != nil {
		t.Fatal(err)
	}
	if job, _, err := s.Jobs().Info("web", nil); err != nil || *job.TaskGroups[0].Count != 1 || *job.Version != 2 {
		t.Errorf("got %+v, %v", job, err)
	}
}

func (s *session) lifecycle(t *testing.T) {
	if err := s.Allocations().Restart(s.alloc, "server", nil); err != nil {
		t.Error(err)
	}
	if err := s.Allocations().RestartAllTasks(s.alloc, nil); err != nil {
		t.Error(err)
	}
	if err := s.Allocations().Signal(s.alloc, nil, "server", "SIGCONT"); err != nil {
		t.Error(err)
	}
	if _, err := s.Allocations().Stop(s.alloc, nil); err != nil {
		t.Error(err)
	}
	until(t, "a replacement allocation", s.ofWeb, func(list []*api.AllocationListStub) bool {
		return slices.ContainsFunc(list, func(a *api.AllocationListStub) bool {
			return a.ID != s.alloc.ID && a.ClientStatus == api.AllocClientStatusRunning && a.DesiredStatus == "run"
		})
	})
}

func (s *session) events(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	stream, err := s.EventStream().Stream(ctx, map[api.Topic][]string{api.TopicAllocation: {"*"}, api.TopicJob: {"web"},
		api.TopicNode: {"*"}}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for len(seen) < 3 {
		batch, open := <-stream
		if !open || batch.Err != nil {
			t.Fatalf("the stream ended with %+v; seen: %v", batch, seen)
		}
		for _, e := range batch.Events {
			switch job, alloc, node := must(e.Job()), must(e.Allocation()), must(e.Node()); {
			case job != nil:
				seen["job"] = *job.ID == "web"
			case alloc != nil && alloc.TaskStates["server"] != nil && !alloc.TaskStates["server"].StartedAt.IsZero():
				seen["alloc"] = alloc.JobID == "web"
			case node != nil:
				seen["node"] = node.NodeResources.Memory.MemoryMB > 0
			}
		}
	}
	if !seen["job"] || !seen["alloc"] || !seen["node"] {
		t.Errorf("got %v", seen)
	}
	none := map[api.Topic][]string{"ACLBindingRule": {"*"}}
	if _, err := s.EventStream().Stream(ctx, none, 0, nil); status(err) != 400 {
		t.Errorf("an unsupported topic: %v, want 400", err)
	}
}

func (s *session) agents(t *testing.T) {
	self, err := s.Agent().Self()
	if err != nil || self.Member.Status != "alive" || self.Stats["client"]["node_id"] != s.alloc.NodeID {
		t.Errorf("got %+v, %v", self, err)
	}
	for want, get := range map[string]func() (string, error){
		s.alloc.NodeName: s.Agent().NodeName, "dc1": s.Agent().Datacenter, "global": s.Agent().Region,
	} {
		if got, err := get(); err != nil || got != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	if m, err := s.Agent().Members(); err != nil || len(m.Members) != 1 || m.Members[0].Tags["role"] != "nomad" {
		t.Errorf("got %+v, %v", m, err)
	}
	if h, err := s.Agent().Health(); err != nil || !h.Server.Ok || !h.Client.Ok {
		t.Errorf("got %+v, %v", h, err)
	}
	stop := make(chan struct{})
	frames, _ := s.Agent().Monitor(stop, &api.QueryOptions{Params: map[string]string{"log_level": "debug"}})
	select {
	case f := <-frames:
		if len(f.Data) == 0 {
			t.Errorf("got %+v", f)
		}
	case <-time.After(waitTimeout):
		t.Error("the monitor returned no log line")
	}
	close(stop)
	profile, err := s.Agent().Lookup("goroutine", api.PprofOptions{Debug: 1}, nil)
	if err != nil || !bytes.Contains(profile, []byte("goroutine profile")) {
		t.Errorf("got %.40q, %v", profile, err)
	}
	leader, err := s.Status().Leader()
	peers, perr := s.Status().Peers()
	if err != nil || perr != nil || !slices.Equal(peers, []string{leader}) {
		t.Errorf("got the leader %q of %q, %v, %v", leader, peers, err, perr)
	}
	if regions, err := s.Regions().List(); err != nil || !slices.Equal(regions, []string{"global"}) {
		t.Errorf("got %q, %v", regions, err)
	}
}

func (s *session) operator(t *testing.T) {
	raft, err := s.Operator().RaftGetConfiguration(nil)
	if err != nil || len(raft.Servers) != 1 || !raft.Servers[0].Leader {
		t.Errorf("got %+v, %v", raft, err)
	}
	conf, _, err := s.Operator().SchedulerGetConfiguration(nil)
	if err != nil {
		t.Fatal(err)
	}
	conf.SchedulerConfig.SchedulerAlgorithm = api.SchedulerAlgorithmSpread
	if res, _, err := s.Operator().SchedulerCASConfiguration(conf.SchedulerConfig, nil); err != nil || !res.Updated {
		t.Errorf("got %+v, %v", res, err)
	}
	conf.SchedulerConfig.PreemptionConfig.BatchSchedulerEnabled = true
	if _, _, err := s.Operator().SchedulerSetConfiguration(conf.SchedulerConfig, nil); err != nil {
		t.Errorf("preemption: %v", err)
	}
	if conf, _, err = s.Operator().SchedulerGetConfiguration(nil); err != nil ||
		conf.SchedulerConfig.PreemptionConfig != (api.PreemptionConfig{SystemSchedulerEnabled: true,
			BatchSchedulerEnabled: true}) {
		t.Errorf("got %+v, %v", conf.SchedulerConfig, err)
	}

	// The restore would delay the purges of earlier subtests.
	until(t, "the purged jobs to be gone", s.Jobs().List, func(jobs []*api.JobListStub) bool {
		return !slices.ContainsFunc(jobs, func(j *api.JobListStub) bool { return j.Stop })
	})
	r, err := s.Operator().Snapshot(nil)
	if err != nil {
		t.Fatal(err)
	}
	saved, err := io.ReadAll(r) // reading verifies the digest
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Operator().SnapshotRestore(struct{ io.Reader }{bytes.NewReader(saved)}, nil); err != nil {
		t.Error(err)
	}
	if err := s.System().GarbageCollect(); err != nil {
		t.Error(err)
	}
}

func (s *session) pools(t *testing.T) {
	if _, err := s.NodePools().Register(&api.NodePool{Name: "gpu", Description: "with GPUs"}, nil); err != nil {
		t.Fatal(err)
	}
	if p, _, err := s.NodePools().Info("gpu", nil); err != nil || p.Description != "with GPUs" {
		t.Errorf("got %+v, %v", p, err)
	}
	var names []string
	for q := (&api.QueryOptions{PerPage: 1}); len(names) < 3; { // page by page
		list, meta, err := s.NodePools().List(q)
		if err != nil || len(list) != 1 {
			t.Fatalf("got %+v, %v", list, err)
		}
		names, q.NextToken = append(names, list[0].Name), meta.NextToken
	}
	if !slices.Equal(names, []string{"all", "default", "gpu"}) {
		t.Errorf("got %q", names)
	}
	if nodes, _, err := s.NodePools().ListNodes("default", nil); err != nil || len(nodes) != 1 {
		t.Errorf("got %+v, %v", nodes, err)
	}
	if jobs, _, err := s.NodePools().ListJobs("default", nil); err != nil || len(jobs) != 1 {
		t.Errorf("got %+v, %v", jobs, err)
	}
	if _, err := s.NodePools().Delete("gpu", nil); err != nil {
		t.Error(err)
	}
}

// status returns the HTTP status of a client error, or 0 for other errors.
func status(err error) int {
	var e api.UnexpectedResponseError
	if errors.As(err, &e) {
		return e.StatusCode()
	}
	return 0
}

func (s *session) errors(t *testing.T) {
	_, _, err := s.Jobs().Info("no/such job", nil)
	if status(err) != 404 || !strings.Contains(err.Error(), "job no/such job not found") ||
		strings.Contains(err.Error(), "{") {
		t.Errorf("got %v, want 404 with a plain-text message", err)
	}
	_, _, err = s.Scaling().ListPolicies(nil)
	if status(err) != 501 || !strings.Contains(err.Error(), "they are part of their jobs") {
		t.Errorf("got %v, want 501 and what to do instead", err)
	}
}

func (s *session) deregister(t *testing.T) {
	if _, _, err := s.Jobs().DeregisterOpts("web", &api.DeregisterOptions{Global: true, EvalPriority: 70,
		NoShutdownDelay: true}, nil); err != nil {
		t.Fatal(err)
	}
	until(t, "a stopped job", func(q *api.QueryOptions) (*api.Job, *api.QueryMeta, error) {
		return s.Jobs().Info("web", q)
	}, func(j *api.Job) bool { return *j.Status == "dead" && *j.Stop })
}

// clean purges the remaining job, because tasks outlive their agent.
func (s *session) clean(t *testing.T) {
	if _, _, err := s.Jobs().Deregister("web", true, nil); err != nil && status(err) != 404 {
		t.Error(err)
	}
	until(t, "no job left", s.Jobs().List, func(jobs []*api.JobListStub) bool { return len(jobs) == 0 })
}
