package consensus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Server identifies a server to add to the configuration.
type Server struct {
	ID   string
	Addr string // host:port of its transport
}

// Peer is a member of the Raft configuration, as seen by this server.
type Peer struct {
	ID     string
	Addr   string // current address from Config.AddressOf, or else the configured one
	Voter  bool
	Leader bool
	// The following fields are set only on the leader.
	LastIndex   uint64        // last index in the peer's log, as of its last response
	LastContact time.Duration // time since its last response, or since Open if there was none
}

// Bootstrap creates a new cluster whose initial voters are servers. Each of them may call it with the same list. It
// returns ErrHasState if this server already has state.
func (c *Consensus) Bootstrap(servers []Server) error {
	var conf raft.Configuration
	for _, s := range servers {
		conf.Servers = append(conf.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(s.ID),
			Address: raft.ServerAddress(s.Addr)})
	}
	ctx, cancel := c.withTimeout(context.Background())
	defer cancel()
	err := c.await(ctx, func() error { return c.raft().BootstrapCluster(conf).Error() })
	switch {
	case errors.Is(err, raft.ErrCantBootstrap):
		return fmt.Errorf("bootstrap: %w", ErrHasState)
	case err != nil:
		return fmt.Errorf("bootstrap: %w", err)
	}
	select {
	case c.bootstrapped <- struct{}{}:
	default:
	}
	return nil
}

// AddNonvoter adds a server that replicates the log without voting; see Promote. An existing voter stays a voter.
func (c *Consensus) AddNonvoter(ctx context.Context, id, addr string) error {
	return c.changeMembership(ctx, "add server "+id, func(limit time.Duration) raft.Future {
		return c.raft().AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, limit)
	})
}

// AddVoter adds a voter or promotes a non-voter without checking that it has caught up. A lagging voter can stop the
// cluster from committing, so prefer AddNonvoter and Promote.
func (c *Consensus) AddVoter(ctx context.Context, id, addr string) error {
	return c.changeMembership(ctx, "add voter "+id, func(limit time.Duration) raft.Future {
		return c.raft().AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, limit)
	})
}

// CaughtUp reports whether a server has responded within the heartbeat timeout and has stored everything that was
// committed one heartbeat ago. It returns false on followers.
func (c *Consensus) CaughtUp(id string) bool {
	p := c.trans.progressOf(id)
	return c.IsLeader() && p.caughtUp && time.Since(p.when) < c.cfg.HeartbeatTimeout
}

// Promote makes a non-voter a voter. It returns ErrBehind until the server has caught up, because a lagging voter
// raises the quorum size without helping to reach it.
func (c *Consensus) Promote(ctx context.Context, id string) error {
	s, ok := c.member(id)
	switch {
	case !ok:
		return fmt.Errorf("promote %s: %w", id, ErrNoSuchServer)
	case s.Suffrage == raft.Voter:
		return nil
	case !c.IsLeader():
		return fmt.Errorf("promote %s: %w", id, ErrNotLeader)
	case !c.CaughtUp(id):
		return fmt.Errorf("promote %s: %w: has index %d of %d", id, ErrBehind, c.trans.progressOf(id).last,
			c.CommitIndex())
	}
	return c.AddVoter(ctx, id, string(s.Address))
}

// PromoteCaughtUp promotes every non-voter that has caught up and returns their IDs. The leader calls it periodically.
func (c *Consensus) PromoteCaughtUp(ctx context.Context) ([]string, error) {
	var promoted []string
	for _, p := range c.Peers() {
		if p.Voter || !c.CaughtUp(p.ID) {
			continue
		}
		if err := c.Promote(ctx, p.ID); err != nil {
			return promoted, err
		}
		promoted = append(promoted, p.ID)
	}
	return promoted, nil
}

// UpdateAddress stores a server's new address in the Raft configuration, which is the fallback when gossip does not
// know the server.
func (c *Consensus) UpdateAddress(ctx context.Context, id, addr string) error {
	s, ok := c.member(id)
	switch {
	case !ok:
		return fmt.Errorf("update address of %s: %w", id, ErrNoSuchServer)
	case string(s.Address) == addr:
		return nil
	case s.Suffrage == raft.Voter:
		return c.AddVoter(ctx, id, addr)
	default:
		return c.AddNonvoter(ctx, id, addr)
	}
}

