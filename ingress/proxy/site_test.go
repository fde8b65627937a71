package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// site is a proxy with one service, "web", whose endpoints are on the loopback address.
type site struct {
	t           testing.TB
	proxy       *Proxy
	http, https string // the listen addresses
	client      *http.Client
	table       state.NetTable
	log         *os.File
}

func newSite(t testing.TB, routes ...state.Route) *site {
	t.Helper()
	log, err := os.OpenFile(t.TempDir()+"/access.log", os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	p, err := New(log)
	if err != nil {
		t.Fatal(err)
	}
	p.random = seeded()
	s := &site{t: t, proxy: p, log: log, table: state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange),
		Nodes: []state.NetNode{{Number: 1, HostIP: netip.MustParseAddr("127.0.0.1")}}}}
	s.http, s.https = s.serve(state.EntryHTTP), s.serve(state.EntryHTTPS)
	s.client = &http.Client{Timeout: 30 * time.Second,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	t.Cleanup(s.client.CloseIdleConnections)
	for i := range routes {
		if routes[i].Rule == "" {
			routes[i].Rule = "PathPrefix(`/`)"
		}
	}
	s.table.Services = []state.NetService{{Namespace: "default", Name: "web", Number: 1, Routes: routes}}
	return s
}

// serve runs the proxy on a free port until the test finishes.
func (s *site) serve(entry string) (addr string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- s.proxy.Serve(ctx, ctx, l, entry) }()
	s.t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			s.t.Error(err)
		}
	})
	return l.Addr().String()
}

// setEndpoints replaces the endpoints of the service.
func (s *site) setEndpoints(endpoints ...state.Endpoint) {
	s.t.Helper()
	t := s.table
	t.Services = []state.NetService{t.Services[0]}
	t.Services[0].Endpoints = endpoints
	s.table = t
	if s.proxy.Set(&t) != nil {
		s.t.Fatal(s.proxy.Set(&t))
	}
}

// endpoint returns an endpoint that is served by h.
func (s *site) endpoint(id string, h http.HandlerFunc) state.Endpoint {
	srv := httptest.NewServer(h)
	s.t.Cleanup(srv.Close)
	return endpointAt(id, srv.Listener.Addr().String())
}

func endpointAt(id, addr string) state.Endpoint {
	return state.Endpoint{AllocID: id, Node: 1, Port: int(netip.MustParseAddrPort(addr).Port())}
}

// closedEndpoint returns an endpoint that refuses connections.
func (s *site) closedEndpoint(id string) state.Endpoint {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	defer l.Close()
	return endpointAt(id, l.Addr().String())
}

// do sends a request and returns the response and its body.
func (s *site) do(method, url, body string, headers ...string) (*http.Response, string) {
	s.t.Helper()
	var in io.Reader
	if body != "" {
		in = strings.NewReader(body)
	}
	req, err := http.NewRequest(method, strings.NewReplacer("http://", "http://"+s.http, "https://",
		"https://"+s.https).
		Replace(url), in)
	if err != nil {
		s.t.Fatal(err)
	}
	req.Host = "shop.example.com"
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Add(name, value)
		if name == "Host" {
			req.Host = value
		}
	}
	r, err := s.client.Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return r, string(text)
}

// echo responds with a description of the request.
func echo(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		panic(err)
	}
	fmt.Fprintf(w, "%s %s %s %s\n", req.Method, req.Host, req.RequestURI, body)
	for _, name := range []string{"Authorization", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port",
		"X-Forwarded-Prefix", "X-Forwarded-Proto", "X-Real-Ip", "X-Team"} {
		if values := req.Header.Values(name); len(values) > 0 {
			fmt.Fprintf(w, "%s: %s\n", name, strings.Join(values, " | "))
		}
	}
}

func respondWith(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) }
}
