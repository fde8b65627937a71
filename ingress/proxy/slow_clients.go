package proxy

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// stallTimeout is how long a client may stall while it sends a request body or receives a response.
	stallTimeout = time.Minute
	// timePerByte is the waiting time that each byte of a request body earns: a body must average 100 bytes a second.
	timePerByte = 10 * time.Millisecond
	// maxFrameData is the most data with which an HTTP/2 frame fits into one TLS record. The server's own frames are
	// larger by their header, and so each takes a second record and a second system call.
	maxFrameData = 16<<10 - 9
)

// pacedWriter aborts a request whose client stalls. Only the time spent waiting for the client counts, so a transfer
// may take any time, and so may the service.
//
// It uses timers and not deadlines, because in HTTP/2 a deadline resets the stream even if nothing is waiting.
type pacedWriter struct {
	http.ResponseWriter
	http2    bool
	written  bool
	timer    *time.Timer // runs during a write
	slowBody atomic.Bool // the request was aborted because of its body

	uploading atomic.Bool // the result of body has not been read to its end

	mu       sync.Mutex
	finished bool // the ResponseWriter must not be used any more
}

func pace(w http.ResponseWriter, req *http.Request) *pacedWriter {
	p := &pacedWriter{ResponseWriter: w, http2: req.ProtoMajor >= 2}
	if !p.http2 && req.ContentLength != 0 {
		// Before it sends a response, net/http reads and discards a body that the handler has not read.
		p.setReadDeadline(time.Now().Add(stallTimeout))
	}
	return p
}

// control calls f unless the handler has returned. It ignores f's error, which means that the connection is already
// closed.
func (p *pacedWriter) control(f func(*http.ResponseController) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.finished {
		_ = f(http.NewResponseController(p.ResponseWriter))
	}
}

func (p *pacedWriter) setReadDeadline(t time.Time) {
	p.control(func(c *http.ResponseController) error { return c.SetReadDeadline(t) })
}

func (p *pacedWriter) setWriteDeadline(t time.Time) {
	p.control(func(c *http.ResponseController) error { return c.SetWriteDeadline(t) })
}

// expired returns a deadline that interrupts the pending read or write.
func expired() time.Time { return time.Now().Add(-time.Second) }

func (p *pacedWriter) startTimer() *time.Timer {
	if p.timer == nil {
		p.timer = time.AfterFunc(stallTimeout, func() { p.setWriteDeadline(expired()) })
	} else {
		p.timer.Reset(stallTimeout)
	}
	return p.timer
}

// Write writes a part of the response.
func (p *pacedWriter) Write(b []byte) (int, error) {
	defer p.startTimer().Stop()
	p.written = true

	sent := 0
	for p.http2 && len(b)-sent > maxFrameData {
		n, err := p.ResponseWriter.Write(b[sent : sent+maxFrameData])
		sent += n
		if err != nil {
			return sent, err
		}
	}

	n, err := p.ResponseWriter.Write(b[sent:])
	return sent + n, err
}

// FlushError sends what is buffered.
func (p *pacedWriter) FlushError() error {
	defer p.startTimer().Stop()
	p.written = false
	return http.NewResponseController(p.ResponseWriter).Flush()
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (p *pacedWriter) Unwrap() http.ResponseWriter { return p.ResponseWriter }

// finish limits the time for the buffered rest of the response. The handler must call it before it returns.
func (p *pacedWriter) finish() {
	if !p.http2 {
		p.setWriteDeadline(time.Now().Add(stallTimeout))
	} else if p.written {
		_ = p.FlushError() // fails only if the client is gone
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.finished = true
}

// body returns the body of a request with a limit on how slowly it may arrive. A gRPC stream may be idle for any time.
func (p *pacedWriter) body(req *http.Request) io.ReadCloser {
	if req.Body == nil || p.http2 && strings.HasPrefix(req.Header.Get("Content-Type"), "application/grpc") {
		return req.Body
	}
	p.uploading.Store(req.ContentLength != 0)
	return &pacedBody{ReadCloser: req.Body, w: p, credit: stallTimeout}
}

type pacedBody struct {
	io.ReadCloser
	w      *pacedWriter
	credit time.Duration // how long the next read may wait
	ended  bool
}

// Read reads a part of the body.
func (b *pacedBody) Read(p []byte) (int, error) {
	if b.ended { // net/http now reads in the background, and a deadline would cancel the request
		return b.ReadCloser.Read(p)
	}
	start := time.Now()
	if !b.w.http2 {
		b.w.setReadDeadline(start.Add(b.credit + time.Second)) // the timer stops working when the handler returns
	}
	timer := time.AfterFunc(b.credit, func() {
		b.w.slowBody.Store(true)
		b.w.setReadDeadline(expired())
	})
	n, err := b.ReadCloser.Read(p)
	timer.Stop()
	b.credit = min(stallTimeout, b.credit-time.Since(start)+time.Duration(n)*timePerByte)
	b.ended = err != nil
	b.w.uploading.Store(!b.ended)
	if errors.Is(err, io.EOF) && !b.w.http2 {
		b.w.setReadDeadline(time.Time{})
	}
	return n, err
}
