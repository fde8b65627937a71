package agenttest

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// scaledJob is the job "web" in a cluster. Its allocations share an amount of work.
type scaledJob struct {
	*Cluster
	t       *testing.T
	via     *Node
	job     *state.Job
	percent atomic.Int64 // the total work, in percent of one allocation's CPU
	sharing atomic.Int64 // the number of tasks that share the work
}

// newScaledJob returns a job that scales between 1 and 10 to keep its CPU at 50%. It does not run the job.
func newScaledJob(t *testing.T, c *Cluster, count int) *scaledJob {
	s := &scaledJob{Cluster: c, t: t, via: c.Nodes[0], job: Job("web", count)}
	g := &s.job.TaskGroups[0]
	g.Tasks[0].Resources = state.Resources{MilliCores: 50, MemoryMB: 32}
	g.Scaling = &state.Scaling{Min: 1, Max: 10, Enabled: true,
		Policy: &state.ScalingPolicy{CPU: 50, Cooldown: time.Minute}}
	for _, n := range c.Nodes {
		n.Machine.SetCPU(func(runtime.TaskID) float64 {
			return 0.05 * min(1, float64(s.percent.Load())/100/float64(max(1, s.sharing.Load())))
		})
	}
	go func() {
		for ; t.Context().Err() == nil; time.Sleep(250 * time.Millisecond) {
			s.sharing.Store(int64(c.Tasks()))
		}
	}()
	t.Cleanup(func() { time.Sleep(time.Second) }) // lets the goroutine exit
	return s
}

func (s *scaledJob) run() {
	s.t.Helper()
	if err := s.Run(s.via, s.job); err != nil {
		s.t.Fatal(err)
	}
}

func (s *scaledJob) status() (api.GroupScaleStatus, error) {
	status, _, err := s.via.API.JobScaleStatus(s.t.Context(), "web", api.QueryOptions{})
	if err != nil {
		return api.GroupScaleStatus{}, err
	}
	return status.TaskGroups["g"], nil
}

// has returns a check that the desired count is between low and high.
func (s *scaledJob) has(low, high int) func() error {
	return func() error {
		g, err := s.status()
		if err == nil && (g.Desired < low || g.Desired > high) {
			return fmt.Errorf("the count is %d, want %d to %d: %+v, %+v", g.Desired, low, high, g.Load, g.Events)
		}
		return err
	}
}

// reports returns a check that the overview has a scaling problem that contains text, or none if text is "".
func (s *scaledJob) reports(text string) func() error {
	return func() error {
		o, err := s.via.API.Overview(s.t.Context())
		if err != nil {
			return err
		}
		if slices.ContainsFunc(o.Problems, func(p state.Problem) bool {
			return p.Kind == state.ProblemScaling && strings.Contains(p.What+": "+p.Why, text)
		}) != (text != "") {
			return fmt.Errorf("want the scaling problem %q, got %+v", text, o.Problems)
		}
		return nil
	}
}

func (s *scaledJob) scale(req api.ScaleRequest) {
	s.t.Helper()
	if _, err := s.via.API.Scale(s.t.Context(), "web", req, api.WriteOptions{}); err != nil {
		s.t.Fatal(err)
	}
}

// rollOut makes the job use deployments.
func (s *scaledJob) rollOut() {
	s.job.TaskGroups[0].Update = state.UpdateStrategy{MaxParallel: 1, HealthCheck: state.HealthChecks,
		MinHealthyTime: 5 * time.Second, HealthyDeadline: 5 * time.Minute, ProgressDeadline: 10 * time.Minute}
}

