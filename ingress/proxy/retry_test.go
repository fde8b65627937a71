package proxy

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// oneRequestEndpoint returns an endpoint that responds to the first request of each connection with the size of its
// body, and closes the connection when it has read the second.
func (s *site) oneRequestEndpoint(requests *atomic.Int64) state.Endpoint {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	var wg sync.WaitGroup
	s.t.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
	serve := func(conn net.Conn) {
		defer conn.Close()
		defer context.AfterFunc(s.t.Context(), func() { _ = conn.Close() })()
		in := bufio.NewReader(conn)
		for i := range 2 {
			req, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			size, _ := io.Copy(io.Discard, req.Body)
			requests.Add(1)
			if i == 0 {
				fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\n%8d", size)
			}
		}
	}
	wg.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			wg.Go(func() { serve(conn) })
		}
	})
	return endpointAt("a", l.Addr().String())
}

func TestRetryAfterReusedConnectionCloses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		method  string
		size    int
		retried bool
	}{
		{"GET", 0, true}, {"GET", 10, true}, {"DELETE", 0, true}, {"PUT", 10, true}, {"PUT", maxReplayBytes, true},
		{"PUT", maxReplayBytes + 1, false}, {"POST", 0, false}, {"POST", 10, false}, {"PATCH", 10, false},
	} {
		s := newSite(t, state.Route{})
		s.client.Transport.(*http.Transport).DisableKeepAlives = true // so that the client does not retry
		var requests atomic.Int64
		s.setEndpoints(s.oneRequestEndpoint(&requests))
		body := strings.Repeat("x", c.size)
		// Repeat until a connection is reused, which a busy machine can prevent.
		for sent := int64(1); ; sent++ {
			r, text := s.do(c.method, "http:///", body, "Idempotency-Key: 1")
			repeated, failed := requests.Load() > sent, r.StatusCode == http.StatusBadGateway
			if !failed && text != fmt.Sprintf("%8d", c.size) || repeated && !c.retried || failed && c.retried ||
				sent == 100 {
				t.Fatalf("%+v: request %d got %s %q; the backend got %d", c, sent, r.Status, text, requests.Load())
			}
			if repeated || failed {
				break
			}
		}
	}
}

func TestUnwrittenRequestIsRetried(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{})
	var last atomic.Pointer[countingConn]
	transport := s.proxy.transports.http1
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err == nil {
			last.Store(conn.(*countingConn))
		}
		return conn, err
	}
	var requests atomic.Int64
	s.setEndpoints(s.endpoint("a", func(w http.ResponseWriter, req *http.Request) {
		requests.Add(1)
		echo(w, req)
	}))
	for i := range int64(6) {
		if r, text := s.do("POST", "http:///", "order"); !strings.Contains(text, "order") || requests.Load() != i+1 {
			t.Fatalf("request %d got %s %q; the backend got %d", i+1, r.Status, text, requests.Load())
		}
		_ = last.Load().SetWriteDeadline(time.Unix(1, 0)) // the connection stays in the pool, but accepts no bytes
	}
}
