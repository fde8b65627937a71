package gateway

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/state"
)

// webEndpoint starts a webServer, and returns it as an endpoint that is exported to eu.
func webEndpoint(t *testing.T, name, tags string) state.Endpoint {
	return state.Endpoint{AllocID: name, Node: 1, Listen: 80, Port: int(webServer(t, name, "")), Tags: tags,
		Exports: "eu", Canary: name == "canary"}
}

func (r *region) serve(routes []state.Route, endpoints ...state.Endpoint) {
	r.change(func(_ *state.NetRegions, s *state.NetService) { s.Routes, s.Endpoints = routes, endpoints })
}

// cutOff puts the region's endpoints behind a dead path. They still accept connections.
func (r *region) cutOff() {
	t := *r.table.Load()
	t.DeadPaths, t.Impaired = []int{1}, map[int]state.Impairment{1: state.ImpairedDisconnected}
	r.Set(&t)
	r.change(func(*state.NetRegions, *state.NetService) {})
}

// refusingPort returns a port without a listener, which a connection keeps from being reused.
func refusingPort(t *testing.T) uint16 {
	_, addr := listen(t)
	c := must(net.Dial("tcp", addr.String()))
	t.Cleanup(func() { _ = c.Close() })
	return netip.MustParseAddrPort(c.LocalAddr().String()).Port()
}

func TestServingRegionChoosesEndpoints(t *testing.T) {
	t.Parallel()
	stable, canary := webEndpoint(t, "stable", "public"), webEndpoint(t, "canary", "preview")
	private, otherPort := webEndpoint(t, "private", "public"), webEndpoint(t, "other port", "public")
	private.Exports, otherPort.Listen = "ap", 81

	route := func(change func(*state.Route)) state.Route {
		r := webRoute()
		change(&r)
		return r
	}
	public := route(func(r *state.Route) { r.Tags = "public" })
	ownHost := route(func(r *state.Route) { r.Tags, r.Rule = "public", "Host(`us.test`)" })
	preview := route(func(r *state.Route) { r.Tags, r.Rule = "preview", "Host(`preview.test`)" })
	internal := route(func(r *state.Route) { r.Tags, r.Entry = "preview", "internal/any" })
	type routes = []state.Route
	type endpoints = []state.Endpoint

	for name, c := range map[string]struct {
		routes    routes
		endpoints endpoints
		want      string
	}{
		"preview":        {routes{preview, public}, endpoints{stable, canary}, "stable"},
		"other rules":    {routes{preview, ownHost}, endpoints{stable, canary}, "stable"},
		"other entry":    {routes{internal, ownHost}, endpoints{stable, canary}, "stable"},
		"only a preview": {routes{preview, public}, endpoints{canary}, "503"},
		"stable is gone": {routes{preview}, endpoints{canary}, "503"},
		"only exported":  {routes{preview}, endpoints{stable, canary}, "stable"},
		"ingress block":  {routes{{Rule: "Host(`us.test`)"}}, endpoints{canary}, "canary"},
		"percentage":     {routes{route(func(r *state.Route) { r.Canary = 100 })}, endpoints{stable, canary}, "canary"},
		"not exported":   {routes{public}, endpoints{private, otherPort, stable}, "stable"},
		"none exported":  {routes{public}, endpoints{private, otherPort}, "503"},
		"route's port":   {routes{route(func(r *state.Route) { r.Port = private.Port })}, endpoints{stable}, "stable"},
		"no routes":      {nil, endpoints{private, stable}, "stable"},
	} {
		t.Run(name, func(t *testing.T) {
			eu, us := pair(t)
			us.serve(c.routes, c.endpoints...)
			url := "http://" + eu.startIngress(webRoute())
			for range 12 {
				fetch(t, url, "", c.want)
			}
		})
	}
}

func TestTunnelWithoutRouteAvoidsPreviews(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	stable := us.table.Load().Services[0].Endpoints[0]
	canary := stable
	stable.Tags, canary.Canary, canary.Port = "public", true, int(endpoint(t, echo("v2")))
	us.serve([]state.Route{{Name: "web", Rule: "Path(`/`)", Tags: "public"}}, stable, canary)

	for range 20 {
		eu.reach("us")
	}
}

