package agenttest

import (
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

func TestRequestsOfNodesAreForwardedOverOneConnection(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		handshakes := func() float64 { return c.metric(c.leader, "drover_peer_handshakes_total", "result", "ok") }
		time.Sleep(10 * time.Second)
		before := handshakes()

		c.Net.Freeze(c.leader.Host)
		follower, req := c.peer(c.victim, c.follower), &api.SingletonRequest{NodeID: c.victim.ID()}
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				if _, err := follower.NodeRenewSingletons(t.Context(), req); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(50 * time.Millisecond)
		c.Net.Thaw(c.leader.Host)
		wg.Wait()

		if got := handshakes() - before; got > 2 {
			t.Errorf("the leader performed %v handshakes, want at most one for the requests and one for Raft", got)
		}
	})
}
