package fleet

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
)

// follower asks what is new of services and nodes, as every node does. It keeps what it needs for its next question
// only: thousands of tables do not fit into one process.
type follower struct {
	node  *simulated
	peers *peers.Peers
	order []string // of the servers
	knows api.NetworkRequest
	told  *told
}

// told is what all followers of a process have heard.
type told struct{ answers, bytes atomic.Int64 }

// counted is a connection whose bytes from the other end are counted.
type counted struct {
	net.Conn
	bytes *atomic.Int64
}

// Read reads.
func (c counted) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func newFollower(o order, i int, s *simulated, t *told) (*follower, error) {
	f := &follower{node: s, order: spread(o, i), told: t}
	f.knows.NodeID = o.Plan.Node(i).ID
	var dialer net.Dialer
	var err error
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := dialer.DialContext(ctx, "tcp", addr)
		return counted{c, &t.bytes}, err
	}
	f.peers, err = peers.New(dial, dial, f.knows.NodeID, func() []string { return f.order })
	return f, err
}

// run follows until ctx ends. What it knows at first is what another one was told.
func (f *follower) run(ctx context.Context, knows api.NetworkRequest) {
	knows.NodeID = f.knows.NodeID
	f.knows = knows
	for ctx.Err() == nil {
		if err := f.ask(ctx); err != nil {
			_ = pause.For(ctx, time.Second)
		}
	}
}

func (f *follower) ask(ctx context.Context) error {
	period := f.node.Period()
	f.knows.ClusterID = f.node.ClusterID()
	f.knows.Wait = api.RenewIn(f.knows.NodeID, period, time.Now())
	limit := api.PollLimit(f.knows.Wait, period)
	return f.peers.EachOf(ctx, f.order, limit, func(ctx context.Context, c *api.Client) error {
		u, err := c.NodeNetwork(ctx, &f.knows)
		if err == nil && u != nil {
			f.knows.Since = u.Index
			f.knows.Digest = u.Digest
			f.knows.Generation = u.Generation
			f.told.answers.Add(1)
		}
		return err
	})
}

// follow has every node follow the services from now on.
func (c *crowd) follow(ctx context.Context, o order) error {
	var knows api.NetworkRequest
	for i, s := range c.nodes {
		f, err := newFollower(o, i, s, &c.told)
		if err == nil && i == 0 {
			if err = f.ask(ctx); err == nil {
				knows = f.knows
			}
		}
		if err != nil {
			return err
		}
		c.following.Go(func() { f.run(ctx, knows) })
	}
	return nil
}
