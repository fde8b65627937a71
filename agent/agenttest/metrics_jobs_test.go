package agenttest

import (
	"io"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// exposition returns an agent's metrics as JSON or in the Prometheus format.
func exposition(t *testing.T, c *api.Client, ref api.AgentRef, format string) string {
	t.Helper()
	r, err := c.MetricsOf(t.Context(), ref, format)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	text, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// wantSum checks the number and the sum of the series that match pattern, over all running agents.
func (c *Cluster) wantSum(t *testing.T, pattern string, count int, sum float64) {
	t.Helper()
	re, gotCount, gotSum := regexp.MustCompile(`(?m)^`+pattern+`.* (\S+)$`), 0, 0.0
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		for _, m := range re.FindAllStringSubmatch(exposition(t, n.API, api.AgentRef{}, "prometheus"), -1) {
			v, err := strconv.ParseFloat(m[len(m)-1], 64)
			if err != nil {
				t.Fatal(err)
			}
			gotCount, gotSum = gotCount+1, gotSum+v
		}
	}
	if gotCount != count || gotSum < sum*.99 || gotSum > sum*1.01 {
		t.Errorf("%s: %d series with the sum %v, want %d with %v", pattern, gotCount, gotSum, count, sum)
	}
}

func withNomadMetrics(_ int, c *config.Config) { c.Telemetry.NomadMetrics = true }

// TestJobMetrics checks that a sum over all agents counts everything once, and that series end with their subject.
func TestJobMetrics(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1, Config: withNomadMetrics}, func(t *testing.T, c *Cluster) {
		via, huge := c.Nodes[3], Job("huge", 2)
		huge.TaskGroups[0].Tasks[0].Resources.MemoryMB = 1 << 20
		for _, j := range []*state.Job{Job("web", 4), huge} {
			if err := c.Run(via, j); err != nil {
				t.Fatal(err)
			}
		}
		c.WaitRunning(via, "web", 4, 20*time.Second)
		time.Sleep(20 * time.Second)
		const web = `{job_id="web",job_type="service",namespace="default",task_group="g"}`
		groups := func() {
			t.Helper()
			for _, name := range []string{"desired", "running", "ready"} {
				c.wantSum(t, "drover_group_"+name+"_allocations"+web, 1, 4)
			}
			c.wantSum(t, `drover_group_queued_allocations{job_id="huge"`, 1, 2)
			c.wantSum(t, `nomad_nomad_job_summary_running{host=".+",job="web",namespace="default",task_group="g"}`, 1, 4)
			c.wantSum(t, `nomad_nomad_blocked_evals_total_blocked`, 1, 1)
		}
		groups()
		c.wantSum(t, `drover_task_running{alloc_id=".{36}",job_id="web",namespace="default",task="t",task_group="g"}`,
			4, 4)
		c.wantSum(t, `drover_task_memory_allocated_bytes`, 4, 4*32<<20)
		c.wantSum(t, `nomad_client_allocated_memory`, 4, 4*32)
		time.Sleep(time.Minute)
		c.wantSum(t, `nomad_client_allocs_cpu_total_percent`, 4, 4*10) // a fake task uses a tenth of a core

		c.wantSum(t, `nomad_nomad_autopilot_(healthy|failure_tolerance)`, 2, 2)
		old := c.Leader()
		old.Stop()
		time.Sleep(20 * time.Second)
		c.wantSum(t, `nomad_nomad_autopilot_(healthy|failure_tolerance)`, 2, 0)
		old.Start()
		c.WaitReady(time.Minute)
		groups()

		if _, err := via.API.StopJob(t.Context(), "web", false, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		c.wantSum(t, `drover_.*"web"`, 0, 0)
		c.wantSum(t, `nomad_client_allocs_`, 0, 0)
		c.wantSum(t, `nomad_nomad_job_summary_complete.*"web"`, 1, 4)
	})
}

// TestOOMKillMetrics checks that the kill that ends a task is visible too, and that counts survive an agent restart.
func TestOOMKillMetrics(t *testing.T) {
	inBubble(t, Options{Servers: 1, Config: withNomadMetrics}, func(t *testing.T, c *Cluster) {
		j := Job("leak", 1)
		j.TaskGroups[0].ReschedulePolicy = state.ReschedulePolicy{}
		j.TaskGroups[0].Tasks[0].Config = map[string]any{"run_for": "5s", "oom": true, "exit_code": 137}
		if err := c.Run(c.Nodes[0], j); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		c.wantSum(t, `drover_task_oom_kills_total`, 1, 1)
		c.wantSum(t, `drover_task_running`, 1, 0)
		c.Nodes[0].Crash()
		c.Nodes[0].Restart()
		time.Sleep(80 * time.Second)
		c.wantSum(t, `drover_task_oom_kills_total`, 1, 3)
		c.wantSum(t, `drover_task_restarts_total`, 1, 2)
		c.wantSum(t, `nomad_client_allocs_oom_killed`, 1, 3)
		c.wantSum(t, `nomad_client_allocs_failed`, 1, 1)
		c.wantSum(t, `drover_task_(cpu|memory)`, 0, 0)
		time.Sleep(2 * time.Minute)
		c.wantSum(t, `drover_task_`, 0, 0)
		c.wantSum(t, `drover_group_desired_allocations`, 1, 1) // the service is still missing
		c.wantSum(t, `drover_group_ready_allocations`, 1, 0)
	})
}

// TestMetricsHideOtherNamespaces reads the metrics of every agent through every agent, in both formats.
func TestMetricsHideOtherNamespaces(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		for i, n := range c.Nodes {
			for _, namespace := range []string{"shop", secretName} {
				j := onNode(Job("job"+strconv.Itoa(i), 1), n)
				j.Namespace = namespace
				c.runAsRoot(j, 1)
			}
		}
		shop := c.tokenFor(&state.ACLPolicy{Name: "shop", Agent: state.AccessRead,
			Namespaces: []state.NamespaceRule{{Name: "shop", Access: state.AccessRead}}})
		all := c.tokenFor(&state.ACLPolicy{Name: "all", Agent: state.AccessRead,
			Namespaces: []state.NamespaceRule{{Name: "*", Access: state.AccessRead}}})
		c.denyAnonymous()
		for _, via := range c.Nodes {
			for _, ref := range []api.AgentRef{{}, {Node: c.leader.ID()}, {Node: c.victim.ID()}} {
				for _, format := range []string{"", "prometheus"} {
					for token, wantSecret := range map[string]bool{shop: false, all: true} {
						text := exposition(t, c.userOf(via, token), ref, format)
						if strings.Contains(text, secretName) != wantSecret || !strings.Contains(text, `"shop"`) ||
							!strings.Contains(text, "go_gc_duration_seconds") {
							t.Errorf("%+v through %s in format %q, with other namespaces %t:\n%s", ref, via.Name,
								format,
								wantSecret, text)
						}
					}
				}
			}
		}
	})
}

// userOf returns a client that sends a token to an agent.
func (c *workerCluster) userOf(n *Node, token string) *api.Client {
	cl, err := api.New(api.Config{Addr: n.API.Addr(), Dial: c.dialAsUser, Token: token})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(cl.Close)
	return cl
}
