package agenttest

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/multiplex"
	"github.com/drover-io/drover/internal/testing/tier"
)

func TestFrozenServerGetsNoBurstOfHandshakes(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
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

// connectAs opens an HTTP/2 connection to a server with a member's keys. Unlike an agent, it never closes it.
func (c *secureCluster) connectAs(t *testing.T, member, server *Node) *http.ClientConn {
	t.Helper()
	keys, err := trust.Load(member.Dir)
	if err != nil {
		t.Fatal(err)
	}

	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		raw, err := c.Net.Host("10.0.9.9").Dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return keys.Connect(multiplex.Request(ctx), raw)
	}

	conn, err := transport.NewClientConn(t.Context(), "http", server.agent.Self().PeerAddr)
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

func TestRemovalClosesTheNodesConnections(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		worker := c.Nodes[3]
		var removed, kept [3]*http.ClientConn
		for i, server := range c.Nodes[:3] {
			removed[i], kept[i] = c.connectAs(t, worker, server), c.connectAs(t, c.Nodes[0], server)
			defer removed[i].Close()
			defer kept[i].Close()
		}
		wantOpen := func(conns [3]*http.ClientConn, want bool) {
			t.Helper()
			for i, conn := range conns {
				if open := conn.Err() == nil; open != want {
					t.Errorf("server %d: open is %t, want %t", i, open, want)
				}
			}
		}

		id := worker.ID()
		worker.Die()
		time.Sleep(10 * time.Second)
		wantOpen(removed, true)

		if _, err := c.Leader().API.RemoveNode(t.Context(), id, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		wantOpen(removed, false)
		wantOpen(kept, true)
	})
}
