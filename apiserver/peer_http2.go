package apiserver

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/multiplex"
)

const (
	// maxStrangerTime is how long a non-member may keep a connection.
	maxStrangerTime = time.Minute
	// maxPeerFrame is the size of an HTTP/2 frame, and so of the buffer that each connection retains.
	maxPeerFrame = 16 << 10
)

// enableHTTP2 lets members keep one connection for all their requests. The listener has already terminated TLS.
func enableHTTP2(hs *http.Server) {
	hs.Protocols = new(http.Protocols)
	hs.Protocols.SetHTTP1(true)
	hs.Protocols.SetUnencryptedHTTP2(true)
	hs.HTTP2 = &http.HTTP2Config{MaxReadFrameSize: maxPeerFrame}
	hs.IdleTimeout = multiplex.IdleTimeout

	var strangers sync.Map // *time.Timer by net.Conn
	hs.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		ctx = withPeerIdentity(ctx, c)
		if peer, secure := ctx.Value(identityKey{}).(peerInfo); secure && peer.nodeID == "" {
			strangers.Store(c, time.AfterFunc(maxStrangerTime, func() { _ = c.Close() }))
		}
		return ctx
	}
	hs.ConnState = func(c net.Conn, state http.ConnState) {
		if state != http.StateClosed {
			return
		}
		if timer, ok := strangers.LoadAndDelete(c); ok {
			timer.(*time.Timer).Stop()
		}
	}
}