func TestAutoscalingFollowsLoad(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		s := newScaledJob(t, c, 2)
		s.rollOut()
		s.percent.Store(90)
		s.run()
		first := c.WaitRunning(s.via, "web", 2, time.Minute)
		c.Always(90*time.Second, s.has(2, 2))
		before, _, _ := s.via.API.Job(t.Context(), "web", api.QueryOptions{})

		s.percent.Store(190)
		c.Eventually(8*time.Second, s.has(4, 4))
		c.WaitRunning(s.via, "web", 4, time.Minute)
		s.run()
		c.Always(90*time.Second, s.has(4, 4))
		plan, err := s.via.API.PlanJob(t.Context(), s.job, api.QueryOptions{})
		if err != nil || len(plan.Diff) > 0 || plan.Changes() || plan.Groups[0].Scaling == "" {
			t.Errorf("plan: %+v, %v", plan, err)
		}
		// The usage is just below 95% and 47.5%, by an amount that depends on the frequency of the host's CPU.
		if g, _ := s.status(); len(g.Events) != 1 || !strings.HasPrefix(g.Events[0].Message, "CPU 9") ||
			g.Declared != 2 || g.Running != 4 || math.Abs(g.Load.Targets[0].Value-47.5) > 1 {
			t.Errorf("status: %+v, %+v", g, g.Load)
		}

		s.percent.Store(790)
		c.Eventually(time.Minute, s.reports("wants 16 allocations, max 10"))
		s.percent.Store(90)
		c.Always(55*time.Second, s.has(10, 10))
		c.Eventually(15*time.Second, s.has(2, 2))
		c.Eventually(5*time.Second, s.reports(""))
		after, _, _ := s.via.API.Job(t.Context(), "web", api.QueryOptions{})
		if after.Version != 0 || after.JobModifyIndex != before.JobModifyIndex ||
			after.Rollout.ModifyIndex != before.Rollout.ModifyIndex {
			t.Errorf("the job changed from %+v to %+v", before.Job, after.Job)
		}
		for _, a := range c.WaitRunning(s.via, "web", 2, time.Minute) {
			if a.TaskStates["t"].Restarts > 0 || a.ID != first[0].ID && a.ID != first[1].ID {
				t.Errorf("an original allocation was replaced or restarted: %+v", a)
			}
		}

		s.job.TaskGroups[0].Count = 8
		s.run()
		c.Always(55*time.Second, s.has(8, 8))
	})
}

func TestAutoscalingRespectsOverride(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		s := newScaledJob(t, c, 3)
		s.percent.Store(140)
		s.run()
		s.scale(api.ScaleRequest{Count: new(8)})
		time.Sleep(state.ScalingOverrideTime - 10*time.Second)
		c.Always(5*time.Second, s.has(8, 8))
		c.Eventually(10*time.Second, s.has(3, 3))

		s.scale(api.ScaleRequest{Count: new(2)})
		c.Eventually(20*time.Second, s.reports("wants 3 allocations, held at 2"))
		s.scale(api.ScaleRequest{Auto: true})
		c.Eventually(4*time.Second, s.has(3, 3))
		_, err := s.via.API.ScaleJob(t.Context(), "web", "", 11, api.WriteOptions{})
		if err == nil || !strings.Contains(err.Error(), "outside the scaling bounds") {
			t.Errorf("a count above max: %v", err)
		}
	})
}

func TestAutoscalingAfterLeaderChange(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		s := newScaledJob(t, c, 6)
		s.job.TaskGroups[0].Scaling.Policy.Cooldown = 5 * time.Minute
		restartLeader := func() {
			leader := c.Leader()
			s.via = c.Others(leader)[0]
			leader.Crash()
			leader.Restart()
			c.Eventually(20*time.Second, s.has(1, 10))
		}
		s.percent.Store(90)
		s.run()
		time.Sleep(4 * time.Minute)
		restartLeader()
		time.Sleep(290 * time.Second)
		c.Always(time.Second, s.has(6, 6))
		c.Eventually(30*time.Second, s.has(2, 2))
		c.WaitRunning(s.via, "web", 2, time.Minute)

		restartLeader()
		s.percent.Store(190)
		c.Eventually(10*time.Second, s.has(4, 4))
	})
}

