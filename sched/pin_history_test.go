package sched

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/health/nodeattr"
	"github.com/drover-io/drover/state"
)

// gateHistory generates histories that combine all reasons to wait. It asserts nothing itself: see pin_test.go.
type gateHistory struct {
	*world
	s     story
	rand  *rand.Rand
	shape uint64 // seeds the parts of a job that most versions share
}

func TestPinnedHistories(t *testing.T) {
	if !*pin {
		return
	}

	for batch := range uint64(80) {
		t.Run(fmt.Sprint(batch), func(t *testing.T) {
			for i := range uint64(12) {
				h := &gateHistory{rand: rand.New(rand.NewPCG(batch, i))}
				h.world = newWorld(t, Options{PlanCopies: oneOf(h.rand, 50, 50, 50, 2)})
				h.s, h.shape = story{t: t, w: h.world}, h.rand.Uint64()
				h.run()
			}
		})
	}
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func (h *gateHistory) run() {
	for i := range 1 + h.rand.IntN(3) {
		h.node(fmt.Sprint("n", i), func(n *state.Node) {
			n.Resources.MemoryMB = 300 * oneOf(h.rand, 1, 2, 3, 4, 12)
			n.Attributes[nodeattr.Prepares] = oneOf(h.rand, "true", "true", "true", "")
		})
	}
	if h.rand.IntN(8) == 0 {
		h.s.quota(map[string]string{"mem": oneOf(h.rand, "600", "900")})
	}
	if h.rand.IntN(8) == 0 {
		h.s.configure(map[string]string{"preempt": "system,service"})
	}

	h.try(state.RegisterJob{Job: h.hook(), Time: h.now})
	h.submit("web", "v1")
	for step := range 45 {
		if step > 8 && h.rand.IntN(3) == 0 {
			h.event()
		}
		for range h.rand.IntN(4) {
			h.pass()
		}
		h.now += int64(time.Second)
		h.answer()
		h.tick()
	}
}

func (h *gateHistory) hook() *state.Job {
	return job("hook", func(j *state.Job) {
		j.Type = state.JobTypeBatch
		j.TaskGroups[0].ReschedulePolicy = state.ReschedulePolicy{}
		j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 10
		j.TaskGroups[0].Tasks[0].Env = map[string]string{"AT": fmt.Sprint(h.now)}
	})
}

func (h *gateHistory) job(id, image string) *state.Job {
	r := rand.New(rand.NewPCG(h.shape, 0))
	j := job(id)
	j.Type = oneOf(r, "service", "service", "service", "service", "service", "system", "batch")
	j.AllAtOnce, j.Priority = r.IntN(12) == 0, oneOf(r, 50, 70)
	if r.IntN(6) == 0 {
		j.DependsOn = []state.Dependency{{Job: "hook", Condition: state.DependsCompleted, Ordered: r.IntN(3) > 0}}
	}

	names := oneOf(r, []string{"a"}, []string{"a"}, []string{"a", "b"})
	if h.rand.IntN(3) == 0 {
		names = oneOf(h.rand, []string{"a"}, []string{"c"}, []string{"a", "c"}, []string{"b", "c"})
	}
	j.TaskGroups = nil
	seed := r.Uint64()
	for i, name := range names {
		g := h.group(rand.New(rand.NewPCG(seed, uint64(i)%2)), j, name, oneOf(h.rand, image, image, image, "v1"))
		if i > 0 && r.IntN(2) == 0 {
			condition := oneOf(r, state.DependsHealthy, state.DependsStarted)
			if j.TaskGroups[0].MayComplete() {
				condition = state.DependsCompleted
			}
			g.DependsOn = []state.Dependency{{Group: names[0], Condition: condition, Ordered: r.IntN(3) > 0}}
		}
		if i == len(names)-1 && r.IntN(5) == 0 && j.Type == "service" {
			g.Tasks[0].BeforeDeploy = &state.BeforeDeploy{Command: "migrate", Timeout: time.Minute}
		}
		j.TaskGroups = append(j.TaskGroups, g)
	}
	return j
}

func (h *gateHistory) group(r *rand.Rand, j *state.Job, name, image string) state.TaskGroup {
	g := group(name)
	g.Count, g.Tasks[0].Config["image"] = oneOf(r, 1, 2, 3), image
	g.Tasks[0].Resources.MemoryMB = oneOf(h.rand, 300, 300, 300, 300, 200, 500)
	g.ReschedulePolicy = h.s.policy("unlimited delay=5s")
	if j.Type == "batch" {
		g.MaxParallel = r.IntN(3)
		return g
	}

	h.s.updateOf(&g, "deadline=20s "+oneOf(r, "", "auto_revert")+" "+oneOf(r,
		"", "", "parallel=2", "parallel=0", "surge=0", "surge=1", "recreate", "canary=1", "canary=1 auto_promote"))
	g.Update.FailFast, g.Update.NoFallback = r.IntN(4) == 0, r.IntN(8) == 0
	if g.Update.MaxParallel == 0 {
		g.Update.AutoRevert, g.Update.FailFast = false, false
	}
	feature := r.IntN(12)
	if j.Type == "system" {
		g.Count, g.Update.Recreate, g.Update.MaxSurge = 1, false, nil
		feature = oneOf(r, 3, 5, 8, 11)
	}
	if feature <= 2 || feature == 4 {
		g.Update.MaxSurge, g.Update.Canary, g.Update.AutoPromote = nil, 0, false
	}

	switch feature {
	case 0, 1:
		g.Singleton = true
	case 2:
		g.Ordered = true
	case 3:
		h.s.setPort(&g, "http:8080")
	case 4:
		g.Tasks[0].Config["volumes"] = []any{"/data:/data"}
	case 5, 10:
		g.Pod = &state.Pod{}
	case 6:
		g.Tasks[0].RestartPolicy.OnFailure = true
	case 7:
		h.s.setPort(&g, "http")
		g.Services = []state.Service{checkedAt("/")}
		g.Services[0].PortLabel = "http"
		g.Services[0].Ingress = &state.Ingress{Hosts: []string{name + ".example.com"}}
		g.Scaling = &state.Scaling{Max: 10, Enabled: true, Policy: &state.ScalingPolicy{CPU: 60, Idle: time.Hour}}
	case 8, 9:
		h.s.setPort(&g, "http")
		g.Services = []state.Service{checkedAt(oneOf(h.rand, "/", "/", "/up")), checkedAt("/other")}
		g.Services[0].PortLabel, g.Services[1].PortLabel = "http", "http"
		g.Services[1].Name = oneOf(h.rand, "other", "other", name)
	}
	return g
}

func (h *gateHistory) submit(id, image string, pruned ...*state.Job) {
	cmd := state.ApplyJobs{Time: h.now, Jobs: []state.AppliedJob{{Job: h.job(id, image)}}}
	if old := h.snap().Job("default", id); old != nil {
		cmd.Jobs[0].JobModifyIndex = old.JobModifyIndex
	}
	for _, j := range pruned {
		cmd.Stops = append(cmd.Stops, state.JobAt{Namespace: j.Namespace, ID: j.ID, JobModifyIndex: j.JobModifyIndex})
	}

	if _, err := state.Encode(cmd); err != nil { // the options do not combine
		return
	}
	if views, err := DefaultOptions().DryRunAll(h.snap(), cmd, h.now); err == nil {
		h.record("dry run", views)
		h.try(cmd)
	}
}

func (h *gateHistory) event() {
	id, other := "web", "site"
	if j := h.snap().Job("default", other); j != nil && !j.Stop {
		id, other = other, id
	}
	j, node := h.snap().Job("default", id), oneOf(h.rand, slices.Collect(h.snap().Nodes())...)
	image := oneOf(h.rand, "v1", "v2", "v3", "crash", "hang", "late")

	switch k := h.rand.IntN(24); {
	case j == nil, k < 6:
		h.submit(id, image)
	case k < 7:
		h.shape++
		h.submit(id, image)
	case k < 9:
		h.submit(other, image, j)
	case k < 10:
		h.try(state.RegisterJob{Job: h.hook(), Time: h.now})
	case k < 12:
		h.s.steer(oneOf(h.rand, "promote", "promote", "pause", "resume", "fail"), id)
	case k < 14 && j.Type == state.JobTypeService:
		g := oneOf(h.rand, j.TaskGroups...)
		h.try(state.ScaleGroup{Term: h.term, Namespace: j.Namespace, JobID: id, Group: g.Name, Time: h.now,
			From: j.CountInForce(&g), To: oneOf(h.rand, 0, 0, 1, 3),
			By: oneOf(h.rand, state.ScaledByIdle, state.ScaledByUser)})
	case k < 15:
		h.try(state.StopJob{Namespace: j.Namespace, JobID: id, Time: h.now})
	case k < 19:
		h.nodeEvent(node.ID)
	default:
		h.allocEvent()
	}
}

func (h *gateHistory) nodeEvent(id string) {
	switch does := oneOf(h.rand, "down", "disconnected", "returns", "returns", "drain"); does {
	case "returns":
		h.rejoin(id)
		h.try(state.SetDrain{NodeID: id, Time: h.now})
	case "drain":
		h.try(state.SetDrain{NodeID: id, Drain: &state.Drain{Deadline: h.now + int64(8*time.Second)}, Time: h.now})
	default:
		h.status(id, does)
	}
}

func (h *gateHistory) allocEvent() {
	live := slices.DeleteFunc(slices.Collect(h.snap().Allocs()), func(a *state.Alloc) bool { return !h.snap().Live(a) })
	if len(live) == 0 {
		return
	}

	exited := state.TaskState{State: state.TaskDead, Events: []state.TaskEvent{{Type: state.TaskEventTerminated}}}
	switch a := oneOf(h.rand, live...); h.rand.IntN(7) {
	case 5:
		h.reportTask(a, state.ClientComplete, 0, exited)
	case 6:
		h.reportTask(a, state.ClientRunning, a.Health, state.TaskState{State: state.TaskRunning, Restarts: -1})
	case 0, 1:
		h.try(state.StopAlloc{AllocID: a.ID, PrepareFirst: h.rand.IntN(3) > 0, Time: h.now})
	case 2:
		h.reportHealth(a, state.ClientRunning, state.HealthUnhealthy)
	case 3:
		h.reportTask(a, state.ClientRunning, state.HealthHealthy, crashedTask(1, state.TaskRunning))
	default:
		h.report(a, state.ClientFailed)
	}
}

func (h *gateHistory) reportTask(a *state.Alloc, status string, health state.Health, task state.TaskState) {
	h.seqs++
	h.fillTaskState(a, &task, health)
	if task.Restarts < 0 { // only the last check fails
		task.Restarts = 0
		if n := len(task.Checks); n > 0 {
			task.Checks[n-1].Status = state.CheckCritical
		}
	}
	report := state.AllocReport{ID: a.ID, Status: status, Health: health,
		Tasks: map[string]state.TaskState{"main": task}}
	h.try(state.Report{Time: h.now, Nodes: []state.NodeReport{{
		NodeID: a.NodeID, Boot: h.snap().Node(a.NodeID).Boot, Seq: h.seqs, Allocs: []state.AllocReport{report},
	}}})
}

// answer lets nodes finish some of their preparations and batch allocations.
func (h *gateHistory) answer() {
	for j := range h.snap().Jobs() {
		for _, p := range h.snap().Preparations(j) {
			ready := state.PreparationStatus{Ready: true}
			status := oneOf(h.rand, ready, ready, state.PreparationStatus{}, state.PreparationStatus{Error: "no image"})
			if p.Status == (state.PreparationStatus{}) || h.rand.IntN(6) == 0 {
				h.try(state.ReportPreparations{NodeID: p.NodeID,
					Status: map[string]state.PreparationStatus{p.ID: status}})
			}
		}
	}

	for a := range h.snap().Allocs() {
		if !state.RunsToEnd(a.JobType) || !h.snap().Live(a) || h.rand.IntN(2) == 0 {
			continue
		}
		status, code := state.ClientComplete, 0
		if h.rand.IntN(8) == 0 {
			status, code = state.ClientFailed, 1
		}
		h.reportTask(a, status, 0, state.TaskState{State: state.TaskDead, StartedAt: h.now,
			Events: []state.TaskEvent{{Type: state.TaskEventTerminated, ExitCode: code}}})
	}
}
