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

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

const okResponse = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

// rawEndpoint returns an endpoint that calls serve for each connection, and then closes it.
func (s *site) rawEndpoint(serve func(c net.Conn, in *bufio.Reader)) state.Endpoint {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	ctx := s.t.Context()
	var wg sync.WaitGroup
	s.t.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			wg.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
				serve(conn, bufio.NewReader(conn))
			})
		}
	})
	return endpointAt("a", l.Addr().String())
}

// readHead returns the next request line and headers as they were sent, or "" if the connection is closed.
func readHead(in *bufio.Reader) (head string) {
	for !strings.HasSuffix(head, "\r\n\r\n") {
		line, err := in.ReadString('\n')
		if err != nil {
			return ""
		}
		head += line
	}
	return head
}

// countDials counts the connections that exchanges open.
func (s *site) countDials() *atomic.Int64 {
	var n atomic.Int64
	pool := &s.proxy.transports.simple
	dial := pool.dialContext
	pool.dialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		n.Add(1)
		return dial(ctx, network, addr)
	}
	return &n
}

// open sends a request exactly as written.
func (s *site) open(request string) (net.Conn, *bufio.Reader) {
	c := must(net.Dial("tcp", s.http))
	s.t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	fmt.Fprint(c, request)
	return c, bufio.NewReader(c)
}

// idleConns returns the number of pooled connections, and how many of them have something to read.
func (p *connPool) idleConns() (all, readable int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conns := range p.idle {
		for _, c := range conns {
			all++
			_ = c.socket.Control(func(fd uintptr) {
				n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
				readable += max(n, 0)
			})
		}
	}
	return all, readable
}

// describeResponses describes the informational responses and the final one.
func describeResponses(in *bufio.Reader, request string) (text string) {
	method, _, _ := strings.Cut(request, " ")
	for {
		r, err := http.ReadResponse(in, &http.Request{Method: method})
		if err != nil {
			return "aborted"
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return "aborted"
		}
		r.Header.Del("Date")
		text += fmt.Sprintf("%d %v %v %q %v\n", r.StatusCode, r.Header, r.TransferEncoding, body, r.Trailer)
		if r.StatusCode >= http.StatusOK {
			return text
		}
	}
}

// bothPaths returns a function that sends a request through an exchange and through httputil.ReverseProxy to a backend
// that sends a response and closes the connection. It fails the test if the client or the backend sees a difference.
func bothPaths(t *testing.T, route state.Route) func(request, response string) string {
	var reply, received atomic.Value
	observed := route // the retry middleware observes the connection, which rules out an exchange
	observed.Middlewares = append([]state.Middleware{{Retry: &state.RouteRetry{Attempts: 1}}}, route.Middlewares...)
	sites := [2]*site{newSite(t, route), newSite(t, observed)}
	backend := sites[0].rawEndpoint(func(c net.Conn, in *bufio.Reader) {
		received.Store(readHead(in))
		_, _ = io.WriteString(c, reply.Load().(string))
	})
	var dials [2]*atomic.Int64
	for i, s := range sites {
		dials[i] = s.countDials()
		s.setEndpoints(backend)
	}
	return func(request, response string) string {
		t.Helper()
		reply.Store(response)
		var got [2]string
		for i, s := range sites {
			received.Store("")
			c, in := s.open(request)
			got[i] = describeResponses(in, request) + received.Load().(string)
			_ = c.Close()
		}
		if got[0] != got[1] || dials[0].Swap(0) == 0 || dials[1].Load() != 0 || sites[0].proxy.Panics()["ingress"] > 0 {
			t.Errorf("%.200q, %.200q\nexchange:\n%.900s\nReverseProxy:\n%.900s", request, response, got[0], got[1])
		}
		return got[0]
	}
}

