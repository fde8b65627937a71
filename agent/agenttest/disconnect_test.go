package agenttest

import (
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// TestStopOnClientAfterPreventsOverlap checks that, with stop_on_client_after, a partitioned node stops its allocation
// before the replacement starts on another node.
func TestStopOnClientAfterPreventsOverlap(t *testing.T) {
	dedicatedServer := func(i int, cfg *config.Config) { cfg.Client.Enabled = i > 0 }
	inBubble(t, Options{Servers: 1, Clients: 2, Config: dedicatedServer}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		job := Job("web", 1)
		job.TaskGroups[0].Disconnect = &state.Disconnect{StopOnClientAfter: time.Minute, Replace: true,
			Reconcile: state.ReconcileBestScore}
		c.Eventually(time.Minute, func() error { return c.Run(via, job) }) // retry until the feature level is raised
		first := c.WaitRunning(via, "web", 1, time.Minute)[0]
		victim := c.Nodes[1]
		if victim.ID() != first.NodeID {
			victim = c.Nodes[2]
		}
		c.Split([]*Node{victim}, c.Others(victim))
		time.Sleep(50 * time.Second)
		if c.Tasks() != 1 {
			t.Fatalf("%d tasks are running, want 1", c.Tasks())
		}
		twice := errors.New("the allocation and its replacement are both running")
		c.Eventually(5*time.Minute, func() error {
			if c.Tasks() > 1 {
				t.Fatal(twice)
			}
			if len(victim.Machine.Running()) > 0 || c.Tasks() == 0 {
				return errors.New("the replacement is not running")
			}
			return nil
		})
	})
}

// TestStopOnClientAfterAcrossRestarts checks that the timeout counts from the last contact with a server, across agent
// restarts and including the time while the agent is down. After a reboot, the task must not start until a server is
// reachable.
func TestStopOnClientAfterAcrossRestarts(t *testing.T) {
	restart := func(n *Node, after time.Duration) {
		n.Crash()
		time.Sleep(after)
		n.Restart()
	}
	for name, fault := range map[string]func(n *Node){ // each fault takes 50 s
		"restarted often": func(n *Node) {
			for range 25 {
				time.Sleep(2 * time.Second)
				restart(n, 0)
			}
		},
		"agent down": func(n *Node) { restart(n, 50*time.Second) },
		"rebooted": func(n *Node) {
			time.Sleep(50 * time.Second)
			n.Die()
			n.Restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			dedicatedServer := func(i int, cfg *config.Config) { cfg.Client.Enabled = i > 0 }
			inBubble(t, Options{Servers: 1, Clients: 1, Config: dedicatedServer}, func(t *testing.T, c *Cluster) {
				via, victim := c.Nodes[0], c.Nodes[1]
				job := Job("web", 1)
				job.TaskGroups[0].Disconnect = &state.Disconnect{StopOnClientAfter: time.Minute, Replace: true,
					Reconcile: state.ReconcileBestScore}
				c.Eventually(time.Minute, func() error { return c.Run(via, job) })
				c.WaitRunning(via, "web", 1, time.Minute)
				time.Sleep(2 * time.Minute)
				restart(victim, time.Second) // must not stop the task while a server is reachable
				time.Sleep(10 * time.Second)
				c.Split([]*Node{victim}, c.Others(victim))
				cut := time.Now()
				fault(victim)
				time.Sleep(time.Until(cut.Add(55 * time.Second)))
				if runs := c.Tasks() == 1; runs == (name == "rebooted") || c.Starts() > 1 {
					t.Fatalf("after %s, %d tasks are running and %d were started", time.Since(cut), c.Tasks(),
						c.Starts())
				}
				time.Sleep(8 * time.Second)
				if c.Tasks() != 0 {
					t.Errorf("the task is still running %s after the last contact", time.Since(cut))
				}
			})
		})
	}
}
