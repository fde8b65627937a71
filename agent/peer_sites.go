package agent

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/drover-io/drover/internal/limit"
)

// Limits for the unauthenticated connections of a public node. The age allows for a slow join.
const (
	maxUnverifiedConns, maxUnverifiedBytes, maxUnverifiedAge = 4096, 32 << 20, time.Minute

	// publicSlotTime is how long a connection may keep an identification slot from others. All unverified connections
	// therefore get their turn within secureQueueTimeout, however many of them stall.
	publicSlotTime = 100 * time.Millisecond
)

// markVerified exempts a connection from the limits for unauthenticated ones.
func markVerified(raw net.Conn) {
	if c, ok := raw.(*limit.UnverifiedConn); ok {
		c.Verified()
	}
}

// tcpConn returns the socket of an accepted connection, or nil in a simulation.
func tcpConn(raw net.Conn) *net.TCPConn {
	if c, ok := raw.(*limit.UnverifiedConn); ok {
		raw = c.Conn
	}
	tcp, _ := raw.(*net.TCPConn)
	return tcp
}

// probeIdle closes an idle connection within 10 s after a router has lost its mapping, so that it is not reused.
func probeIdle(raw net.Conn) {
	if tcp := tcpConn(raw); tcp != nil {
		config := net.KeepAliveConfig{Enable: true, Idle: 4 * time.Second, Interval: 2 * time.Second, Count: 3}
		_ = tcp.SetKeepAliveConfig(config) // fails only if the socket is closed
	}
}

// acceptCallback passes a callback to the dial that has requested it.
func (p *peerListener) acceptCallback(raw, c net.Conn) error {
	if err := p.interruptibleRead(raw, func() error { return p.a.sites.hub.Accept(c) }); err != nil {
		return err
	}

	markVerified(raw)
	probeIdle(raw)
	return nil
}

// acceptSplice starts to serve a member's splice.
func (p *peerListener) acceptSplice(ctx context.Context, raw, c net.Conn) error {
	from, ok := c.(identifiedConn)
	if !ok || !from.verified.Member() || !p.a.opened.Load() || p.a.server == nil {
		return errors.New("only servers splice connections, and only for members")
	}

	probeIdle(raw)
	p.wg.Go(func() { p.a.sites.hub.ServeSplice(ctx, c, from.verified.NodeID, p.a.spliceTarget) })
	return nil
}

// adopt serves a callback that this agent has opened. It returns once the other end is identified.
func (p *peerListener) adopt(ctx context.Context, c net.Conn) {
	defer p.a.panics.Recover("peer")
	p.dispatch(ctx, c)
}
