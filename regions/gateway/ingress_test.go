package gateway

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/state"
)

// startIngress runs the region's proxy with a route on the entry point "test", and returns its address.
func (r *region) startIngress(route state.Route) string {
	p := must(proxy.New(nil))
	p.SetTunnels(r.Dial)
	socket, addr := listen(r.t)
	r.onSet = func(t *state.NetTable) {
		t = new(*t)
		entry := state.EntryPoint{Name: "test", Ports: []int{int(addr.Port())}}
		t.Ingress = &state.IngressConfig{EntryPoints: []state.EntryPoint{entry}}
		if err := p.Set(t); err != nil {
			r.t.Error(err)
		}
	}
	r.change(func(_ *state.NetRegions, s *state.NetService) { s.Routes = []state.Route{route} })

	run(r.t, func(ctx context.Context) error { return p.Serve(ctx, ctx, socket, "") })
	return addr.String()
}

func webRoute() state.Route {
	return state.Route{Name: "web", Entry: "test/any", Rule: "PathPrefix(`/`)"}
}

// webServer starts a server that describes each request, or echoes after an upgrade.
func webServer(t *testing.T, name, scheme string) uint16 {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if protocol := req.Header.Get("Upgrade"); protocol != "" {
			c, _, _ := http.NewResponseController(w).Hijack()
			defer c.Close()
			_, _ = fmt.Fprintf(c, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", protocol)
			_, _ = io.Copy(c, c)
			return
		}
		body, _ := io.ReadAll(req.Body)
		_, _ = fmt.Fprintf(w, "%s %s %s %s %s", name, req.Proto, req.URL.Path,
			req.Header.Get("X-Forwarded-Proto"), body)
	}))
	t.Cleanup(s.Close)

	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	if scheme == "https" {
		s.StartTLS()
	} else {
		s.Start()
	}
	return netip.MustParseAddrPort(s.Listener.Addr().String()).Port()
}

// fetch sends a GET request, or a POST request if there is a body.
func fetch(t *testing.T, url, body, want string) {
	t.Helper()
	req := must(http.NewRequest(http.MethodGet, url, nil))
	if body != "" {
		req = must(http.NewRequest(http.MethodPost, url, strings.NewReader(body)))
	}

	c := http.Client{Timeout: testTimeout,
		Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	resp := must(c.Do(req))
	defer resp.Body.Close()
	if got := string(must(io.ReadAll(resp.Body))); !strings.HasPrefix(got, want) {
		t.Errorf("%s %s: got %q, want %q", req.Method, url, got, want)
	}
}

// TestForeignRouterReachesOnlyTheSameBlock routes to a block that declares no route itself.
func TestForeignRouterReachesOnlyTheSameBlock(t *testing.T) {
	t.Parallel()
	for exported, want := range map[string]string{"shop": "us", "private": "503"} {
		eu, us := pair(t)
		us.setEndpoints(webServer(t, "us", ""))
		us.change(func(n *state.NetRegions, _ *state.NetService) { n.Exports[0].Backend.Blocks = exported })
		eu.change(func(n *state.NetRegions, _ *state.NetService) { n.Failovers[0].Backend.Blocks = "shop" })

		fetch(t, "http://"+eu.startIngress(webRoute()), "", want)
	}
}

func TestIngressFailsOverAndBack(t *testing.T) {
	t.Parallel()
	for scheme, proto := range map[string]string{"": "HTTP/1.1", "h2c": "HTTP/2.0", "https": "HTTP/1.1"} {
		t.Run("scheme="+scheme, func(t *testing.T) {
			eu, us := pair(t)
			us.setEndpoints(webServer(t, "us", scheme))
			route := webRoute()
			route.Scheme, route.Middlewares = scheme, []state.Middleware{{AddPrefix: "/v1"}}
			addr := eu.startIngress(route)

			for _, name := range []string{"us", "eu", "us"} {
				eu.setEndpoints()
				if name == "eu" {
					eu.setEndpoints(webServer(t, "eu", scheme))
				}
				fetch(t, "http://"+addr+"/a", "", name+" "+proto+" /v1/a http ")
				fetch(t, "http://"+addr+"/a", "body", name+" "+proto+" /v1/a http body")
			}

			eu.change(func(n *state.NetRegions, _ *state.NetService) { n.Failovers[0].Regions = nil })
			fetch(t, "http://"+addr, "", "503")
		})
	}
}

func TestIngressWithoutEndpointsAnywhere(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	us.setEndpoints()
	fetch(t, "http://"+eu.startIngress(webRoute()), "", "503")
}

func TestIngressFailsOverOnlyTheBlocksRoutes(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	us.setEndpoints(webServer(t, "us", ""))

	for _, tc := range []struct {
		port       int
		tags, want string
	}{{port: 8080, want: "us"}, {port: 9090, want: "503"}, {tags: "of another block", want: "503"}} {
		route := webRoute()
		route.Port, route.Tags = tc.port, tc.tags
		fetch(t, "http://"+eu.startIngress(route), "", tc.want)
	}

	route := webRoute()
	route.Timeout = 1 // for which the request is held
	eu.change(func(_ *state.NetRegions, s *state.NetService) { s.OnDemand = true })
	fetch(t, "http://"+eu.startIngress(route), "", `503 service unavailable: service "shop" is not available`)
}

func TestIngressStreams(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)

	c := must(net.Dial("tcp", eu.startIngress(state.Route{Name: "db", Entry: "test/tcp", Rule: "HostSNI(`*`)"})))
	defer c.Close()
	must(io.WriteString(c, "query"))
	_ = closeWrite(c)
	if got, err := io.ReadAll(c); string(got) != "usquery" {
		t.Errorf("TCP router: read %q, %v", got, err)
	}

	us.setEndpoints(webServer(t, "us", ""))
	req := must(http.NewRequest(http.MethodGet, "http://"+eu.startIngress(webRoute()), nil))
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
	resp := must(new(http.Transport).RoundTrip(req))
	defer resp.Body.Close()
	roundTrip(t, resp.Body.(io.ReadWriter))
}
