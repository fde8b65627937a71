package agenttest

import (
	"testing"
	"time"
)

// The whole cluster was off, so the node was never marked down, and gossip reaches it at its new address.
func TestNodeBootsWithANewAddress(t *testing.T) {
	for name, o := range map[string]Options{"the only node": {Servers: 1}, "a worker": {Servers: 1, Clients: 1}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, o, func(t *testing.T, c *Cluster) {
				server, moved := c.Nodes[0], c.Nodes[len(c.Nodes)-1]
				if err := c.Run(server, Job("web", 2)); err != nil {
					t.Fatal(err)
				}
				c.WaitSettled(server, 2, time.Minute)

				for _, n := range c.Nodes {
					n.Die()
				}
				moved.Move("10.5.0.1")
				for _, n := range c.Nodes {
					n.Restart()
				}

				c.WaitSettled(server, 2, time.Minute)
				if got, want := c.node(server, moved).PeerAddr, "10.5.0.1:4647"; got != want {
					t.Errorf("the node is registered at %s, want %s", got, want)
				}
			})
		})
	}
}
