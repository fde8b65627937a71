package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

// maxReplayBytes is how much of an idempotent request's body is kept in memory for a retry.
const maxReplayBytes = 64 << 10

var errBodyConsumed = errors.New("the request body cannot be sent again")

// send sends a request to one backend. The backend may have closed an idle connection just before it was reused. If so,
// send tries a new connection, provided that nothing was written or the request is idempotent.
func (t *transports) send(transport *http.Transport, req *http.Request, body *replayBody) (*http.Response, error) {
	var use connUse
	first := req.WithContext(httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		GotConn: use.start, GotFirstResponseByte: func() { use.responded.Store(true) }}))
	first.Body = body.open()
	resp, err := transport.RoundTrip(first)
	if err == nil || !use.reused || use.responded.Load() || req.Context().Err() != nil ||
		errors.Is(err, syscall.ETIMEDOUT) || isDialError(err) {
		return resp, err
	}
	if !body.replayable() || use.wrote() && !isIdempotent(req) {
		return nil, err
	}
	req.Body = body.open()
	return t.unpooled[transport].RoundTrip(req)
}

// connUse describes how a request has used a connection.
type connUse struct {
	reused    bool
	conn      *countingConn
	before    int64 // bytes that earlier requests have written
	responded atomic.Bool
}

func (u *connUse) start(info httptrace.GotConnInfo) {
	u.reused = info.Reused
	if u.conn = countingConnOf(info.Conn); u.conn != nil {
		u.before = u.conn.written.Load()
	}
}

// wrote reports whether any part of the request may have been written.
func (u *connUse) wrote() bool { return u.conn == nil || u.conn.written.Load() != u.before }

// countingConn is a connection to a backend that counts the bytes written to it.
type countingConn struct {
	*net.TCPConn
	written atomic.Int64 // includes a write that is in progress
	users   connUsers
}

// countingConnOf returns the countingConn below a transport's connection, or nil if it has none.
func countingConnOf(conn net.Conn) *countingConn {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	counting, _ := conn.(*countingConn)
	return counting
}

func countingDialer(d *net.Dialer) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := d.DialContext(ctx, network, addr)
		if tcp, ok := conn.(*net.TCPConn); ok {
			return &countingConn{TCPConn: tcp}, nil
		}
		return conn, err
	}
}

// Write implements io.Writer.
func (c *countingConn) Write(p []byte) (int, error) {
	c.written.Add(int64(len(p)))
	n, err := c.TCPConn.Write(p)
	c.written.Add(int64(n - len(p)))
	return n, err
}

// ReadFrom hides the method of net.TCPConn, which would write without counting.
func (c *countingConn) ReadFrom(r io.Reader) (int64, error) {
	return io.Copy(struct{ io.Writer }{c}, r)
}

// isSafe reports whether a request's method is safe, as RFC 9110 defines it.
func isSafe(req *http.Request) bool {
	switch req.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return false
}

// isIdempotent reports whether a request's method is idempotent, as RFC 9110 defines it.
func isIdempotent(req *http.Request) bool {
	return isSafe(req) || req.Method == http.MethodPut || req.Method == http.MethodDelete
}

// safeToRetry reports whether a request that one backend has aborted may be sent to another.
func safeToRetry(req *http.Request) bool {
	return isSafe(req) && req.Body == nil && req.Header.Get("Upgrade") == ""
}

// hideIdempotencyKey keeps net/http from repeating a POST request because it has an Idempotency-Key header, which the
// backend may not support. The header is still sent, in lower case.
func hideIdempotencyKey(req *http.Request) {
	for _, name := range [...]string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, found := req.Header[name]; found && !isIdempotent(req) {
			delete(req.Header, name)
			req.Header[strings.ToLower(name)] = values
		}
	}
}

// replayBody is a request body that several attempts can read. A nil replayBody is an absent body.
type replayBody struct {
	source   io.Reader
	mayIdle  bool        // a read of source can block for any time
	limit    int         // of kept
	consumed atomic.Bool // bytes that are not in kept may have been read

	keptMu sync.Mutex // a change of kept needs both locks, and reading it either
	kept   []byte

	mu   sync.Mutex // a failed attempt may still be reading
	read int64      // bytes read from source
	err  error      // from source
}

func newReplayBody(req *http.Request) *replayBody {
	if req.Body == nil {
		return nil
	}
	b := &replayBody{source: req.Body, mayIdle: isGRPC(req)}
	if isIdempotent(req) && req.ContentLength <= maxReplayBytes {
		b.limit = maxReplayBytes
	}
	return b
}

// replayable reports whether another attempt can send the whole body.
func (b *replayBody) replayable() bool { return b == nil || !b.consumed.Load() }

// open returns a reader of the body from its start. Closing it leaves the source to the HTTP server.
func (b *replayBody) open() io.ReadCloser {
	if b == nil {
		return nil
	}
	if b.mayIdle {
		return newInterruptibleBody(&replayReader{body: b})
	}
	return io.NopCloser(&replayReader{body: b})
}

// readKept copies kept bytes without waiting for another attempt's read, which may last until the client has a reply.
func (b *replayBody) readKept(p []byte, offset int64) int {
	b.keptMu.Lock()
	defer b.keptMu.Unlock()
	return copy(p, b.kept[min(offset, int64(len(b.kept))):])
}

type replayReader struct {
	body   *replayBody
	offset int64
}

// Read implements io.Reader.
func (r *replayReader) Read(p []byte) (n int, err error) {
	b := r.body
	if b.limit == 0 {
		b.consumed.Store(true) // before the read, which may block
	}
	if n = b.readKept(p, r.offset); n > 0 {
		r.offset += int64(n)
		return n, nil
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case r.offset < int64(len(b.kept)):
		n = copy(p, b.kept[r.offset:])
	case r.offset < b.read:
		err = errBodyConsumed
	case b.err != nil:
		err = b.err
	default:
		n, err = b.source.Read(p)
		b.read, b.err = b.read+int64(n), err

		b.keptMu.Lock()
		defer b.keptMu.Unlock()
		if b.read <= int64(b.limit) && (err == nil || errors.Is(err, io.EOF)) {
			b.kept = append(b.kept, p[:n]...)
		} else {
			b.kept = nil
			b.consumed.Store(true)
		}
	}
	r.offset += int64(n)
	return n, err
}

// interruptibleBody is a request body whose Close ends a pending Read. The HTTP/2 transport waits for that Read before
// it ends a call, so an idle client would otherwise never learn that the backend has finished or failed.
type interruptibleBody struct {
	*io.PipeReader
	start func()
}

// newInterruptibleBody returns a body that leaves source untouched until its first Read.
func newInterruptibleBody(source io.Reader) interruptibleBody {
	r, w := io.Pipe()
	return interruptibleBody{r, sync.OnceFunc(func() {
		go func() { // ends once the transport has closed the body and the server has closed source, at the latest
			_, err := io.CopyBuffer(w, source, make([]byte, maxFrameData))
			_ = w.CloseWithError(err) // never fails
		}()
	})}
}

// Read implements io.Reader.
func (b interruptibleBody) Read(p []byte) (int, error) {
	b.start()
	return b.PipeReader.Read(p)
}
