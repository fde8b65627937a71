package agent

import (
	"crypto/x509"
	"net"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/regions"
)

// regionConn is a connection from the leader of a paired region. It never reaches the API.
type regionConn struct {
	net.Conn
	chain []*x509.Certificate
}

// PeerCertificates returns the chain with which the other region has authenticated.
func (c regionConn) PeerCertificates() []*x509.Certificate { return c.chain }

// claimingRegion returns c as a regionConn if its certificate, which is not verified yet, is that of a region.
func claimingRegion(c net.Conn) (regionConn, bool) {
	inbound, identified := c.(identifiedConn)
	if !identified || inbound.claimed.Member() {
		return regionConn{}, false
	}

	encrypted, ok := inbound.Conn.(*trust.Conn)
	if !ok {
		return regionConn{}, false
	}

	chain := encrypted.ConnectionState().PeerCertificates
	_, claims := regions.Claim(chain)
	return regionConn{c, chain}, claims
}

// dispatchRegion handles a connection that a paired region may have opened, and reports whether it did. Any other
// certificate of another cluster counts as no certificate.
//
// A server whose state may lack the pairing closes the connection, because a refusal would end the region's failovers.
func (p *peerListener) dispatchRegion(raw, c net.Conn) bool {
	foreign, claims := claimingRegion(c)
	opened := p.a.opened.Load()
	if !claims || opened && p.a.server == nil {
		return false
	}

	current := opened && p.a.server.KnowsRegions() // first, because the state may catch up in between
	switch {
	case opened && p.a.server.TrustsRegion(foreign.chain):
		markVerified(raw)
		p.deliver(foreign, p.regions)
	case current:
		return false
	default:
		closeQuietly(c)
	}
	return true
}

func (p *peerListener) regionListener() net.Listener {
	return &subListener{p: p, ch: p.regions, done: make(chan struct{})}
}