func TestCanaryWithoutTheRoutesOfItsBlockIsPrivate(t *testing.T) {
	t.Parallel()
	for routes, want := range map[string]string{"digest": "503", "": "canary"} {
		eu, us := pair(t)
		us.change(func(n *state.NetRegions, _ *state.NetService) { n.Exports[0].Backend.Routes = routes })
		us.serve(nil, webEndpoint(t, "canary", "traefik.enable=false"))
		fetch(t, "http://"+eu.startIngress(webRoute()), "", want)
	}
}

func TestRequestCannotLeaveItsExport(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	us.setEndpoints(webServer(t, "shop", ""))
	private := webEndpoint(t, "private", "")
	table := *us.table.Load()
	table.Services = append(table.Services, state.NetService{Namespace: "other", Name: "shop", Number: 2,
		Routes: []state.Route{webRoute()}, Endpoints: []state.Endpoint{private}})
	us.Set(&table)
	us.change(func(*state.NetRegions, *state.NetService) {})
	eu.change(func(n *state.NetRegions, _ *state.NetService) { n.Failovers[0].Route.Protocol = "http" })

	addr := fmt.Sprint("127.0.0.1:", private.Port)
	for _, line := range []string{"GET /", "GET http://" + addr + "/", "CONNECT " + addr} {
		c := must(eu.dial())
		must(fmt.Fprintf(c, "%s HTTP/1.0\r\nHost: %s\r\n%s: other\r\n\r\n", line, addr, headerNamespace))
		if got, err := io.ReadAll(c); !strings.Contains(string(got), "shop HTTP/1.1") {
			t.Errorf("%s: got %q, %v", line, got, err)
		}
	}
}

func TestEachRequestIsBalancedAndCounted(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	route := webRoute()
	route.Middlewares = []state.Middleware{{AddPrefix: "/once"}}
	url := "http://" + eu.startIngress(route) + "/a"

	for _, version := range []string{"v1", "v2", "v3"} {
		us.serve([]state.Route{route}, webEndpoint(t, version, ""))
		fetch(t, url, "body", version+" HTTP/1.1 /once/a http body")
	}
	if got := us.proxy.Traffic()[0].Arrived; got != 3 {
		t.Errorf("the serving region has counted %d requests, want 3", got)
	}
}

func TestForwardingHeadersAreTheCallers(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		_, _ = fmt.Fprint(w, req.Header["X-Forwarded-For"], req.Header["X-Forwarded-Host"])
	}))
	defer s.Close()

	eu, us := pair(t)
	us.setEndpoints(netip.MustParseAddrPort(s.Listener.Addr().String()).Port())
	route := webRoute()
	route.OwnHost = true
	addr := eu.startIngress(route)
	for _, body := range []string{"", "body"} {
		fetch(t, "http://"+addr, body, "[127.0.0.1] ["+addr+"]")
	}
}

func TestStickySessionsInServingRegion(t *testing.T) {
	t.Parallel()
	for _, sticky := range []string{state.StickyCookie, state.StickyIP} {
		eu, us := pair(t)
		route := webRoute()
		route.Sticky = sticky
		us.serve([]state.Route{route}, webEndpoint(t, "a", ""), webEndpoint(t, "b", ""))
		url := "http://" + eu.startIngress(route)

		client := http.Client{Jar: must(cookiejar.New(nil)), Transport: &http.Transport{DisableKeepAlives: true}}
		seen := map[string]bool{}
		for range 16 {
			resp := must(client.Get(url))
			seen[string(must(io.ReadAll(resp.Body)))] = true
			_ = resp.Body.Close()
		}
		if len(seen) != 1 {
			t.Errorf("sticky by %s: got the responses %v", sticky, seen)
		}
	}
}

func TestRequestLeavesOnlyOneRegion(t *testing.T) {
	t.Parallel()
	eu, us, ap := newRegion(t, "eu"), newRegion(t, "us"), newRegion(t, "ap")
	us.failOverTo(ap)
	eu.failOverTo(us)
	ap.setEndpoints(webServer(t, "ap", ""))
	us.serve([]state.Route{webRoute()}, webEndpoint(t, "us", ""))
	url := "http://" + eu.startIngress(webRoute())

	fetch(t, url, "", "us")
	us.setEndpoints()
	fetch(t, url, "", "503") // in the tunnel that is already open
}

