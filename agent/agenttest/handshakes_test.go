package agenttest

import (
	"testing"
	"time"
)

func TestFrozenServerGetsNoBurstOfHandshakes(t *testing.T) {
	const workers = 10
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.role = "worker"
		for len(c.Nodes) <= workers {
			c.Add(false)
		}
		for _, n := range c.Nodes[1:] {
			n.Start()
		}
		c.WaitReady(time.Minute)
		time.Sleep(10 * time.Second)

		server := c.Nodes[0]
		handshakes := func() float64 {
			const name = "drover_peer_handshakes_total"
			return c.metric(server, name, "result", "ok") + c.metric(server, name, "result", "failed")
		}
		before := handshakes()

		c.Net.Freeze(server.Host)
		time.Sleep(20 * time.Second)
		c.Net.Thaw(server.Host)
		c.WaitReady(time.Minute)
		time.Sleep(10 * time.Second)

		if got := handshakes() - before; before < workers || got >= workers {
			t.Errorf("%v handshakes followed the first %v, want fewer than one for each worker", got, before)
		}
	})
}