// RefreshAddress updates the configured address of at most one server whose address from Config.AddressOf differs, and
// returns its ID. It considers this server and those for which current returns true.
func (c *Consensus) RefreshAddress(ctx context.Context, current func(id string) bool) (string, error) {
	var errs []error
	for _, s := range c.servers() {
		id := string(s.ID)
		addr := c.addressOf(id, "")
		if addr == "" || addr == string(s.Address) || id != c.cfg.NodeID && !current(id) {
			continue
		}
		if err := errors.Join(c.releaseAddress(ctx, addr), c.UpdateAddress(ctx, id, addr)); err != nil {
			errs = append(errs, err)
			continue
		}
		return id, nil
	}
	return "", errors.Join(errs...)
}

// releaseAddress takes addr from the server that is configured with it. Raft allows no duplicates, so two servers could
// otherwise never swap their addresses.
func (c *Consensus) releaseAddress(ctx context.Context, addr string) error {
	for _, s := range c.servers() {
		if id := string(s.ID); string(s.Address) == addr && c.addressOf(id, "") != addr {
			return c.UpdateAddress(ctx, id, unknownAddress(id))
		}
	}
	return nil
}

// unknownAddress returns a unique address that cannot be dialed, because it has no port.
func unknownAddress(id string) string { return "unknown-" + id }

// Remove removes a server from the configuration. The last voter cannot be removed. A removed leader steps down.
func (c *Consensus) Remove(ctx context.Context, id string) error {
	if _, ok := c.member(id); !ok {
		return fmt.Errorf("remove server %s: %w", id, ErrNoSuchServer)
	}
	return c.changeMembership(ctx, "remove server "+id, func(limit time.Duration) raft.Future {
		return c.raft().RemoveServer(raft.ServerID(id), 0, limit)
	})
}

// Transfer transfers leadership to the server with the given ID, or to the most up-to-date server if id is empty. It
// waits until this server has stepped down.
func (c *Consensus) Transfer(ctx context.Context, id string) error {
	if id == "" {
		return c.transfer(ctx, "transfer leadership", c.raft().LeadershipTransfer)
	}
	s, ok := c.member(id)
	if !ok {
		return fmt.Errorf("transfer leadership to %s: %w", id, ErrNoSuchServer)
	}
	if s.Suffrage != raft.Voter {
		return fmt.Errorf("transfer leadership to %s: the server is not a voter; promote it first", id)
	}
	return c.transfer(ctx, "transfer leadership to "+id, func() raft.Future {
		return c.raft().LeadershipTransferToServer(s.ID, s.Address)
	})
}

// transfer retries a leadership transfer. Raft allows one election timeout for it, which a busy server can miss, and a
// transfer that times out changes nothing.
func (c *Consensus) transfer(ctx context.Context, op string, f func() raft.Future) error {
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	var err error
	for range 10 {
		if err = c.leaderOp(ctx, op, f); err == nil || !c.IsLeader() || ctx.Err() != nil {
			break
		}
	}
	return err
}

// Peers returns the members of this server's latest configuration, in configuration order.
func (c *Consensus) Peers() []Peer {
	_, leader := c.raft().LeaderWithID()
	leading := c.IsLeader()
	var peers []Peer
	for _, s := range c.servers() {
		id := string(s.ID)
		p := Peer{ID: id, Addr: c.addressOf(id, string(s.Address)), Voter: s.Suffrage == raft.Voter,
			Leader: s.ID == leader}
		switch {
		case id == c.cfg.NodeID:
			p.LastIndex = c.LastIndex()
		case leading:
			at := c.trans.progressOf(id)
			if at.when.IsZero() {
				at.when = c.opened
			}
			p.LastIndex, p.LastContact = at.last, time.Since(at.when)
		}
		peers = append(peers, p)
	}
	return peers
}

// changeMembership runs a membership change. Raft allows one at a time.
func (c *Consensus) changeMembership(ctx context.Context, op string, f func(limit time.Duration) raft.Future) error {
	return c.leaderOp(ctx, op, func() raft.Future { return f(c.cfg.ProposeTimeout) })
}

func (c *Consensus) servers() []raft.Server {
	return c.raft().GetConfiguration().Configuration().Servers
}

func (c *Consensus) member(id string) (raft.Server, bool) {
	for _, s := range c.servers() {
		if string(s.ID) == id {
			return s, true
		}
	}
	return raft.Server{}, false
}

// addressOf returns a server's current address, or fallback if it is unknown.
func (c *Consensus) addressOf(id, fallback string) string {
	if id == c.cfg.NodeID {
		return c.trans.streams.Addr().String()
	}
	if c.cfg.AddressOf != nil {
		if addr, ok := c.cfg.AddressOf(id); ok && addr != "" {
			return addr
		}
	}
	return fallback
}
