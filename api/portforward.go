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

// The websocket of a port forward carries bytes in binary messages. A text message ends its sender's direction,
// which a websocket cannot do otherwise.
const (
	endOfBytes       = "eof"
	MaxForwardPiece  = 64 << 10
	maxForwardedPort = 256             // connections through one agent at a time
	forwardPatience  = 5 * time.Minute // for the other side to take what was sent
)

// errWholeEnd ends both directions of a connection that cannot close one alone.
var errWholeEnd = errors.New("the connection has no two ends")

// halfCloser is a connection that can close one direction.
type halfCloser interface{ CloseWrite() error }

func portForwardRoutes() []Route {
	return []Route{
		{
			Name: "alloc.port-forward", Method: get, Path: "/v1/client/allocation/{id}/port-forward",
			Capability: CapAllocExec, Scope: ScopeObject,
			Where: AtOwner, Stream: true, Upgrade: true, Query: []string{"port"},
			Concurrency: maxForwardedPort, Doc: "connect to a port of an allocation, over a websocket",
		},
	}
}

// ForwardPort connects conn to a port of an allocation, named by its label or number, until both directions have
// ended, and closes it. An error says why there was no connection.
func (c *Client) ForwardPort(ctx context.Context, allocID, port string, conn net.Conn) error {
	ws, err := c.websocket(ctx, exchange{route: "alloc.port-forward", id: allocID, query: url.Values{"port": {port}}})
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	ws.SetReadLimit(MaxForwardPiece + 1)
	JoinPort(ctx, ws, conn)
	_ = conn.Close() // closed already when ctx has ended
	return nil
}

// JoinPort copies between a websocket and a connection until both directions have ended, or one is broken.
func JoinPort(ctx context.Context, ws *websocket.Conn, to net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer func() { _ = ws.CloseNow() }() // both directions have ended
	defer context.AfterFunc(ctx, func() { _ = to.Close() })()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	recorder := panics.FromContext(ctx)
	sent, heard := make(chan struct{}), make(chan struct{}) // closed when a direction has ended
	wg.Go(func() {
		if recorder.Do(panics.API, func() error { return fromPort(ctx, ws, to) }) != nil {
			cancel()
			return
		}
		close(sent)
	})
	wg.Go(func() {
		defer cancel()
		defer recorder.Recover(panics.API)
		_ = toPort(ctx, ws, to, sync.OnceFunc(func() { close(heard) })) // either way, this direction has ended
	})
	for _, direction := range []chan struct{}{sent, heard} {
		select {
		case <-direction:
		case <-ctx.Done():
			return
		}
	}
	_ = ws.Close(websocket.StatusNormalClosure, "") // the other side may have closed it already
}

// fromPort sends what comes out of the connection.
func fromPort(ctx context.Context, ws *websocket.Conn, from net.Conn) error {
	buf := make([]byte, MaxForwardPiece)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			if err := writeWithin(ctx, ws, websocket.MessageBinary, buf[:n]); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return writeWithin(ctx, ws, websocket.MessageText, []byte(endOfBytes))
		}
		if err != nil {
			return err
		}
	}
}

func writeWithin(ctx context.Context, ws *websocket.Conn, kind websocket.MessageType, p []byte) error {
	ctx, cancel := context.WithTimeout(ctx, forwardPatience)
	defer cancel()
	return ws.Write(ctx, kind, p)
}

// toPort writes what comes from the websocket, and calls ended at its end. It reads on, to notice when the other side
// closes.
func toPort(ctx context.Context, ws *websocket.Conn, to net.Conn, ended func()) error {
	for {
		kind, data, err := ws.Read(ctx)
		if err != nil {
			return err
		}
		if kind == websocket.MessageText {
			half, ok := to.(halfCloser)
			if !ok {
				return errWholeEnd
			}
			if err := half.CloseWrite(); err != nil {
				return err
			}
			ended()
			continue
		}
		if err := to.SetWriteDeadline(time.Now().Add(forwardPatience)); err != nil {
			return err
		}
		if _, err := to.Write(data); err != nil {
			return err
		}
	}
}
