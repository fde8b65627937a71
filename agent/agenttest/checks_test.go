package agenttest

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// serve listens on a port of a node, and accepts and closes connections until the returned listener is closed.
func serve(t *testing.T, n *Node, port string) net.Listener {
	t.Helper()
	ln, err := n.Host.Listen(t.Context(), ":"+port)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	}()
	return ln
}

// waitCheck waits until the only health check of a job's only allocation has the given status, and returns the
// allocation.
func (c *Cluster) waitCheck(job, status string, limit time.Duration) (a api.AllocListItem) {
	c.t.Helper()
	c.Eventually(limit, func() error {
		allocs, err := c.Allocs(c.Nodes[0], job)
		if err != nil || len(allocs) != 1 {
			return fmt.Errorf("%d allocations: %w", len(allocs), err)
		}
		a = allocs[0]
		checks := a.TaskStates["t"].Checks
		if len(checks) != 1 || checks[0].Status != status {
			return fmt.Errorf("checks %+v", checks)
		}
		return nil
	})
	return a
}

// TestChecks checks that an allocation becomes healthy once its health check passes, that an unchanged result is not
// reported again, and that repeated failures restart the task and appear in its events.
func TestChecks(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		j := rollingJob("web", 1, "1")
		j.TaskGroups[0].Services = []state.Service{{Name: "web", Provider: "nomad", PortLabel: "8080",
			Checks: []state.ServiceCheck{{Name: "up", Type: state.CheckTCP, Interval: 10 * time.Second,
				Timeout: 2 * time.Second, CheckRestart: &state.CheckRestart{Limit: 3, Grace: 20 * time.Second}}}}}
		if err := c.Run(n, j); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		if a := c.WaitRunning(n, "web", 1, time.Minute)[0]; a.Health != state.HealthStarting {
			t.Fatalf("health is %s although the port is closed", a.Health)
		}
		ln := serve(t, n, "8080")
		c.waitCheck("web", state.CheckPassing, 15*time.Second)
		if d := c.waitDeployment(n, "web", time.Minute); d.Status != state.RolloutSuccessful {
			t.Fatalf("%+v", d)
		}

		before := c.waitCheck("web", state.CheckPassing, time.Second)
		time.Sleep(time.Hour)
		if after := c.waitCheck("web", state.CheckPassing, time.Second); after.ModifyIndex != before.ModifyIndex {
			t.Errorf("an unchanged check result was reported: index %d, then %d", before.ModifyIndex, after.ModifyIndex)
		}

		ln.Close()
		a := c.waitCheck("web", state.CheckCritical, 15*time.Second)
		now, err := n.API.AllocationChecks(t.Context(), a.ID)
		if err != nil || len(now) != 1 || now["1"].Status != state.CheckCritical || now["1"].Output == "" {
			t.Errorf("the node reports the checks %+v, %v", now, err)
		}
		c.Eventually(time.Minute, func() error {
			allocs, err := c.Allocs(n, "web")
			if err != nil || allocs[0].TaskStates["t"].Restarts != 1 {
				return fmt.Errorf("not restarted: %+v, %w", allocs, err)
			}
			a = allocs[0]
			return nil
		})
		eventTypes := map[string]bool{}
		for _, e := range a.TaskStates["t"].Events {
			eventTypes[e.Type] = true
		}
		if !eventTypes[runtime.EventCheckFailing] || !eventTypes[runtime.EventRestartSignaled] {
			t.Errorf("events %+v", a.TaskStates["t"].Events)
		}
		defer serve(t, n, "8080").Close()
		c.waitCheck("web", state.CheckPassing, time.Minute)
	})
}
