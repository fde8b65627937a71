package node

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/state"
)

const (
	// sharedLook is the time between looks at who holds the address that nodes share.
	sharedLook = 250 * time.Millisecond
	// aloneLooks is how many times in a row nobody may answer until the holder takes itself for cut off. With
	// answerLimit that is 1.3 s; the leader takes at least 1.5 s to give the address to another node.
	aloneLooks = 2
	// answerLimit is how long others have to answer the holder.
	answerLimit = 400 * time.Millisecond
	// maxAsked bounds how many it asks.
	maxAsked = 32
	// announcements is how often a new holder tells its neighbours: the first may be lost where links just came up.
	announcements = 5
)

// shared is the address of the configuration that one of several nodes holds, as state.Snapshot.Holders says.
func (c *Client) shared() netip.Addr {
	a, _ := netip.ParseAddr(c.agent.Config().Ingress.Address) // Validate has read it
	return a
}

// holdShared holds the address while it is this node's, until ctx ends. Then it stays: this machine answers without its
// agent, too.
func (c *Client) holdShared(ctx context.Context) error {
	addr := c.shared()
	if !addr.IsValid() {
		return nil
	}
	h := &holding{c: c, addr: addr, holds: network.Holds(addr)}
	for pause.For(ctx, sharedLook) == nil {
		problem := ""
		if err := h.look(ctx); err != nil {
			problem = fmt.Sprintf("cannot configure the floating IP %s: %v", addr, err)
		}
		if problem == c.sharedProblem() {
			continue
		}
		if problem != "" {
			c.log.Error(problem)
		}
		c.sharedFault.Store(problem)
		c.LookAgain()
	}
	return ctx.Err()
}

// sharedProblem returns why the floating IP cannot be added or removed, or "".
func (c *Client) sharedProblem() string {
	problem, _ := c.sharedFault.Load().(string)
	return problem
}

// holding is this node's part in the shared address.
type holding struct {
	c     *Client
	addr  netip.Addr
	holds bool
	// What servers said before they could not be reached may be old.
	untrusted time.Time
	alone     int // looks in a row at which nobody answered
	tell      int // announcements to come
}

// look takes the address, gives it up or leaves it.
func (h *holding) look(ctx context.Context) error {
	heard := h.c.table.Heard() // before what was heard
	mine := h.c.isHolder(h.addr)
	h.alone++
	if !h.holds || !mine || !h.c.isAlone(ctx) {
		h.alone = 0
	}
	switch {
	case h.holds && (!mine || h.alone >= aloneLooks):
		if err := network.GiveUp(h.addr); err != nil {
			return err
		}
		h.c.log.Info("another node may answer at the shared address now", "address", h.addr, "cut_off", mine)
		h.holds, h.untrusted = false, time.Now()
		h.c.LookAgain()
	case !h.holds && mine && heard.After(h.untrusted):
		if err := network.Hold(h.addr, h.c.pods.cfg.HostIP); err != nil {
			return err
		}
		h.c.log.Info("this node answers at the shared address now", "address", h.addr)
		h.holds, h.tell = true, announcements
		h.c.LookAgain()
	case h.holds:
		return h.keep()
	}
	return nil
}

// keep restores the address if another program has removed it, and sends the announcements that are due.
func (h *holding) keep() error {
	if network.Holds(h.addr) {
		if h.tell == 0 {
			return nil
		}
		h.tell--
		return network.Hold(h.addr, h.c.pods.cfg.HostIP)
	}
	if err := network.Hold(h.addr, h.c.pods.cfg.HostIP); err != nil {
		return err
	}
	h.c.log.Warn("restored the floating IP, which another program had removed", "address", h.addr)
	h.tell = announcements
	h.c.LookAgain()
	return nil
}

// isHolder reports whether the servers last said that an address is this node's.
func (c *Client) isHolder(addr netip.Addr) bool {
	t := c.NetTable()
	if t == nil {
		return false
	}
	for i := range t.Nodes {
		if t.Nodes[i].Holds == addr {
			return t.Nodes[i].ID == c.cfg.NodeID
		}
	}
	return false
}

// isAlone reports whether nothing comes back from any other server, nor from half of the other nodes. Where only the
// servers are dead, or there is no other, nobody else can get the address.
func (c *Client) isAlone(ctx context.Context) bool {
	var servers, others []string
	for _, m := range c.members() {
		switch {
		case m.ID == c.cfg.NodeID:
		case m.Server:
			servers = append(servers, m.PeerAddr)
		case len(others) < maxAsked:
			others = append(others, m.PeerAddr)
		}
	}
	if len(servers) == 0 {
		return false
	}
	var near int
	var asking sync.WaitGroup
	asking.Go(func() { near = c.answer(ctx, others) })
	far := c.answer(ctx, servers)
	asking.Wait()
	return far == 0 && 2*near <= len(others)
}

func (c *Client) members() []api.Member {
	if c.cfg.Members == nil {
		return nil
	}
	return c.cfg.Members()
}

// answer is how many nodes something comes back from.
func (c *Client) answer(ctx context.Context, addrs []string) int {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	var live atomic.Int32
	var asking sync.WaitGroup
	for _, addr := range addrs {
		asking.Go(func() {
			if !c.table.silent(ctx, addr) {
				live.Add(1)
			}
		})
	}
	asking.Wait()
	return int(live.Load())
}

// describeShared says which address this node may hold, and whether it does.
func (c *Client) describeShared(n *state.Node) {
	if addr := c.shared(); addr.IsValid() && n.MTU > 0 && n.Attributes[state.AttrNoPods] == "" {
		n.Attributes[state.AttrShared] = addr.String()
		if network.Holds(addr) {
			n.Attributes[state.AttrHolder] = "true"
		}
	}
}