func TestExchangeSendsRequestsLikeReverseProxy(t *testing.T) {
	t.Parallel()
	for _, route := range []state.Route{{}, {OwnHost: true, Timeout: time.Minute, Sticky: state.StickyCookie},
		{Middlewares: []state.Middleware{{AddPrefix: "/in"}, {Headers: &state.RouteHeaders{
			Request:  map[string]string{"Host": "b:81", "Forwarded": "for=x", "X-Real-Ip": "", "Keep-Alive": "1"},
			Response: map[string]string{"X-Frame-Options": "deny"}}}}},
	} {
		compare := bothPaths(t, route)
		for _, request := range []string{
			get("/"), get("/a%2Fb|?x=%zz;y"), get("/?"), get("http://c.example:8/x"), "GET / HTTP/1.0\r\n\r\n",
			get("/", "User-Agent: one", "User-Agent: two", "Cookie: a=1", "Cookie: b=2", "X-Empty:", "X-Fold: a\r\n b"),
			get("/", "Connection: close, X-Hop", "X-Hop: 1", "Keep-Alive: 5", "Proxy-Authorization: x", "Trailer: X",
				"Proxy-Connection: x", "Proxy-Authenticate: x", "Upgrade: websocket"),
			get("/", "Connection: keep-alive", "Keep-Alive: 5"),
			get("/", "Te: gzip, trailers"), get("/", "Te: gzip"), get("/", "Expect: 100-continue"),
			get("/", "X-Forwarded-For: 1.2.3.4", "Forwarded: for=1.2.3.4", "X-Forwarded-Proto: https"),
			get("/", "Content-Length: 0"), "DELETE / HTTP/1.1\r\nHost: a\r\n\r\n",
			"POST / HTTP/1.1\r\nHost: [::1]:8\r\nIdempotency-Key: 1\r\n\r\n",
			"POST / HTTP/1.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n",
		} {
			got := compare(request, "HTTP/1.0 200 OK\r\nContent-Length: 2\r\nSet-Cookie: a=1\r\n\r\nok")
			if got[0] != '2' {
				t.Errorf("%q: %s", request, got)
			}
		}
	}
}

func TestExchangeRespondsLikeReverseProxy(t *testing.T) {
	t.Parallel()
	const ok, chunked = "HTTP/1.1 200 OK\r\n", "Transfer-Encoding: chunked\r\n"
	const hints = "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n"
	large := strings.Repeat("x", maxHeader)
	compare := bothPaths(t, state.Route{})
	for response, want := range map[string]string{
		okResponse: `"ok"`, "HTTP/1.0 404 Gone\r\n\r\nuntil the end": "until the end",
		ok + "Connection: keep-alive, x-hop\r\nX-Hop: 1\r\nKeep-Alive: 1\r\nUpgrade: x\r\nProxy-Authenticate: x\r\n" +
			"Content-Length: 0\r\n\r\n": "200 map[Content-Length:[0]] ",
		ok + "A: 1\r\nA: 2\r\nBad Name: 1\r\nContent-Length: 0\r\n\r\n":             "A:[1 2]",
		ok + chunked + "Content-Length: 1\r\n\r\n2\r\nok\r\n0\r\n\r\n":              `"ok"`,
		ok + chunked + "Trailer: A\r\n\r\n2\r\nok\r\n0\r\nA: 1\r\n\r\n":             `"ok" map[A:[1]]`,
		ok + chunked + "Trailer: A\r\n\r\n0\r\nA: 1\r\nB: 2\r\n\r\n":                `"" map[A:[1] B:[2]]`,
		ok + fmt.Sprintf("Content-Length: %d\r\n\r\n", 2*maxHeader) + large + large: `xx" map[]`,
		"HTTP/1.1 204 No Content\r\n\r\n":                                           "204",
		"HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\n\r\n":                    "304",
		hints + "HTTP/1.1 100 Continue\r\n\r\n" + okResponse:                        "103 map[Link:[</a>]]",

		ok + "Content-Length: 5\r\n\r\nok": "aborted", ok + chunked + "\r\n2\r\nok\r\n": "aborted",
		ok + chunked + "\r\nzz\r\n": "aborted",

		"HTTP/1.1 099 Low\r\n\r\n": "502",

		"": "502", hints: "502", "SSH-2.0\r\n": "502", ok + "A: 1": "502", ok + "A: " + large + "\r\n\r\n": "502",
		ok + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nok":                       "502",
		ok + "Transfer-Encoding: gzip\r\n\r\n":                                        "502",
		"HTTP/1.1 101 Switching\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n": "502",
	} {
		if got := compare(get("/"), response); !strings.Contains(got, want) {
			t.Errorf("%.200q: got %.200s, want %s", response, got, want)
		}
	}
	compare("HEAD / HTTP/1.1\r\nHost: a\r\n\r\n", ok+"Content-Length: 5\r\n\r\n")
	compare("HEAD / HTTP/1.1\r\nHost: a\r\n\r\n", ok+chunked+"\r\n")
}

