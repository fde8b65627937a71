package api

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/drover-io/drover/internal/panics"
)

// A port forward carries data in binary websocket messages. Websockets have no half-close, so a text message signals
// EOF in the sender's direction.
const (
	eofMessage          = "eof"
	MaxForwardPiece     = 64 << 10
	maxPortForwards     = 256             // concurrent connections through one agent
	forwardWriteTimeout = 5 * time.Minute // how long a write may block
)

// errNoHalfClose closes both directions of a connection that does not support half-close.
var errNoHalfClose = errors.New("the connection does not support half-close")

// halfCloser is a connection that can close one direction.
type halfCloser interface{ CloseWrite() error }

func portForwardRoutes() []Route {
	return []Route{
		{
			Name: "alloc.port-forward", Method: get, Path: "/v1/client/allocation/{id}/port-forward",
			Capability: CapAllocExec, Scope: ScopeObject,
			Where: AtOwner, Stream: true, Upgrade: true, Query: []string{"port"},
			Concurrency: maxPortForwards, Doc: "connect to a port of an allocation, over a websocket",
		},
	}
}

// ForwardPort forwards conn to an allocation's port, given as a label or a number, until both directions are closed. It
// then closes conn. It returns an error only if the connection could not be established.
func (c *Client) ForwardPort(ctx context.Context, allocID, port string, conn net.Conn) error {
	ws, err := c.websocket(ctx, apiCall{route: "alloc.port-forward", id: allocID, query: url.Values{"port": {port}}})
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	ws.SetReadLimit(MaxForwardPiece + 1)
	JoinPort(ctx, ws, conn)
	_ = conn.Close() // already closed if ctx is done
	return nil
}

// JoinPort copies data between a websocket and a connection until both directions are closed or one fails.
func JoinPort(ctx context.Context, ws *websocket.Conn, to net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer func() { _ = ws.CloseNow() }() // both directions are finished
	defer context.AfterFunc(ctx, func() { _ = to.Close() })()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	recorder := panics.FromContext(ctx)
	sent, received := make(chan struct{}), make(chan struct{}) // closed at EOF of each direction
	wg.Go(func() {
		if recorder.Do(panics.API, func() error { return copyToWebsocket(ctx, ws, to) }) != nil {
			cancel()
			return
		}
		close(sent)
	})
	wg.Go(func() {
		defer cancel()
		defer recorder.Recover(panics.API)
		// an error stops this direction like EOF
		_ = copyFromWebsocket(ctx, ws, to, sync.OnceFunc(func() { close(received) }))
	})
	for _, direction := range []chan struct{}{sent, received} {
		select {
		case <-direction:
		case <-ctx.Done():
			return
		}
	}
	_ = ws.Close(websocket.StatusNormalClosure, "") // the other side may have closed it already
}

// copyToWebsocket copies data from the connection to the websocket.
func copyToWebsocket(ctx context.Context, ws *websocket.Conn, from net.Conn) error {
	buf := make([]byte, MaxForwardPiece)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			if err := writeWithTimeout(ctx, ws, websocket.MessageBinary, buf[:n]); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return writeWithTimeout(ctx, ws, websocket.MessageText, []byte(eofMessage))
		}
		if err != nil {
			return err
		}
	}
}

func writeWithTimeout(ctx context.Context, ws *websocket.Conn, kind websocket.MessageType, p []byte) error {
	ctx, cancel := context.WithTimeout(ctx, forwardWriteTimeout)
	defer cancel()
	return ws.Write(ctx, kind, p)
}

// copyFromWebsocket copies data from the websocket to the connection and calls onEOF at EOF. It keeps reading
// afterwards to detect when the peer closes the websocket.
func copyFromWebsocket(ctx context.Context, ws *websocket.Conn, to net.Conn, onEOF func()) error {
	for {
		kind, data, err := ws.Read(ctx)
		if err != nil {
			return err
		}
		if kind == websocket.MessageText {
			half, ok := to.(halfCloser)
			if !ok {
				return errNoHalfClose
			}
			if err := half.CloseWrite(); err != nil {
				return err
			}
			onEOF()
			continue
		}
		if err := to.SetWriteDeadline(time.Now().Add(forwardWriteTimeout)); err != nil {
			return err
		}
		if _, err := to.Write(data); err != nil {
			return err
		}
	}
}
