package gateway

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// The headers of a CONNECT request. Its authority is a constant, which the gateway ignores.
	headerNamespace, headerService, headerPort = "Drover-Namespace", "Drover-Service", "Drover-Port"
	headerBlocks, headerRoutes                 = "Drover-Blocks", "Drover-Routes"
	headerProtocol, headerRetry                = "Drover-Protocol", "Drover-Retry"
	headerRule, headerRouter                   = "Drover-Rule", "Drover-Router"
	authority                                  = "gateway:4649"

	frameHeader = 4
	// closeTimeout is how long a closed tunnel may take to deliver what was written to it.
	closeTimeout = time.Minute
)

var errAborted = errors.New("the tunnel to another region was aborted")

func targetHeader(p state.ServicePort) http.Header {
	return http.Header{headerNamespace: {p.Namespace}, headerService: {p.Name}, headerPort: {strconv.Itoa(p.Port)}}
}

// failoverHeader adds the caller's route and backend to targetHeader. The gateway checks the backend, because what the
// caller knows about the export may be outdated.
func failoverHeader(f *state.NetFailover) http.Header {
	h := targetHeader(f.ServicePort)
	h.Set(headerBlocks, f.Backend.Blocks)
	h.Set(headerRoutes, f.Backend.Routes)

	if r := f.Route; r.Protocol != "" {
		h.Set(headerProtocol, r.Protocol)
		h.Set(headerRule, r.Rule)
		h.Set(headerRouter, r.Router)
		h.Set(headerRetry, strconv.FormatBool(r.Retry))
	}
	return h
}

func parseRoute(h http.Header) state.TunnelRoute {
	return state.TunnelRoute{Protocol: h.Get(headerProtocol), Rule: h.Get(headerRule), Router: h.Get(headerRouter),
		Retry: h.Get(headerRetry) == "true"}
}

// parseTarget is the inverse of targetHeader. ok is false unless each header occurs once and the port is valid.
func parseTarget(h http.Header) (p state.ServicePort, ok bool) {
	for _, name := range []string{headerNamespace, headerService, headerPort} {
		if len(h[name]) != 1 {
			return p, false
		}
	}

	port, err := strconv.ParseUint(h.Get(headerPort), 10, 16)
	p = state.ServicePort{Namespace: h.Get(headerNamespace), Name: h.Get(headerService), Port: int(port)}
	return p, err == nil && port > 0
}

// writeFrames copies from until its end, which it marks with an empty frame.
func writeFrames(to io.Writer, flush func() error, from io.Reader) error {
	buf := make([]byte, maxFrame)
	send := func(n int) error {
		binary.BigEndian.PutUint32(buf, uint32(n))
		if _, err := to.Write(buf[:frameHeader+n]); err != nil {
			return err
		}
		return flush()
	}

	for {
		n, err := from.Read(buf[frameHeader:])
		if n > 0 {
			if err := send(n); err != nil {
				return err
			}
		}

		if errors.Is(err, io.EOF) {
			return send(0)
		} else if err != nil {
			return err
		}
	}
}

// readFrames is the inverse of writeFrames. It returns an error unless it reaches the empty frame.
func readFrames(to io.Writer, from io.Reader) error {
	buf := make([]byte, maxFrame)
	for {
		if _, err := io.ReadFull(from, buf[:frameHeader]); err != nil {
			return err
		}

		n := binary.BigEndian.Uint32(buf)
		if n == 0 {
			return nil
		} else if n > maxFrame {
			return fmt.Errorf("a frame of %d bytes is too large", n)
		}

		if _, err := io.ReadFull(from, buf[:n]); err != nil {
			return err
		}
		if _, err := to.Write(buf[:n]); err != nil {
			return err
		}
	}
}

// tunnel is the client's end of a tunnel. It has a pipe for each direction, which provides deadlines and half-close.
type tunnel struct {
	net.Conn          // for reading
	out      net.Conn // for writing

	ctx      context.Context // of the request
	abort    context.CancelFunc
	complete atomic.Bool // the endpoint has closed its side in order
}

// receive passes the response on to the tunnel's reader, until the gateway has ended it or the tunnel is aborted.
func (t *tunnel) receive(to net.Conn, body io.ReadCloser) {
	defer body.Close()
	defer t.abort()
	context.AfterFunc(t.ctx, func() { _ = to.Close() })

	if readFrames(to, body) != nil {
		return
	}
	t.complete.Store(true)
	_ = to.Close()

	_, _ = body.Read(make([]byte, 1)) // returns when the gateway has also delivered the other direction
}

// Read returns io.EOF only if no data was lost.
func (t *tunnel) Read(b []byte) (int, error) {
	n, err := t.Conn.Read(b)
	if errors.Is(err, io.EOF) && !t.complete.Load() {
		err = errAborted
	}
	return n, err
}

// Write implements net.Conn.
func (t *tunnel) Write(b []byte) (int, error) { return t.out.Write(b) }

// CloseWrite shuts down the sending side of the tunnel.
func (t *tunnel) CloseWrite() error { return t.out.Close() }

// Close closes the tunnel. As with TCP, the data that was written is still delivered.
func (t *tunnel) Close() error {
	timer := time.AfterFunc(closeTimeout, t.abort)
	context.AfterFunc(t.ctx, func() { timer.Stop() })
	return errors.Join(t.out.Close(), t.Conn.Close())
}

// SetDeadline implements net.Conn.
func (t *tunnel) SetDeadline(at time.Time) error {
	return errors.Join(t.SetReadDeadline(at), t.SetWriteDeadline(at))
}

// SetWriteDeadline implements net.Conn.
func (t *tunnel) SetWriteDeadline(at time.Time) error { return t.out.SetWriteDeadline(at) }

// reset closes a connection so that the other end sees an error, and does not take what it has received for complete.
func reset(c net.Conn) {
	switch c := c.(type) {
	case *net.TCPConn:
		_ = c.SetLinger(0) // fails only if it is closed
	case *tunnel:
		c.abort()
		_ = c.Conn.Close() // closing t.out too could still send a half-close
		return
	}
	_ = c.Close()
}

func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
