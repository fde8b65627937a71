package fleet

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/pause"
)

// watcherStartGap spreads the TLS handshakes. With both ends on one machine, thousands at once time out and repeat.
const watcherStartGap = 6 * time.Millisecond

// watcher watches services and nodes as a real node does. It stores only what its next request needs, because thousands
// of tables do not fit in one process.
type watcher struct {
	node  *simNode
	peers *peers.Peers
	order []string // the order in which it tries the servers
	req   api.NetworkRequest
	stats *watchStats
}

// watchStats counts what all watchers of a process have received.
type watchStats struct{ updates, bytes atomic.Int64 }

// countingConn is a connection that counts the bytes that it receives.
type countingConn struct {
	net.Conn
	bytes *atomic.Int64
}

// Read implements io.Reader.
func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func newWatcher(o simConfig, i int, s *simNode, t *watchStats) (*watcher, error) {
	w := &watcher{node: s, order: serverOrder(o, i), stats: t}
	w.req.NodeID = o.Plan.Node(i).ID
	var err error
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return s.dialer.dialCounting(ctx, addr, func(c net.Conn) net.Conn { return countingConn{c, &t.bytes} })
	}
	w.peers, err = peers.New(dial, dial, w.req.NodeID, func() []string { return w.order })
	return w, err
}

// run watches until ctx is done, starting from the position in req that another watcher has reached.
func (w *watcher) run(ctx context.Context, req api.NetworkRequest) {
	req.NodeID = w.req.NodeID
	w.req = req
	for ctx.Err() == nil {
		if err := w.poll(ctx); err != nil {
			_ = pause.For(ctx, time.Second)
		}
	}
}

func (w *watcher) poll(ctx context.Context) error {
	period := w.node.Period()
	w.req.ClusterID = w.node.ClusterID()
	w.req.Wait = api.RenewIn(w.req.NodeID, period, time.Now())
	limit := api.PollLimit(w.req.Wait, period)
	return w.peers.EachOf(ctx, w.order, limit, func(ctx context.Context, c *api.Client) error {
		u, err := c.NodeNetwork(ctx, &w.req)
		if err == nil && u != nil {
			w.req.Since = u.Index
			w.req.Digest = u.Digest
			w.req.Generation = u.Generation
			w.stats.updates.Add(1)
		}
		return err
	})
}

// watchServices makes every node start watching the services.
func (ns *nodeSet) watchServices(ctx context.Context, o simConfig) error {
	var req api.NetworkRequest
	for i, s := range ns.nodes {
		w, err := newWatcher(o, i, s, &ns.stats)
		if err == nil && i == 0 {
			if err = w.poll(ctx); err == nil {
				req = w.req
			}
		}
		if err != nil {
			return err
		}

		ns.watchers.Go(func() { w.run(ctx, req) })
		if err := pause.For(ctx, watcherStartGap); err != nil {
			return err
		}
	}
	return nil
}
