package agenttest

import (
	"context"
	"net"
	"net/http"
	"sync"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/state"
)

// ingress is the reverse proxy of a node. It takes the place of the edge process.
type ingress struct {
	proxy   *proxy.Proxy
	cancel  context.CancelFunc
	serving sync.WaitGroup
}

// startIngress starts the node's reverse proxy unless it is running, and returns it. It returns nil if the cluster has
// no ingress.
func (n *Node) startIngress() *proxy.Proxy {
	if !n.c.opts.Ingress {
		return nil
	}
	if n.ingress != nil {
		return n.ingress.proxy
	}
	p, err := proxy.New(nil)
	if err != nil {
		n.c.t.Fatal(err)
	}
	host := n.Host
	p.SetDial(func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) })
	socket, err := host.Listen(context.Background(), ":80")
	if err != nil {
		n.c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.ingress = &ingress{proxy: p, cancel: cancel}
	n.ingress.serving.Go(func() { _ = p.Serve(ctx, ctx, socket, state.EntryHTTP) }) // fails if the host is killed
	return p
}

func (n *Node) stopIngress() {
	if n.ingress != nil {
		n.ingress.cancel()
		n.ingress.serving.Wait()
		n.ingress = nil
	}
}

// Ingress returns a transport that sends every request to the node's ingress from outside the cluster, on a new
// connection.
func (n *Node) Ingress() http.RoundTripper {
	return &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return n.c.admin.Dial(ctx, n.Host.IP()+":80")
		}}
}