// TestAutoscalingWithSilentNode checks that the other nodes' usage is summed, and that the silent node is named.
func TestAutoscalingWithSilentNode(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		s := newScaledJob(t, c, 3)
		s.job.TaskGroups[0].Constraints = []state.Constraint{{Operand: state.OperandDistinctHosts, RTarget: "true"}}
		s.job.TaskGroups[0].Disconnect = &state.Disconnect{LostAfter: time.Hour, Reconcile: state.ReconcileBestScore}
		s.job.TaskGroups[0].Scaling.Policy.Cooldown = 10 * time.Second
		s.percent.Store(140)
		s.run()
		c.WaitRunning(s.via, "web", 3, time.Minute)
		time.Sleep(10 * time.Second)
		c.Nodes[2].Crash()
		s.percent.Store(30)
		c.Always(15*time.Second, s.has(3, 3))
		c.Always(time.Second, s.reports("1 of 3 allocations cannot be measured: Node "+c.Nodes[2].Name))
		if g, _ := s.status(); g.Load.Measured != 2 || g.Load.Targets[0].Text != "CPU 10%, target 50%" {
			t.Errorf("load: %+v", g.Load)
		}
		c.Always(10*time.Minute, s.has(3, 3))
		c.Nodes[2].Restart()
		c.Eventually(time.Minute, s.has(1, 1))
	})
}

// withCheck gives the job a check of port 8080 on its node.
func (s *scaledJob) withCheck() {
	g := &s.job.TaskGroups[0]
	g.Networks = []state.Network{{Mode: state.NetworkHost}}
	g.Services = []state.Service{{Name: "web", Provider: "nomad", PortLabel: "8080", AddressMode: "auto",
		OnUpdate: "require_healthy", Checks: []state.ServiceCheck{{Name: "alive", Type: state.CheckTCP,
			OnUpdate: "require_healthy", Interval: 2 * time.Second, Timeout: time.Second}}}}
}

// TestAutoscalingCountsAllocsOnceReady checks that busy allocations do not count while they start, and still count when
// their checks fail later.
func TestAutoscalingCountsAllocsOnceReady(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		s := newScaledJob(t, c, 2)
		s.withCheck()
		s.percent.Store(1000)
		s.run()
		c.Always(time.Minute, s.has(2, 2))
		s.percent.Store(90)
		ln := serve(t, c.Nodes[0], "8080")
		time.Sleep(20 * time.Second)
		ln.Close()
		c.Always(20*time.Second, s.has(2, 2))
		summary, _, err := s.via.API.Job(t.Context(), "web", api.QueryOptions{})
		if err != nil || summary.JobSummary.Summary["g"].Ready != 0 {
			t.Fatalf("the checks are not failing: %+v, %v", summary, err)
		}
		s.percent.Store(1000)
		c.Eventually(8*time.Second, s.has(4, 4))
	})
}

func TestAutoscalingDuringBrokenDeployment(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		s := newScaledJob(t, c, 2)
		s.rollOut()
		s.percent.Store(95)
		s.run()
		c.waitDeployment(s.via, "web", time.Minute)
		s.job.TaskGroups[0].Tasks[0].Config = map[string]any{"start_error": "broken"}
		s.run()
		time.Sleep(10 * time.Second)
		s.percent.Store(190)
		for _, a := range c.WaitRunning(s.via, "web", 4, 30*time.Second) {
			if a.JobVersion != 0 {
				t.Errorf("%s runs version %d", a.Name, a.JobVersion)
			}
		}
		s.percent.Store(10)
		c.Always(3*time.Minute, s.has(4, 4))
		j, _, err := s.via.API.Job(t.Context(), "web", api.QueryOptions{})
		if err != nil || j.Version != 1 || j.Rollout.Status != state.RolloutRunning {
			t.Errorf("got %+v, %v", j, err)
		}
	})
}

func TestAutoscalingDuringDrain(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		s := newScaledJob(t, c, 4)
		s.rollOut()
		s.job.TaskGroups[0].Migrate = state.MigrateStrategy{MaxParallel: 1, HealthCheck: state.HealthChecks,
			MinHealthyTime: time.Minute, HealthyDeadline: 5 * time.Minute}
		s.job.TaskGroups[0].Update.MinHealthyTime = time.Minute
		s.percent.Store(190)
		s.run()
		c.waitDeployment(s.via, "web", 2*time.Minute)
		drain := api.DrainRequest{DrainSpec: &api.DrainSpec{Deadline: time.Hour}}
		if _, err := s.via.API.DrainNode(t.Context(), c.Nodes[1].ID(), drain, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Always(20*time.Second, s.has(4, 4))
		s.percent.Store(40)
		c.Always(90*time.Second, s.has(4, 4))
		if g, _ := s.status(); g.Load.Waiting != "allocations are being migrated" {
			t.Errorf("load: %+v", g.Load)
		}
		c.Eventually(time.Minute, s.has(1, 1))
	})
}

