package agenttest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/metrics/usage"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// sizedJob is the job "web" in a cluster, with one task whose memory usage the test controls.
type sizedJob struct {
	*scaledJob
	task   *state.Task
	usedMB atomic.Int64
}

func newSizedJob(t *testing.T, c *Cluster, count, memoryMB int) *sizedJob {
	s := &sizedJob{scaledJob: &scaledJob{Cluster: c, t: t, via: c.Nodes[0], job: Job("web", count)}}
	s.task = &s.job.TaskGroups[0].Tasks[0]
	s.task.Resources.MemoryMB = memoryMB
	s.usedMB.Store(50)
	s.rollOut()
	for _, n := range c.Nodes {
		n.Machine.SetMemory(func(runtime.TaskID) int { return int(s.usedMB.Load()) })
	}
	return s
}

// deploy runs the job and waits for its deployment.
func (s *sizedJob) deploy() {
	s.t.Helper()
	s.run()
	s.Eventually(2*time.Minute, s.deployment(state.RolloutSuccessful, ""))
}

func (s *sizedJob) deployment(status, text string) func() error {
	return func() error {
		j, _, err := s.via.API.Job(s.t.Context(), "web", api.QueryOptions{})
		if err == nil && (j.Rollout.Status != status || !strings.Contains(j.Rollout.Description, text)) {
			return fmt.Errorf("the deployment is %+v, want %s: %s", j.Rollout, status, text)
		}
		return err
	}
}

// limits returns the sorted memory limits of the running tasks.
func (s *sizedJob) limits() (out []int) {
	for _, n := range s.Nodes {
		for _, id := range n.Machine.Running() {
			if spec, ok := n.Machine.Spec(id); ok && spec.Labels[runtime.LabelJob] == "web" {
				out = append(out, int(spec.Limits.MemoryMB))
			}
		}
	}
	slices.Sort(out)
	return out
}

// sized returns a check that the tasks have the given limits, and that the nodes reserve as much for them.
func (s *sizedJob) sized(want ...int) func() error {
	return func() error {
		nodes, err := s.listNodes(s.via)
		reserved := 0
		for _, n := range nodes {
			reserved += n.Allocated.MemoryMB
		}
		for _, mb := range want {
			reserved -= mb
		}
		if err == nil && (!slices.Equal(s.limits(), want) || reserved != 0) {
			return fmt.Errorf("the limits are %v, want %v; the reservations differ by %d MiB", s.limits(), want,
				reserved)
		}
		return err
	}
}

func (s *sizedJob) problem(kind, text string) func() error {
	return func() error {
		o, err := s.via.API.Overview(s.t.Context())
		if err == nil && !slices.ContainsFunc(o.Problems, func(p state.Problem) bool {
			return p.Kind == kind && strings.Contains(p.Why, text)
		}) {
			return fmt.Errorf("want a %s problem with %q, got %+v", kind, text, o.Problems)
		}
		return err
	}
}

func (s *sizedJob) wantStarts(want int) {
	s.t.Helper()
	if got := s.Starts(); got != want {
		s.t.Fatalf("tasks were started %d times, want %d", got, want)
	}
}

func (s *sizedJob) wantPlan(inPlace, replace int, note string) {
	s.t.Helper()
	plan, err := s.via.API.PlanJob(s.t.Context(), s.job, api.QueryOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
	if g := plan.Groups[0]; g.InPlace != inPlace || g.Replace != replace ||
		!strings.Contains(strings.Join(g.Resizing, " "), note) {
		s.t.Fatalf("the plan is %+v, want %d in place, %d replaced and %q", g, inPlace, replace, note)
	}
}

func TestResizeInPlace(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		s := newSizedJob(t, c, 2, 256)
		s.deploy()
		s.task.Resources = state.Resources{CPU: 200, MemoryMB: 512}
		s.wantPlan(2, 0, "Resizes 2 in place.")
		s.run()
		c.Eventually(time.Second, s.sized(512, 512))
		c.Eventually(time.Second, s.deployment(state.RolloutSuccessful, ""))

		s.task.Resources.MemoryMB = 128
		s.wantPlan(2, 0, "1 at a time")
		s.run()
		c.Eventually(time.Second, s.sized(128, 512))
		c.Always(4*time.Second, s.sized(128, 512)) // min_healthy_time
		c.Eventually(time.Minute, s.deployment(state.RolloutSuccessful, ""))
		c.Eventually(time.Second, s.sized(128, 128))
		s.via.Stop()
		s.via.Start()
		c.WaitReady(time.Minute)
		c.Always(10*time.Second, s.sized(128, 128))
		s.wantStarts(2)

		if err := s.via.Machine.Exit(s.via.Machine.Running()[0], runtime.Exit{Code: 1}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(time.Minute, s.sized(128, 128))
		s.via.Stop()
		s.via.Machine.Reboot()
		s.via.BootID += "-next"
		s.via.Start()
		c.Eventually(2*time.Minute, s.sized(128, 128))
	})
}

