package peers

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/multiplex"
)

// sharedPaths returns the paths whose requests share a connection. A stream would delay the renewal of leases on a slow
// link, and servers serve non-members only over HTTP/1.1.
var sharedPaths = sync.OnceValue(func() map[string]bool {
	paths := map[string]bool{}
	for _, r := range api.Routes() {
		paths[r.Path] = r.Capability.OfAgents() && r.Capability != api.CapEnrol && !r.Stream
	}
	return paths
})

// singletonsPath renews the leases of singletons. It has its own connection, because on a slow link its response would
// wait behind a large job or service table until the lease lapses.
const singletonsPath = "/v1/node-protocol/singletons"

// serverTransport chooses the connection for a request to a server.
type serverTransport struct {
	shared, singletons *multiplex.Transport
	dedicated          *http.Transport
}

func newServerTransport(dial Dial) serverTransport {
	dedicated := &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, TryFor)
			defer cancel()
			return dial(ctx, addr)
		},
		MaxIdleConnsPerHost: 16, IdleConnTimeout: 50 * time.Second, // released servers wait for 60 s
		DisableCompression: true, MaxResponseHeaderBytes: api.MaxHeaderBytes,
	}
	return serverTransport{
		shared:     multiplex.New(multiplex.Dial(dial), dedicated),
		singletons: multiplex.New(multiplex.Dial(dial), dedicated),
		dedicated:  dedicated,
	}
}

// RoundTrip implements http.RoundTripper.
func (t serverTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	switch {
	case req.URL.Path == singletonsPath:
		return t.singletons.RoundTrip(req)
	case sharedPaths()[req.URL.Path]:
		return t.shared.RoundTrip(req)
	}
	return t.dedicated.RoundTrip(req)
}

func (t serverTransport) close() {
	t.shared.Close()
	t.singletons.Close()
	t.dedicated.CloseIdleConnections()
}
