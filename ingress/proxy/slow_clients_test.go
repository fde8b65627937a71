package proxy

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// simSite is a proxy and one service in virtual time.
type simSite struct {
	t     *testing.T
	net   *simnet.Net
	proxy *Proxy
}

const simAddr = "10.0.0.1:80"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newSimSite(t *testing.T, service http.HandlerFunc) *simSite {
	s := &simSite{t: t, net: simnet.New(simnet.Options{}), proxy: must(New(nil))}
	node := s.net.Host("10.0.0.1")
	s.proxy.SetDial(func(ctx context.Context, _, addr string) (net.Conn, error) { return node.Dial(ctx, addr) })
	if err := s.proxy.Set(&state.NetTable{Nodes: []state.NetNode{{Number: 1, HostIP: netip.MustParseAddr("10.0.0.1")}},
		Services: []state.NetService{{Namespace: "default", Name: "web", Routes: []state.Route{{Rule: "Path(`/`)"}},
			Endpoints: []state.Endpoint{{AllocID: "a", Node: 1, Port: 8080}}}}}); err != nil {
		t.Fatal(err)
	}
	backend := &http.Server{Handler: service, Protocols: new(http.Protocols)}
	backend.Protocols.SetHTTP1(true)
	backend.Protocols.SetUnencryptedHTTP2(true)
	back := must(node.Listen(t.Context(), "10.0.0.1:8080"))
	front := must(node.Listen(t.Context(), simAddr))
	var wg sync.WaitGroup
	wg.Go(func() { _ = backend.Serve(back) })
	wg.Go(func() { _ = s.proxy.Serve(t.Context(), t.Context(), front, state.EntryHTTP) })
	t.Cleanup(func() {
		_ = backend.Close()
		s.net.Close()
		wg.Wait()
		time.Sleep(time.Second) // net/http waits before it closes a connection with an unread body
	})
	return s
}

func (s *simSite) dial(from string) net.Conn {
	return must(s.net.Host(from).Dial(s.t.Context(), simAddr))
}

func (s *simSite) client(http2 bool) *http.Client {
	transport := &http.Transport{Protocols: new(http.Protocols),
		DialContext: func(context.Context, string, string) (net.Conn, error) { return s.dial("192.0.2.1"), nil }}
	transport.Protocols.SetHTTP1(!http2)
	transport.Protocols.SetUnencryptedHTTP2(http2)
	return &http.Client{Transport: transport}
}

// trickle is a body that arrives in parts with a pause before each.
type trickle struct {
	ctx         context.Context
	parts, size int
	pause       time.Duration
}

func (b *trickle) Read(p []byte) (int, error) {
	b.parts--
	if b.parts < 0 {
		return 0, io.EOF
	}
	select {
	case <-time.After(b.pause):
		return copy(p, strings.Repeat("x", b.size)), nil
	case <-b.ctx.Done():
		return 0, b.ctx.Err()
	}
}

func bothVersions(t *testing.T, name string, test func(t *testing.T, http2 bool)) {
	for _, http2 := range []bool{false, true} {
		t.Run(fmt.Sprint(name, " http2=", http2), func(t *testing.T) {
			simtime.Test(t, func(t *testing.T) { test(t, http2) })
		})
	}
}

func TestSlowBodies(t *testing.T) {
	for name, c := range map[string]struct {
		body        trickle
		contentType string
		status      int
	}{
		"long upload": {trickle{parts: 360, size: 2000, pause: 10 * time.Second}, "text/plain", 200},
		"idle gRPC":   {trickle{parts: 2, size: 1, pause: time.Hour}, "application/grpc", 200},
		"stalled":     {trickle{parts: 1, size: 1, pause: 70 * time.Second}, "text/plain", 408},
		"trickling":   {trickle{parts: 100, size: 1, pause: 5 * time.Second}, "text/plain", 408},
	} {
		bothVersions(t, name, func(t *testing.T, http2 bool) {
			s := newSimSite(t, func(w http.ResponseWriter, req *http.Request) {
				if n, err := io.Copy(io.Discard, req.Body); err == nil {
					time.Sleep(10 * time.Minute) // the service may be slow
					fmt.Fprint(w, n)
				}
			})
			body := c.body
			body.ctx = t.Context()
			r, err := s.client(http2 || c.contentType == "application/grpc").Post("http://a/", c.contentType, &body)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Body.Close()
			text := string(must(io.ReadAll(r.Body)))
			if r.StatusCode != c.status || c.status == 200 && text != fmt.Sprint(c.body.parts*c.body.size) {
				t.Errorf("got %s: %s", r.Status, text)
			}
		})
	}
}

