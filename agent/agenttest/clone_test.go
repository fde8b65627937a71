package agenttest

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/nodes/machineid"
	"github.com/drover-io/drover/state"
)

// inIdentifiedCluster runs a test with a secure cluster of three servers and a worker that have machine IDs.
func inIdentifiedCluster(t *testing.T, f func(*testing.T, *secureCluster)) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		time.Sleep(15 * time.Second) // until the members are saved
		f(t, c)
	}, func(first *Node) {
		for _, n := range first.c.Nodes {
			n.MachineID = n.Name
		}
	})
}

func (c *Cluster) clone(n *Node, machineID string) *Node {
	clone := c.Add(false)
	clone.MachineID = machineID
	if err := os.CopyFS(clone.Dir, os.DirFS(n.Dir)); err != nil {
		c.t.Fatal(err)
	}
	return clone
}

func wantRefused(t *testing.T, n *Node) {
	t.Helper()
	if err := n.TryStart(); err == nil || !strings.Contains(err.Error(), "drover node adopt") {
		t.Fatalf("start of %s: %v, want a refusal", n.Name, err)
	}
}

func TestCloneNeedsConsent(t *testing.T) {
	for role, i := range map[string]int{"server": 2, "worker": 3} {
		t.Run(role, func(t *testing.T) {
			inIdentifiedCluster(t, func(t *testing.T, c *secureCluster) {
				via, original := c.Nodes[0], c.Nodes[i]
				clone, identical := c.clone(original, "other"), c.clone(original, original.MachineID)
				wantRefused(t, identical)
				c.Eventually(0, hasConditions(t, via, 1, original.Name+" DuplicateNode"))
				c.Eventually(10*time.Second, namesNode(t, c.Nodes[1], original))

				original.Die()
				c.WaitStatus(via, state.NodeStatusDown, time.Minute, original)
				wantRefused(t, identical)
				wantRefused(t, clone)
				original.Restart()
				c.WaitReady(30 * time.Second)

				original.Die()
				if err := machineid.Adopt(clone.Dir); err != nil {
					t.Fatal(err)
				}
				clone.Start()
				time.Sleep(30 * time.Second)
				c.WaitStatus(via, state.NodeStatusReady, time.Minute, clone)
				c.Eventually(time.Minute, hasConditions(t, via, 1))

				// Now the original has the old data.
				clone.Die()
				c.WaitStatus(via, state.NodeStatusDown, time.Minute, clone)
				original.Restart()
				c.Eventually(30*time.Second, func() error { return original.checkExitedWith("drover node adopt") })
				original.Stop()
				wantRefused(t, original)
			})
		})
	}
}

func TestCloneIsNotNamedByTheOriginalsPublicAddress(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		via, original := c.Nodes[0], c.joinInSite("aws", "203.0.113.2")
		original.Stop()
		original.MachineID = "original"
		original.Start()
		time.Sleep(15 * time.Second) // until the members are saved

		clone := c.clone(original, "other")
		c.Net.Place(clone.Host, "cabin", "")
		wantRefused(t, clone)

		o, err := via.API.Overview(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(o.Problems); !strings.Contains(got, "another machine that also claims 203.0.113.2") {
			t.Errorf("the advice to empty a data directory does not rule out the original: %s", got)
		}
	})
}
