package gossip

import (
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// Ping sends a UDP probe to a member and reports whether it responded within half a second. It works even if TCP
// connections to the host fail.
func (g *Gossip) Ping(id string) bool {
	m, ok := g.Member(id)
	if !ok {
		return false
	}
	addr, err := net.ResolveUDPAddr("udp", m.Addr)
	if err != nil {
		return false
	}
	if g.checkActive() != nil {
		return false
	}
	_, err = g.memberlist().Ping(id, addr)
	return err == nil
}

// Connects reports whether a member's gossip port accepts a TCP connection within the timeout.
func (g *Gossip) Connects(id string, timeout time.Duration) bool {
	m, ok := g.Member(id)
	if !ok {
		return false
	}

	conn, err := (*g.transport.Load()).DialTimeout(m.Addr, timeout)
	if err == nil {
		_ = memberlist.AddLabelHeaderToStream(conn, g.cfg.Tags.Site) // otherwise a member of the site logs an error
		_ = conn.Close()
	}
	return err == nil
}