// FuzzExchange checks that a client cannot tell an exchange from httputil.ReverseProxy, whatever the backend sends.
func FuzzExchange(f *testing.F) {
	f.Add(okResponse)
	f.Add("HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.0 200 OK\r\nConnection: x\r\nX: 1\r\n\r\nrest")
	f.Add("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: A\r\n\r\n2\r\nok\r\n0\r\nA: 1\r\nB: 2\r\n\r\n")
	f.Fuzz(func(t *testing.T, response string) { bothPaths(t, state.Route{})(get("/"), response) })
}

func TestInvalidHeaderOfAMiddlewareIsNotSent(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{Middlewares: []state.Middleware{
		{Headers: &state.RouteHeaders{Request: map[string]string{"X-Team": "a\x00b"}}}}})
	s.setEndpoints(s.endpoint("a", echo))
	if status, body := s.send(get("/")); status != http.StatusBadGateway {
		t.Errorf("got %d %s", status, body)
	}
}

func TestOnlyCleanConnectionsAreReused(t *testing.T) {
	t.Parallel()
	const stray = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nstray"
	for response, wantDials := range map[string]int64{
		okResponse: 1, "HTTP/1.1 204 No Content\r\n\r\n": 1,
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nA: 1\r\n\r\n": 1,
		okResponse + stray: 3, "HTTP/1.1 204 No Content\r\n\r\n" + stray: 3,
		"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n": 3,
		"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n":                      3,
		"HTTP/1.1 101 Switching\r\n\r\n":                                    3,
		"HTTP/1.1 099 Low\r\nContent-Length: 0\r\n\r\n":                     3,
	} {
		s := newSite(t, state.Route{})
		dials := s.countDials()
		s.setEndpoints(s.rawEndpoint(func(c net.Conn, in *bufio.Reader) {
			for readHead(in) != "" {
				fmt.Fprint(c, response)
			}
		}))
		for range 3 {
			if _, body := s.send(get("/")); body == "stray" {
				t.Errorf("%q: a client got the response to no request", response)
			}
		}
		if dials.Load() != wantDials {
			t.Errorf("%q: %d connections, want %d", response, dials.Load(), wantDials)
		}
	}
}

// A request that cannot be repeated must not be written to a connection that the backend has spoiled while it was idle.
func TestIdleConnectionIsCheckedBeforeUse(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(*net.TCPConn){
		"closed":  func(c *net.TCPConn) { _ = c.Close() },
		"reset":   func(c *net.TCPConn) { _, _ = c.SetLinger(0), c.Close() },
		"timeout": func(c *net.TCPConn) { fmt.Fprint(c, "HTTP/1.1 408 Timeout\r\nContent-Length: 0\r\n\r\n") },
	} {
		s := newSite(t, state.Route{})
		var last atomic.Pointer[net.TCPConn]
		var requests atomic.Int64
		s.setEndpoints(s.rawEndpoint(func(c net.Conn, in *bufio.Reader) {
			for last.Store(c.(*net.TCPConn)); readHead(in) != ""; fmt.Fprint(c, okResponse) {
				requests.Add(1)
			}
		}))
		for i := range int64(3) {
			if status, body := s.send("POST / HTTP/1.1\r\nHost: a\r\n\r\n"); body != "ok" || requests.Load() != i+1 {
				t.Fatalf("%s: request %d got %d %q; the backend got %d", name, i+1, status, body, requests.Load())
			}
			spoil(last.Load())
			waitfor.Until(t, "the backend's packet arrives", func() bool {
				all, readable := s.proxy.transports.simple.idleConns()
				return all == readable
			})
		}
	}
}

