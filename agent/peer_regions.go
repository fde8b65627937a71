package agent

import (
	"crypto/x509"
	"net"

	"github.com/drover-io/drover/trust"
)

// regionConn is a connection from the leader of a paired region. It never reaches the API.
type regionConn struct {
	net.Conn
	chain []*x509.Certificate
}

// PeerCertificates returns the chain with which the other region has authenticated.
func (c regionConn) PeerCertificates() []*x509.Certificate { return c.chain }

// fromRegion returns c as a regionConn if a paired region has opened it. Any other certificate of another cluster
// counts as no certificate.
func (p *peerListener) fromRegion(c net.Conn) (regionConn, bool) {
	inbound, identified := c.(identifiedConn)
	if !identified || inbound.claimed.Member() || !p.a.opened.Load() || p.a.server == nil {
		return regionConn{}, false
	}

	encrypted, ok := inbound.Conn.(*trust.Conn)
	if !ok {
		return regionConn{}, false
	}

	chain := encrypted.ConnectionState().PeerCertificates
	return regionConn{c, chain}, p.a.server.TrustsRegion(chain)
}

func (p *peerListener) regionListener() net.Listener {
	return &subListener{p: p, ch: p.regions, done: make(chan struct{})}
}