func TestEarlyResponseDoesNotWaitForTheUpload(t *testing.T) {
	s := newSite(t, state.Route{})
	s.setEndpoints(s.rawEndpoint(func(c net.Conn, in *bufio.Reader) {
		readHead(in)
		fmt.Fprint(c, "HTTP/1.1 413 Content Too Large\r\nContent-Length: 2\r\n\r\nno")
		_, _ = io.Copy(io.Discard, in) // until the proxy or the test ends the connection
	}))

	for _, rest := range []string{"Content-Length: 100000\r\n\r\nx", "Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n"} {
		_, in := s.open("POST / HTTP/1.1\r\nHost: a\r\n" + rest) // its deadline precedes stallTimeout
		resp, err := http.ReadResponse(in, nil)
		if err != nil || resp.StatusCode != http.StatusRequestEntityTooLarge {
			t.Fatalf("%q: got %v, %v", rest, resp, err)
		}
	}
}

func TestUnreadBodyCannotHoldAConnection(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newSimSite(t, respondWith("ok")).dial("192.0.2.1")
		fmt.Fprint(c, "POST /no-route HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\n")
		_ = c.SetReadDeadline(time.Now().Add(2 * stallTimeout))
		if _, err := io.ReadAll(c); err != nil {
			t.Errorf("the connection is still open: %v", err)
		}
	})
}

func TestSlowReaders(t *testing.T) {
	bothVersions(t, "stalled", func(t *testing.T, http2 bool) {
		released := make(chan struct{})
		s := newSimSite(t, func(w http.ResponseWriter, _ *http.Request) {
			defer close(released)
			for err := error(nil); err == nil; {
				_, err = w.Write(make([]byte, 64<<10))
			}
		})
		r := must(s.client(http2).Get("http://a/"))
		defer r.Body.Close()
		select {
		case <-released:
		case <-time.After(2 * stallTimeout):
			t.Error("the service is still writing to a client that does not read")
		}
	})
	bothVersions(t, "idle stream", func(t *testing.T, http2 bool) {
		s := newSimSite(t, func(w http.ResponseWriter, _ *http.Request) {
			for range 2 {
				fmt.Fprint(w, "event ")
				_ = http.NewResponseController(w).Flush()
				time.Sleep(time.Hour)
			}
		})
		r := must(s.client(http2).Get("http://a/"))
		defer r.Body.Close()
		if text, err := io.ReadAll(r.Body); err != nil || string(text) != "event event " {
			t.Errorf("got %q, %v", text, err)
		}
	})
}

func TestIdleWebSocketStaysOpen(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newSimSite(t, func(w http.ResponseWriter, _ *http.Request) {
			c, in, _ := http.NewResponseController(w).Hijack()
			defer c.Close()
			fmt.Fprint(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			_, _ = io.CopyN(c, in, 5)
		}).dial("192.0.2.1")
		defer c.Close()
		fmt.Fprint(c, get("/", "Connection: keep-alive, Upgrade", "Upgrade: websocket"))
		in := bufio.NewReader(c)
		_ = must(http.ReadResponse(in, nil)).Body.Close()
		time.Sleep(time.Hour)
		fmt.Fprint(c, "ping\n")
		if line, err := in.ReadString('\n'); line != "ping\n" {
			t.Errorf("got %q, %v", line, err)
		}
	})
}

func TestConnectionsPerClient(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		s := newSimSite(t, respondWith("ok"))
		s.proxy.SetMaxConnsPerClient(2)
		s.proxy.Trust([]netip.Prefix{netip.MustParsePrefix("192.0.2.9/32")})
		open := func(from string, n int) (served []net.Conn) {
			for range n {
				c := s.dial(from)
				fmt.Fprint(c, get("/"))
				if r, err := http.ReadResponse(bufio.NewReader(c), nil); err == nil {
					_ = r.Body.Close()
					served = append(served, c)
				}
			}
			return served
		}
		first := open("192.0.2.1", 5)
		if other, lb := open("192.0.2.2", 1), open("192.0.2.9", 5); len(first) != 2 || len(other) != 1 || len(lb) != 5 {
			t.Fatalf("served %d, %d of another client and %d of a trusted proxy", len(first), len(other), len(lb))
		}
		_ = first[0].Close()
		time.Sleep(time.Second)
		if n := len(open("192.0.2.1", 2)); n != 1 || s.proxy.RejectedConns() != 4 {
			t.Errorf("served %d after one was closed; rejected %d", n, s.proxy.RejectedConns())
		}
	})
}

// Cloudflare reuses a connection for 15 minutes.
func TestIdleConnectionOfTrustedProxy(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		s := newSimSite(t, func(http.ResponseWriter, *http.Request) {})
		s.proxy.Trust([]netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")})
		timeouts := map[string]time.Duration{"192.0.2.1": 75 * time.Second, "198.51.100.1": 16 * time.Minute}
		for from, want := range timeouts {
			conn, start := s.dial(from), time.Now()
			fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
			text, _ := io.ReadAll(conn)
			if got := time.Since(start).Round(time.Second); got != want || !strings.Contains(string(text), "200 OK") {
				t.Errorf("the connection from %s was closed after %s, want %s; got %q", from, got, want, text)
			}
			conn.Close()
		}
	})
}
