package proxy

import (
	"context"
	"net"
	"net/http"
)

// SetDial replaces the function that connects HTTP requests to backends, for simulations. It must be called before
// Serve.
func (p *Proxy) SetDial(dial func(ctx context.Context, network, addr string) (net.Conn, error)) {
	p.transports.simple.dialContext = dial
	for pooled, unpooled := range p.transports.unpooled {
		for _, t := range []*http.Transport{pooled, unpooled} {
			t.DialContext = dial
		}
	}
}