func TestAutoscalingOnMetric(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		s := newScaledJob(t, c, 3)
		g := &s.job.TaskGroups[0]
		g.Networks = []state.Network{{Mode: state.NetworkHost}}
		g.Scaling.Policy = &state.ScalingPolicy{Cooldown: time.Minute,
			Metrics: []state.ScalingMetric{{Name: "jobs_waiting", PortLabel: "8080", MilliTarget: 10_000}}}
		s.run()
		c.Always(3*time.Minute, s.has(3, 3))
		c.Always(time.Second, s.reports("metric jobs_waiting cannot be read from 3 of 3 allocations"))

		ln, err := c.Nodes[0].Host.Listen(t.Context(), c.Nodes[0].Host.IP()+":8080")
		if err != nil {
			t.Fatal(err)
		}
		var waiting atomic.Int64
		srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintln(w, "jobs_waiting", float64(waiting.Load())/float64(s.sharing.Load()))
		})}
		go func() { _ = srv.Serve(ln) }()
		defer srv.Close()
		waiting.Store(66)
		c.Eventually(10*time.Second, s.has(7, 7))
		c.Eventually(5*time.Second, s.reports(""))
		waiting.Store(0)
		c.Eventually(80*time.Second, s.has(1, 1))
	})
}

func TestAutoscalingWithinQuota(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		s := newScaledJob(t, c, 2)
		quota := &state.Quota{Name: "small",
			Limits: []state.QuotaLimit{{RegionLimit: state.QuotaResources{Allocations: 3}}}}
		if _, err := s.via.API.PutQuota(t.Context(), quota, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		namespace := &state.Namespace{Name: "default", Quota: "small"}
		if _, err := s.via.API.PutNamespace(t.Context(), namespace, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		s.percent.Store(190)
		s.run()
		c.Eventually(time.Minute, s.reports(`wants 4 allocations, quota "small" allows 3`))
		c.Always(time.Minute, s.has(3, 3))
		c.WaitRunning(s.via, "web", 3, time.Second)
	})
}

// TestStaleOverviewHasScalingProblems checks that the web UI shows the autoscaler's problems on every agent, and still
// gets an overview when the leader is gone.
func TestStaleOverviewHasScalingProblems(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		s := newScaledJob(t, c, 1)
		s.job.TaskGroups[0].Scaling.Max = 1
		s.percent.Store(400)
		s.run()
		c.Eventually(time.Minute, s.reports("max 1"))
		staleOverview := func(n *Node) (o state.Overview) {
			req, err := n.API.RawRequest(t.Context(), http.MethodGet, "/v1/overview?stale", nil, nil)
			if err != nil {
				t.Fatal(err)
			}
			resp, err := n.API.RawDo(req)
			if err != nil {
				t.Fatalf("%s: %v", n.Name, err)
			}
			defer resp.Body.Close()
			if err := json.NewDecoder(resp.Body).Decode(&o); err != nil || resp.StatusCode != http.StatusOK {
				t.Fatalf("%s: status %d: %v", n.Name, resp.StatusCode, err)
			}
			return o
		}
		isScaling := func(p state.Problem) bool { return p.Kind == state.ProblemScaling }
		for _, n := range c.Nodes {
			if o := staleOverview(n); !slices.ContainsFunc(o.Problems, isScaling) {
				t.Errorf("%s: got problems %+v, want the autoscaler's", n.Name, o.Problems)
			}
		}
		leader := c.Leader()
		leader.Die()
		for _, n := range c.Nodes {
			if n != leader {
				staleOverview(n)
			}
		}
	})
}