func TestResizeKeepsLimitInUse(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		const reason = "it uses 352 MiB, which is not below 90% of the new limit of 200 MiB"
		s := newSizedJob(t, c, 2, 512)
		s.usedMB.Store(352)
		s.deploy()
		s.task.Resources.MemoryMB = 200
		s.run()
		c.Eventually(2*time.Second, s.problem(state.ProblemResize, reason))
		c.Always(10*time.Second, s.sized(512, 512))
		c.Eventually(10*time.Second, s.deployment(state.RolloutFailed, reason))
		c.Eventually(time.Second, s.problem(state.ProblemRollout, reason))
		s.usedMB.Store(100)
		c.Always(30*time.Second, s.sized(512, 512)) // the failed version was rolled back
		s.deploy()
		c.Eventually(time.Second, s.sized(200, 200))

		s.job.TaskGroups[0].Update = state.UpdateStrategy{} // without a deployment, the node keeps trying
		s.task.Resources.MemoryMB = 100
		s.run()
		c.Always(time.Minute, s.sized(200, 200))
		c.Eventually(time.Second, s.problem(state.ProblemResize, "it uses 100 MiB"))
		s.via.Stop()
		s.via.Start()
		s.usedMB.Store(60)
		c.Eventually(time.Minute, s.sized(100, 100))
		s.wantStarts(2)
	})
}

func TestResizeWithoutCapacity(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		nodes, err := c.listNodes(c.Nodes[0])
		if err != nil {
			t.Fatal(err)
		}
		tenth := nodes[c.Nodes[0].ID()].FreeMB / 10
		s := newSizedJob(t, c, 3, 3*tenth)
		s.deploy()
		c.Add(false).Start()
		c.Add(false).Start()
		c.WaitReady(time.Minute)
		s.task.Resources.MemoryMB = 8 * tenth
		s.wantPlan(0, 3, "lack of capacity")
		s.run()
		c.Eventually(2*time.Minute, func() error {
			if n := len(s.limits()); n < 3 || n > 4 {
				t.Fatalf("%d tasks are running, want one replacement at a time", n)
			}
			nodes, _ := c.listNodes(s.via)
			for _, n := range nodes {
				if n.FreeMB < 0 {
					t.Fatalf("node %s is overcommitted by %d MiB", n.Name, -n.FreeMB)
				}
			}
			return s.deployment(state.RolloutSuccessful, "")()
		})
		c.Eventually(10*time.Second, s.sized(8*tenth, 8*tenth, 8*tenth))
		if n := len(s.via.Machine.Running()); n != 1 { // the last one fits once the others have left
			t.Fatalf("%d tasks stayed on the full node, want 1", n)
		}
	})
}

func TestResizeByRestart(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		s := newSizedJob(t, c, 1, 256)
		replaces := func(reason string) {
			s.deploy()
			c.Eventually(10*time.Second, s.sized(s.task.Resources.MemoryMB))
			old := s.via.Machine.Running()[0]
			s.task.Resources.MemoryMB += 100
			s.wantPlan(0, 1, reason)
			s.deploy()
			c.Eventually(10*time.Second, s.sized(s.task.Resources.MemoryMB))
			if s.via.Machine.Running()[0] == old {
				t.Fatalf("the allocation was not replaced for %s", reason)
			}
		}
		s.task.Resources.Resize = state.ResizeRestart
		replaces(`resize = "restart"`)
		s.task.Resources.Resize, s.task.Env = "", map[string]string{"HEAP": "${NOMAD_MEMORY_LIMIT}"}
		replaces("NOMAD_MEMORY_LIMIT")
	})
}

func TestVerticalScaling(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		s := newSizedJob(t, c, 2, 128)
		s.task.ScalingPolicies = []state.TaskScaling{{Type: state.ScaleMemory, Min: 64, Max: 300, Enabled: true}}
		s.deploy()
		s.usedMB.Store(120)
		c.Always(5*time.Second, s.sized(128, 128))
		c.Eventually(5*time.Second, s.sized(160, 160))
		s.wantStarts(2)

		s.wantPlan(0, 0, "gets 160 MiB")
		s.job.TaskGroups[0].Count = 3
		s.deploy()
		c.Eventually(10*time.Second, s.sized(160, 160, 160))
		if err := s.via.Machine.Exit(s.via.Machine.Running()[0], runtime.Exit{Code: 137, OOM: true}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(30*time.Second, s.sized(240, 240, 240))
		c.Always(30*time.Second, s.sized(240, 240, 240))
		s.usedMB.Store(290)
		c.Eventually(30*time.Second, s.problem(state.ProblemScaling, "max of its scaling block"))
		c.Eventually(time.Second, s.sized(300, 300, 300))
		s.wantStarts(4)
		g, err := s.status()
		if err != nil || g.Tasks[0].Current != 300 || g.Events[1].Resize == nil || g.Events[1].Resize.To != 240 {
			t.Fatalf("the status is %+v, %v", g, err)
		}
		if j, _, _ := s.via.API.Job(t.Context(), "web", api.QueryOptions{}); j.Version != 1 {
			t.Fatalf("the job has version %d, want 1", j.Version)
		}

		s.usedMB.Store(50)
		s.task.Resources.MemoryMB = 200 // a changed request is taken
		s.deploy()
		c.Eventually(10*time.Second, s.sized(200, 200, 200))
	})
}