func TestPoolClosesUnusableConnections(t *testing.T) {
	t.Parallel()
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	pool, addr := &newTransports().simple, l.Addr().String()
	old, closed := must(pool.dial(t.Context(), addr)), must(pool.dial(t.Context(), addr))
	peer := must(l.Accept())
	defer peer.Close()
	_ = must(l.Accept()).Close()
	old.idleSince, closed.idleSince = time.Now().Add(-backendIdleTimeout), time.Now().Add(time.Hour)
	pool.add(closed)
	pool.add(old)
	fresh := must(pool.get(t.Context(), addr))
	defer fresh.close()
	if fresh == old {
		t.Error("an expired connection is reused")
	}
	_ = peer.SetDeadline(time.Now().Add(30 * time.Second))
	if _, err := io.ReadAll(peer); err != nil {
		t.Errorf("the expired connection is still open: %v", err)
	}
	waitfor.Until(t, "the pool is empty", func() bool {
		all, _ := pool.idleConns()
		return all == 0
	})
}

func TestLeavingClientClosesTheBackendConnection(t *testing.T) {
	t.Parallel()
	for sent, want := range map[string]string{
		"": "", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n": "200 OK",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nab":                                "200 OK",
		"HTTP/1.1 200 OK\r\n\r\npart\n":                                                               "part",
		"HTTP/1.1 200 OK\r\nContent-Type: Text/Event-Stream; a=b\r\nContent-Length: 9\r\n\r\nevent\n": "event",
	} {
		s := newSite(t, state.Route{})
		var requests atomic.Int64
		var closed atomic.Bool
		s.setEndpoints(s.rawEndpoint(func(c net.Conn, in *bufio.Reader) {
			for readHead(in) != "" {
				if requests.Add(1) == 1 {
					fmt.Fprint(c, okResponse)
				} else {
					fmt.Fprint(c, sent)
				}
			}
			closed.Store(true)
		}))
		s.send(get("/"))
		c, in := s.open(get("/"))
		for line := ""; !strings.Contains(line, want); { // while the backend is still responding
			line = must(in.ReadString('\n'))
		}
		waitfor.Until(t, "the request arrives", func() bool { return requests.Load() == 2 })
		_ = c.Close()
		waitfor.Until(t, "the request ends", func() bool { return closed.Load() && s.proxy.Traffic()[0].Open == 0 })
		if all, _ := s.proxy.transports.simple.idleConns(); all != 0 || requests.Load() != 2 {
			t.Errorf("%q: %d idle connections after %d requests", sent, all, requests.Load())
		}
	}
}

// Clients that leave at any moment must not make another client get their responses.
func TestConcurrentExchangesKeepTheirResponses(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{Timeout: time.Minute})
	s.setEndpoints(s.endpoint("a", func(w http.ResponseWriter, req *http.Request) {
		fmt.Fprint(w, strings.Repeat(req.URL.Path+req.Header.Get("X-Team"), 1000))
	}))
	var clients sync.WaitGroup
	for client := range 8 {
		clients.Go(func() {
			for i := range 40 {
				id := fmt.Sprintf("/%d-%d", client, i)
				c, in := s.open(get(id, "X-Team: "+id))
				if i%3 != 0 {
					if got := describeResponses(in, "GET"); !strings.Contains(got, `"`+strings.Repeat(id, 2000)+`"`) {
						t.Errorf("%s: got %.200s", id, got)
					}
				}
				_ = c.Close()
			}
		})
	}
	clients.Wait()
}