func TestUnsentRequestGoesToNextRegion(t *testing.T) {
	t.Parallel()
	for _, body := range []string{"", "body"} {
		eu, us, ap := newRegion(t, "eu"), newRegion(t, "us"), newRegion(t, "ap")
		eu.failOverTo(us, ap)
		us.setEndpoints(webServer(t, "us", ""))
		ap.setEndpoints(webServer(t, "ap", ""))
		url := "http://" + eu.startIngress(webRoute())

		fetch(t, url, body, "us")
		us.setEndpoints(refusingPort(t))
		fetch(t, url, body, "ap HTTP/1.1 / http "+body)
	}
}

func TestReceivedPostIsNotRepeated(t *testing.T) {
	t.Parallel()
	received := make(chan bool, 8)
	crashing := endpoint(t, func(c *net.TCPConn) {
		_, err := c.Read(make([]byte, 1))
		received <- err == nil
	})

	eu, us := pair(t)
	us.setEndpoints(crashing)
	url := "http://" + eu.startIngress(webRoute())
	fetch(t, url, "to us", "502")
	eu.setEndpoints(crashing)
	fetch(t, url, "to eu", "502")
	if got := len(received); got != 2 {
		t.Errorf("2 requests have arrived %d times", got)
	}
}

func TestTunnelsWakeOnlyExportedGroups(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	us.serve([]state.Route{webRoute()})
	us.change(func(_ *state.NetRegions, s *state.NetService) { s.OnDemand = true })
	url := "http://" + eu.startIngress(webRoute())
	fetch(t, url, "", "503")

	us.scaleToZero()
	wake := func(port uint16) {
		us.awaitHeld()
		us.setEndpoints(port)
	}

	var request sync.WaitGroup
	request.Go(func() { fetch(t, url, "body", "us HTTP/1.1 / http body") })
	wake(webServer(t, "us", ""))
	request.Wait()

	us.setEndpoints()
	c := must(eu.dial())
	wake(endpoint(t, echo("us")))
	expect(t, c, "us")
	if got := us.proxy.Traffic()[0].OpenStreams; got != 1 {
		t.Errorf("%d connections keep the service awake, want 1", got)
	}
}

func TestUnreachableEndpointsComeLast(t *testing.T) {
	t.Parallel()
	t.Run("HTTP", func(t *testing.T) {
		eu, us := pair(t)
		us.setEndpoints(webServer(t, "us", ""))
		url := "http://" + eu.startIngress(webRoute())
		for _, body := range []string{"", "body"} {
			eu.setEndpoints(refusingPort(t))
			fetch(t, url, body, "us HTTP/1.1 / http "+body)
		}

		eu.setEndpoints(webServer(t, "eu", ""))
		eu.cutOff()
		fetch(t, url, "", "us")
		us.setEndpoints()
		fetch(t, url, "", "eu")
	})

	t.Run("TCP", func(t *testing.T) {
		eu, us := pair(t)
		router := eu.startIngress(state.Route{Name: "db", Entry: "test/tcp", Rule: "HostSNI(`*`)"})
		vip := netip.AddrPortFrom(state.ServiceAddr(eu.table.Load().Range, 1), 80) // is never dialed
		provideBy := func(group string) {
			eu.change(func(_ *state.NetRegions, s *state.NetService) {
				s.Catalog = &state.NetCatalog{Details: []state.InstanceDetails{{Group: group}}}
			})
		}
		eu.setEndpoints(endpoint(t, echo("eu")))
		provideBy("")
		eu.cutOff()

		for _, want := range []string{"us", "eu"} {
			for _, c := range []net.Conn{must(net.Dial("tcp", router)), must(eu.dialRedirected(t.Context(), vip))} {
				must(io.WriteString(c, "!"))
				expect(t, c, want)
				_ = c.Close()
			}
			us.setEndpoints()
		}

		provideBy("with another policy")
		if _, err := eu.dialRedirected(t.Context(), vip); err == nil {
			t.Error("a redirected connection has reached a group without a failover")
		}
	})
}

func TestFailedFailoverReportsLocalError(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	us.setEndpoints()
	eu.setEndpoints(refusingPort(t))

	for _, body := range []string{"", "body"} {
		url := "http://" + eu.startIngress(webRoute())
		fetch(t, url, body, "502")
		fetch(t, url, body, "502") // during the cooldown
	}
}

func TestGatewayThatIgnoresRoutes(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"", "h2c", "https"} {
		eu, us := newRegion(t, "eu"), startRegion(t, "us", nil)
		eu.failOverTo(us)
		us.setEndpoints(webServer(t, "us", scheme))
		route := webRoute()
		route.Scheme = scheme
		fetch(t, "http://"+eu.startIngress(route), "body", "us")
	}
}