func TestAdvice(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		s := newSizedJob(t, c, 2, 1024)
		s.task.Resources = state.Resources{MilliCores: 400, MemoryMB: 1024}
		s.job.Constraints = []state.Constraint{{Operand: state.OperandDistinctHosts}}
		s.deploy()
		advice := func() api.TaskAdvice {
			all, err := s.via.API.Advice(t.Context(), "web", api.QueryOptions{})
			if err != nil || len(all) != 1 {
				t.Fatalf("the advice is %+v, %v", all, err)
			}
			return all[0]
		}
		if a := advice(); a.Memory.Advised != 0 || !strings.Contains(strings.Join(a.Notes, ""), "too little history") {
			t.Fatalf("the advice for a new job is %+v", a)
		}

		worker := c.Nodes[1]
		worker.Stop()
		writeHistory(t, worker, 30*time.Hour, 300)
		if a := advice(); !slices.Equal(a.MissingNodes, []string{worker.Name}) {
			t.Fatalf("the advice without a node is %+v", a)
		}
		worker.Start()
		c.WaitReady(time.Minute)
		a := advice()
		memory := api.ResourceAdvice{Unit: "MiB", Reserved: 1024, Measured: true, Used: 300, Advised: 384, Frees: 1280}
		cpu := api.ResourceAdvice{Unit: "millicores", Reserved: 400, Measured: true, Used: 200, Advised: 230,
			Frees: 340}
		if a.Memory != memory || a.CPU != cpu || len(a.Notes) > 0 {
			t.Fatalf("the advice is %+v, want %+v and %+v", a, memory, cpu)
		}
	})
}

// TestAdviceWithDeadNode checks that the history of two nodes is combined and that the third is named, even after its
// allocation has been replaced.
func TestAdviceWithDeadNode(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		s := newSizedJob(t, c, 3, 1024)
		s.task.Resources = state.Resources{MilliCores: 400, MemoryMB: 1024}
		s.deploy()
		// Only the first node has enough history for advice, and the second has the higher usage.
		for i, length := range []time.Duration{30 * time.Hour, time.Hour} {
			n := c.Nodes[i]
			if got := len(n.Machine.Running()); got != 1 {
				t.Fatalf("node %s runs %d tasks, want 1", n.Name, got)
			}
			n.Stop()
			writeHistory(t, n, length, 300+100*i)
			n.Start()
			c.WaitReady(time.Minute)
		}
		dead := c.Nodes[2]
		check := func() {
			t.Helper()
			all, err := s.via.API.Advice(t.Context(), "web", api.QueryOptions{})
			if err != nil || len(all) != 1 {
				t.Fatalf("the advice is %+v, %v", all, err)
			}
			if a := all[0]; a.Memory.Used != 400 || a.Memory.Advised != 512 ||
				!slices.Equal(a.MissingNodes, []string{dead.Name}) ||
				!strings.Contains(strings.Join(a.Notes, " "), "did not respond: "+dead.Name) {
				t.Fatalf("the advice is %+v, want 400 MiB used, 512 advised and %s missing", a, dead.Name)
			}
		}
		dead.Die()
		check()
		c.Eventually(2*time.Minute, func() error {
			if n := len(s.limits()); n != 3 {
				return fmt.Errorf("%d tasks are running, want 3", n)
			}
			return nil
		})
		check()
	})
}

// writeHistory gives the task on a stopped node a history of memoryMB and 200 millicores, with rare peaks of CPU.
func writeHistory(t *testing.T, n *Node, length time.Duration, memoryMB int) {
	dir := filepath.Join(n.Dir, "client", "usage")
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	store, err := usage.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	id := n.Machine.Running()[0]
	for ago := length; ago > 0; ago -= usage.Step {
		use := usage.Use{CPU: 200, Memory: uint64(memoryMB) << 10}
		if ago%(5*time.Hour) == 0 {
			use.CPU = 900
		}
		if err := store.Add(time.Now().Add(-ago), map[string]usage.Use{id.AllocID + "/" + id.Task: use}); err != nil {
			t.Fatal(err)
		}
	}
}
