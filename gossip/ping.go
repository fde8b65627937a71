package gossip

import "net"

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
