package proxy

import (
	"context"
	"net"
)

// SetDial replaces the function that connects HTTP requests to backends, for simulations. It must be called before
// Serve.
func (p *Proxy) SetDial(dial func(ctx context.Context, network, addr string) (net.Conn, error)) {
	p.transports.setDial(dial)
}

func (t *transports) setDial(dial func(ctx context.Context, network, addr string) (net.Conn, error)) {
	t.simple.dialContext = dial
	for pooled, unpooled := range t.unpooled {
		pooled.DialContext, unpooled.DialContext = dial, dial
	}
}
