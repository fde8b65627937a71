package network

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

// patience limits the wait for something that would otherwise take many minutes. It outlasts TCP's retransmissions
// after 13, 26 and 52 seconds.
const patience = time.Minute

// proxied is a node with an ingress, in the test's namespace, and a remote node with a backend.
type proxied struct {
	t         *testing.T
	node      *Network
	far       *machine
	backendNS string
	proxy     *proxy.Proxy
	table     state.NetTable
	remote    state.Endpoint
	http, tcp *net.TCPAddr // of the entry points

	arrived, release chan struct{} // of the requests that the backend holds
}

// newProxied runs the backend in a pod or, for slot 0, in the host network.
func newProxied(t *testing.T, slot int) *proxied {
	p := &proxied{t: t, arrived: make(chan struct{}, 16), release: make(chan struct{}),
		remote: state.Endpoint{AllocID: "remote", Node: 1, Slot: slot, Listen: 80, Port: 8080}}
	far, cfg := lan(t, 1500)[0], testConfig(t)
	cfg.HostIP = netip.MustParseAddr("172.31.0.100")
	p.node, p.far = open(t, cfg), far
	p.ok(netlink.AddrDel(p.link("lo"), &netlink.Addr{IPNet: singleIPNet(cfg.HostIP)})) // the switch has it
	p.table = state.NetTable{Range: cfg.Range, Nodes: []state.NetNode{
		{Number: 1, HostIP: far.cfg.HostIP, MTU: 1500}, {Number: cfg.Number, HostIP: cfg.HostIP, MTU: 1500}}}
	setTableOnAll(t, []*machine{far}, new(p.table))

	ns := far.ns
	if slot > 0 {
		ns = far.Netns(far.serve(t, Pod{AllocID: "remote", Slot: slot}).AllocID)
	}
	p.backendNS = ns
	p.serveBackend(ns)
	p.ok(p.node.AddPod(t.Context(), Pod{AllocID: "near", Slot: 9,
		Upstreams: []Upstream{{Port: 5432, Service: state.ServiceKey{Namespace: "default", Name: "web"}}}}))

	var err error
	p.proxy, err = proxy.New(nil)
	p.ok(err)
	p.proxy.SetTunnels(func(context.Context, *state.NetFailover) (net.Conn, error) {
		return net.Dial("tcp4", netip.AddrPortFrom(cfg.podAddr(9), 8080).String())
	})
	p.http, p.tcp = p.listen(state.EntryHTTP), p.listen("")
	p.table.Ingress, err = p.table.Ingress.With(state.EntryPoint{Name: "db", Ports: []int{p.tcp.Port}})
	p.ok(err)
	p.setEndpoints(p.remote)

	var running sync.WaitGroup
	running.Go(func() { p.node.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return p
}

func (p *proxied) ok(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *proxied) link(name string) netlink.Link {
	l, err := netlink.LinkByName(name)
	p.ok(err)
	return l
}

func (p *proxied) cut()  { p.ok(netlink.LinkSetDown(p.link("port1"))) }
func (p *proxied) heal() { p.ok(netlink.LinkSetUp(p.link("port1"))) }

// dropAll drops the packets to the remote node, once that has nothing to retransmit and so stays silent.
func (p *proxied) dropAll() (restore func()) {
	p.settle()
	return p.far.dropAll(p.t)
}

// settle waits until all data on open connections is acknowledged.
func (p *proxied) settle() {
	acknowledged := func(context.Context) error {
		sockets, err := netlink.SocketDiagTCP(netlink.FAMILY_V4)
		for _, s := range sockets {
			if s.State == netlink.TCP_ESTABLISHED && s.WQueue > 0 {
				return fmt.Errorf("connection %v has unacknowledged data", s.ID)
			}
		}
		return err
	}

	for _, ns := range []string{"/proc/thread-self/ns/net", p.node.Netns("near"), p.backendNS} {
		inNetns(p.t, ns, func() error {
			_, err := waitfor.Eventually(p.t.Context(), patience, 10*time.Millisecond, acknowledged)
			return err
		})
	}
}

func (p *proxied) listen(entry string) *net.TCPAddr {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	p.ok(err)
	done := make(chan error)
	go func() { done <- p.proxy.Serve(p.t.Context(), p.t.Context(), l, entry) }()
	p.t.Cleanup(func() { p.ok(<-done) })
	return l.Addr().(*net.TCPAddr)
}

func (p *proxied) serveBackend(ns string) {
	s := &http.Server{Handler: p, Protocols: new(http.Protocols)}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	p.t.Cleanup(func() { _ = s.Close() })
	inNetns(p.t, ns, func() error {
		l, err := net.Listen("tcp4", ":8080")
		if err == nil {
			go func() { _ = s.Serve(l) }()
		}
		return err
	})
}

// ServeHTTP responds with "finished". Except for /now, it first waits for p.release.
func (p *proxied) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	var out io.Writer = w
	switch req.URL.Path {
	case "/stream":
		_ = http.NewResponseController(w).Flush()
	case "/upgrade":
		c, _, _ := http.NewResponseController(w).Hijack()
		defer c.Close()
		out = c
		_, _ = io.WriteString(c, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	}

	if req.URL.Path != "/now" {
		p.arrived <- struct{}{}
		select {
		case <-p.release:
		case <-p.t.Context().Done():
		}
	}
	_, _ = io.WriteString(out, "finished")
}

func (p *proxied) setEndpoints(endpoints ...state.Endpoint) {
	p.table.Index++
	p.table.Services = []state.NetService{{Namespace: "default", Name: "web", Number: 1, Endpoints: endpoints,
		Routes: []state.Route{{Rule: "Host(`h1`)"}, {Rule: "Host(`h2`)", Scheme: "h2c"},
			{Entry: "db/tcp", Rule: "HostSNI(`*`)"}}}}
	p.ok(p.proxy.Set(new(p.table)))
	p.node.SetTable(new(p.table))

	p.node.mu.Lock()
	defer p.node.mu.Unlock()
	p.ok(p.node.sync())
}

// send sends a request on a new connection. rest follows its last header.
func (p *proxied) send(to net.Addr, line, host, rest string) net.Conn {
	c, err := net.Dial("tcp4", to.String())
	p.ok(err)
	p.t.Cleanup(func() { _ = c.Close() })
	version := "1.0" // ends the connection after the response
	if strings.Contains(rest, "Upgrade") {
		version = "1.1"
	}
	_, err = fmt.Fprintf(c, "%s HTTP/%s\r\nHost: %s\r\n%s\r\n", line, version, host, rest)
	p.ok(err)
	return c
}

// openAll returns a connection of each kind, when the backend holds all of them.
func (p *proxied) openAll() map[string]net.Conn {
	all := map[string]net.Conn{
		"long poll":     p.send(p.http, "GET /", "h1", ""),
		"POST":          p.send(p.http, "POST /", "h1", "Content-Length: 2\r\n\r\n"),
		"stream":        p.send(p.http, "GET /stream", "h1", ""),
		"HTTP/2 call":   p.send(p.http, "POST /", "h2", "Content-Length: 2\r\n\r\n"),
		"HTTP/2 stream": p.send(p.http, "GET /stream", "h2", ""),
		"WebSocket":     p.send(p.http, "GET /upgrade", "h1", "Connection: Upgrade\r\nUpgrade: websocket\r\n"),
		"TCP route":     p.send(p.tcp, "GET /", "any", ""),
	}
	inNetns(p.t, p.node.Netns("near"), func() error {
		all["upstream"] = p.send(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 5432}, "GET /", "any", "")
		return nil
	})

	for range all {
		select {
		case <-p.arrived:
		case <-time.After(patience):
			p.t.Fatal("a request has not reached the backend")
		}
	}
	p.settle()
	return all
}

// expect checks that a connection ends in time, and whether the backend's response has arrived.
func (p *proxied) expect(name string, c net.Conn, within time.Duration, finished bool) {
	p.t.Helper()
	p.ok(c.SetDeadline(time.Now().Add(within)))
	got, err := io.ReadAll(c)
	if errors.Is(err, os.ErrDeadlineExceeded) || strings.Contains(string(got), "finished") != finished {
		p.t.Errorf("%s: got %q, %v; want the backend's response: %t", name, got, err, finished)
	}
}

func TestProxiedConnectionsSurviveAPartitionAndADrain(t *testing.T) {
	tier.Slow(t, "waits for TCP timers")
	p := newProxied(t, 5)
	all := p.openAll()

	p.cut()
	p.table.Impaired, p.table.DeadPaths = map[int]state.Impairment{1: state.ImpairedDisconnected}, []int{1}
	p.setEndpoints(p.remote)
	<-time.After(11 * time.Second) // real time: longer than an unanswered request may wait

	p.heal()
	p.table.Impaired, p.table.DeadPaths = nil, nil
	p.setEndpoints()
	close(p.release)
	for name, c := range all {
		p.expect(name, c, patience, true)
	}
}

func TestProxiedConnectionsToALostEndpointEnd(t *testing.T) {
	tier.Slow(t, "waits for TCP timers")
	for name, slot := range map[string]int{"pod": 5, "host network": 0} {
		t.Run(name, func(t *testing.T) {
			p := newProxied(t, slot)
			all := p.openAll()

			p.cut()
			p.table.Impaired = map[int]state.Impairment{1: state.ImpairedDown}
			p.setEndpoints()
			for name, c := range all {
				p.expect(name, c, 20*time.Second, false)
			}
		})
	}
}

func TestProxiedStreamTimesOutWithoutAPodNetwork(t *testing.T) {
	tier.Slow(t, "waits for TCP timers")
	p := newProxied(t, 0)
	p.table.Unroutable = true
	p.ok(p.proxy.Set(new(p.table)))
	stream := p.send(p.http, "GET /stream", "h1", "")
	<-p.arrived
	p.settle()

	p.cut()
	p.expect("stream", stream, patience, false)
}

func TestOnlySafeRequestsLeaveASilentNode(t *testing.T) {
	tier.Slow(t, "waits for TCP timers")
	for _, host := range []string{"h1", "h2"} {
		t.Run(host, func(t *testing.T) {
			p := newProxied(t, 5)
			p.serveBackend(p.node.Netns("near"))
			get, post := p.send(p.http, "GET /", host, ""), p.send(p.http, "POST /", host, "")
			_, _ = <-p.arrived, <-p.arrived
			p.expect("first request", p.send(p.http, "GET /now", host, ""), patience, true)
			p.settle()

			p.cut()
			reusing := p.send(p.http, "GET /now", host, "")
			<-time.After(500 * time.Millisecond) // real time: the request goes to the silent node first
			p.setEndpoints(p.remote, state.Endpoint{AllocID: "near", Node: 3, Slot: 9, Listen: 80, Port: 8080})
			p.expect("GET on an idle connection", reusing, 8*time.Second, true) // before the request expires
			close(p.release)
			p.expect("GET in progress", get, patience, true)

			p.heal()
			p.expect("POST in progress", post, patience, true)
			if got := len(p.arrived); got != 1 {
				t.Errorf("%d requests in progress were repeated, want only the GET", got)
			}
		})
	}
}

func TestProxiedRequestLeavesForAnotherRegion(t *testing.T) {
	tier.Slow(t, "waits for TCP timers")
	p := newProxied(t, 5)
	p.serveBackend(p.node.Netns("near"))
	p.table.Regions = &state.NetRegions{Failovers: []state.NetFailover{
		{ServicePort: state.ServicePort{Namespace: "default", Name: "web", Port: 80}, Regions: []string{"us"}}}}
	p.ok(p.proxy.Set(new(p.table)))
	p.expect("first request", p.send(p.http, "GET /now", "h1", ""), patience, true)

	p.cut()
	p.expect("GET on an idle connection", p.send(p.http, "GET /now", "h1", ""), 8*time.Second, true)
}

func TestUnansweredRequestsToTheOnlyBackendFail(t *testing.T) {
	tier.Slow(t, "waits for TCP timers")
	p := newProxied(t, 5)
	for _, host := range []string{"h1", "h2"} {
		p.expect("first request", p.send(p.http, "GET /now", host, ""), patience, true)
	}

	p.cut()
	get, call := p.send(p.http, "GET /now", "h1", ""), p.send(p.http, "POST /now", "h2", "Content-Length: 2\r\n\r\n")
	p.expect("GET", get, patience, false)
	p.expect("HTTP/2 call", call, patience, false)
}

func TestAbandonedRequestsAreNotDeliveredLater(t *testing.T) {
	tier.Slow(t, "waits for TCP timers")
	const body = "Content-Length: 2\r\n\r\n"
	p := newProxied(t, 5)
	for _, rest := range []string{"", body} {
		p.expect("first request", p.send(p.http, "POST /now", "h1", rest), patience, true)
	}

	restore := p.dropAll()
	impatient, post := p.send(p.http, "DELETE /", "h1", ""), p.send(p.http, "POST /", "h1", body)
	<-time.After(2 * time.Second) // real time: the kernel retransmits both requests
	p.ok(impatient.Close())
	p.expect("POST on an idle connection", post, patience, false)

	restore()
	select {
	case <-p.arrived:
		t.Error("the backend got a request long after it had failed")
	case <-time.After(5 * time.Second): // beyond the next retransmission
	}
}

func TestNewCallsAvoidAStalledConnection(t *testing.T) {
	tier.Slow(t, "waits for TCP timers")
	p := newProxied(t, 5)
	p.send(p.http, "GET /stream", "h2", "") // keeps the shared connection open
	<-p.arrived
	call := func() net.Conn { return p.send(p.http, "POST /now", "h2", "Content-Length: 2\r\n\r\n") }
	p.expect("first call", call(), patience, true)

	restore := p.dropAll()
	for start := time.Now(); time.Since(start) < 15*time.Second; { // until the next retransmission is 11 seconds away
		impatient := call()
		<-time.After(500 * time.Millisecond) // real time: the kernel's retransmissions back off
		p.ok(impatient.Close())
	}

	restore()
	p.expect("call after the partition", call(), 8*time.Second, true)
}

func TestHTTP2CallIsNotDeliveredAfterItHasFailed(t *testing.T) {
	tier.Slow(t, "waits for TCP timers")
	const body = "Content-Length: 2\r\n\r\n"
	for name, shared := range map[string]bool{"alone": false, "beside a stream": true} {
		t.Run(name, func(t *testing.T) {
			p := newProxied(t, 5)
			var stream net.Conn
			if shared {
				stream = p.send(p.http, "GET /stream", "h2", "")
				<-p.arrived
			}
			p.expect("first call", p.send(p.http, "POST /now", "h2", body), patience, true)

			restore := p.dropAll()
			call := p.send(p.http, "POST /", "h2", body)
			if shared {
				// The stream ends long before the next retransmission, so the proxy finds the call alone.
				<-time.After(14500 * time.Millisecond) // real time: just after the retransmission at 13 seconds
				restore()
				close(p.release)
				p.expect("stream", stream, patience, true)
				p.expect("call", call, patience, true)
			} else {
				p.expect("call", call, patience, false)
				restore()
				<-time.After(5 * time.Second) // real time: beyond the next retransmission
			}

			if delivered := len(p.arrived) > 0; delivered != shared {
				t.Errorf("delivered: %t, want %t", delivered, shared)
			}
		})
	}
}
