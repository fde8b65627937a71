package agenttest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// awaitRestart waits until a restart has a status and a number of finished steps.
func awaitRestart(t *testing.T, c *Cluster, via *Node, id, status string, done int) {
	t.Helper()
	c.Eventually(5*time.Minute, func() error {
		r, _, err := via.API.Restart(t.Context(), id, api.QueryOptions{})
		if err == nil && (r.Status != status || r.Count(state.StepDone) != done) {
			return fmt.Errorf("the restart is %+v", r)
		}
		return err
	})
}

func beginRestart(t *testing.T, via *Node, req api.JobRestartRequest, w api.WriteOptions) string {
	t.Helper()
	resp, err := via.API.RestartJob(t.Context(), "web", &req, w)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Restart.ID
}

// After its one request, the client only reads. The worker of a secure cluster must accept the leader's order.
func TestRestartOutlivesItsLeader(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, secure *secureCluster) {
		secure.joinAll()
		c := secure.Cluster
		via := c.Nodes[3]
		if err := c.Run(via, Job("web", 4)); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(via, "web", 4, time.Minute)
		starts := c.Starts()

		req, w := api.JobRestartRequest{BatchWait: 20 * time.Second}, api.WriteOptions{RequestID: api.NewRequestID()}
		id := beginRestart(t, via, req, w)
		if again := beginRestart(t, via, req, w); again != id {
			t.Errorf("a retry of the request has begun restart %s beside %s", again, id)
		}
		awaitRestart(t, c, via, id, state.RestartRunning, 1)

		leader := c.Leader()
		leader.Crash()
		time.Sleep(5 * time.Second)
		leader.Restart()

		awaitRestart(t, c, via, id, state.RestartComplete, 4)
		if got := c.Starts() - starts; got != 4 {
			t.Errorf("%d tasks have restarted, want each of 4 once", got)
		}
	})
}

func TestCancelledRestartBeginsNothingMore(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		if err := c.Run(via, Job("web", 3)); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(via, "web", 3, time.Minute)
		starts := c.Starts()

		id := beginRestart(t, via, api.JobRestartRequest{BatchWait: time.Minute}, api.WriteOptions{})
		awaitRestart(t, c, via, id, state.RestartRunning, 1)
		if _, err := via.API.CancelRestart(t.Context(), id, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}

		time.Sleep(3 * time.Minute)
		awaitRestart(t, c, via, id, state.RestartCancelled, 1)
		if got := c.Starts() - starts; got != 1 {
			t.Errorf("%d tasks have restarted, want 1", got)
		}
	})
}

func TestRebalanceOutlivesItsLeader(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[3]
		setServers := func(eligibility string) {
			for _, n := range c.Nodes[:3] {
				if _, err := via.API.SetEligibility(t.Context(), n.ID(), eligibility, api.WriteOptions{}); err != nil {
					t.Fatal(err)
				}
			}
		}
		setServers(state.NodeIneligible)
		if err := c.Run(via, rollingJob("web", 3, "1")); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(via, "web", 3, time.Minute)
		setServers(state.NodeEligible)
		time.Sleep(time.Minute) // until the deployment has succeeded

		resp, err := via.API.Rebalance(t.Context(), &api.RebalanceRequest{}, api.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(via, "web", 4, time.Minute) // the first replacement runs beside its predecessor

		leader := c.Leader()
		leader.Crash()
		time.Sleep(5 * time.Second)
		leader.Restart()

		awaitRestart(t, c, via, resp.Restart.ID, state.RestartComplete, 2)
		nodes := map[string]bool{}
		for _, a := range c.WaitRunning(via, "web", 3, time.Minute) {
			nodes[a.NodeName] = true
		}
		if len(nodes) != 3 {
			t.Errorf("the replicas run on %v", nodes)
		}
	})
}

func TestRequestedFailFastNeedsNoWatcher(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		codes := map[string]state.VerdictCode{"asked": state.VerdictFailed, "plain": state.VerdictUnplaced}
		for id, want := range codes {
			j := rollingJob(id, 1, "1")
			j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 9_000_000
			w := api.WriteOptions{FailFast: id == "asked"}
			if _, err := via.API.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: j}, w); err != nil {
				t.Fatal(err)
			}

			time.Sleep(10 * time.Second)
			v, _, err := via.API.JobVerdict(t.Context(), id, "deployed", false, api.QueryOptions{})
			if err != nil || v.Code != want || strings.Contains(v.Deployment.Reason, "cannot be placed") != w.FailFast {
				t.Errorf("%s: got %+v, %v; want %s", id, v, err, want)
			}
		}
	})
}
