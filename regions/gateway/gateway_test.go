package gateway

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/speed"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

func TestHalfClose(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	data := make([]byte, 3*downloadWindow)
	_, _ = rand.Read(data)

	c := eu.reach("us")
	go func() {
		_, _ = c.Write(data)
		_ = closeWrite(c)
	}()
	if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, data) {
		t.Errorf("after the client's half-close, it read %d of %d bytes: %v", len(got), len(data), err)
	}

	received := make(chan []byte)
	us.setEndpoints(endpoint(t, func(c *net.TCPConn) {
		_ = c.CloseWrite()
		got, _ := io.ReadAll(c)
		received <- got
	}))
	c = must(eu.dial())
	must(io.ReadAll(c))
	must(c.Write(data))
	_ = c.Close()
	if got := <-received; !bytes.Equal(got, data) {
		t.Errorf("after the endpoint's half-close, it read %d of %d bytes", len(got), len(data))
	}

	waitfor.Until(t, "the gateway releases both tunnels", func() bool {
		us.mu.Lock()
		defer us.mu.Unlock()
		return len(us.grants) == 1 // the connection
	})
}

func TestResetIsNoEOF(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	us.setEndpoints(endpoint(t, func(c *net.TCPConn) {
		_, _ = c.Read(make([]byte, 1))
		reset(c)
	}))

	c := must(eu.dial())
	must(c.Write([]byte{0}))
	if _, err := io.ReadAll(c); !errors.Is(err, errAborted) {
		t.Errorf("read: %v, want %v", err, errAborted)
	}
}

func TestManyTunnelsAndAStalledOne(t *testing.T) {
	t.Parallel()
	eu, _ := pair(t)

	stalled := eu.reach("us")
	_ = stalled.SetWriteDeadline(time.Now().Add(500 * time.Millisecond))
	_, err := io.Copy(stalled, rand.Reader)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("write without reading: %v", err)
	}

	var all sync.WaitGroup
	for range 3 * maxTunnelsPerConn {
		all.Go(func() {
			c, err := eu.dial()
			if err == nil {
				_, err = io.ReadFull(c, make([]byte, 2))
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

func TestEndpointsAndRegionsInOrder(t *testing.T) {
	t.Parallel()
	eu, us, ap := newRegion(t, "eu"), newRegion(t, "us"), newRegion(t, "ap")
	closed, refusing := listen(t)
	us.setEndpoints(refusing.Port(), endpoint(t, echo("us")))
	ap.setEndpoints(endpoint(t, echo("ap")))
	_ = closed.Close()
	eu.failOverTo(us, ap)

	for range 10 {
		eu.reach("us")
	}

	// A gateway does not use the failover of its own region.
	us.failOverTo(eu)
	us.setEndpoints()
	eu.failOverTo(us, ap)
	eu.setEndpoints(endpoint(t, echo("eu")))
	eu.reach("ap")

	ap.setEndpoints()
	start := time.Now()
	if _, err := eu.dial(); !errors.Is(err, errRefused) || time.Since(start) > endpointTimeout {
		t.Errorf("without endpoints: %v after %s", err, time.Since(start))
	}
}

// TestSilentGateway checks that requests stop waiting for a gateway whose packets are dropped.
func TestSilentGateway(t *testing.T) {
	tier.Slow(t, "takes about 5 seconds")
	t.Parallel()
	eu, us, ap := newRegion(t, "eu"), newRegion(t, "us"), newRegion(t, "ap")
	us.setEndpoints(endpoint(t, echo("us")))
	ap.setEndpoints(endpoint(t, echo("ap")))

	var silent atomic.Bool
	gateway := us.addr
	pass := func(to, from net.Conn) {
		defer to.Close()
		for buf := make([]byte, 4096); ; {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			if !silent.Load() {
				_, _ = to.Write(buf[:n])
			}
		}
	}
	us.addr = netip.AddrPortFrom(gateway.Addr(), endpoint(t, func(c *net.TCPConn) {
		if to, err := net.Dial("tcp", gateway.String()); err == nil {
			go pass(to, c)
			pass(c, to)
		}
	}))
	eu.failOverTo(us, ap)
	eu.reach("us")

	silent.Store(true)
	for _, c := range []struct{ limit, timer time.Duration }{
		{6 * time.Second, dialTimeout},
		{time.Second, connectTimeout},
	} {
		start := time.Now()
		eu.reach("ap")
		if err := speed.CheckCapped(time.Since(start), c.limit, c.timer-time.Second); err != nil {
			t.Errorf("reaching the next region: %v", err)
		}
	}
	if got := eu.Problems(); len(got) != 1 || got["us"] == "" {
		t.Errorf("problems: %q", got)
	}

	silent.Store(false)
	waitfor.Until(t, "the problem ends", func() bool { return len(eu.Problems()) == 0 })
	eu.reach("us")
}

func TestRejectedCertificates(t *testing.T) {
	t.Parallel()
	nodeCertificate := func(r, _ *region) *regions.Credentials {
		key, public, _ := regions.NewKey()
		template := &x509.Certificate{DNSNames: []string{"n1"}, NotAfter: time.Now().Add(time.Hour),
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}}
		leaf := must(x509.CreateCertificate(rand.Reader, template, must(x509.ParseCertificate(r.ca.Certificate)),
			must(x509.ParsePKIXPublicKey(public)), must(x509.ParsePKCS8PrivateKey(r.ca.Key))))
		return &regions.Credentials{Key: key, Chain: [][]byte{leaf}}
	}

	for name, credentials := range map[string]func(own, third *region) *regions.Credentials{
		"wrong role": func(r, _ *region) *regions.Credentials { return issue(r.ca, regions.Reader, r.name) },
		"node":       nodeCertificate,
		"another peer's CA": func(r, third *region) *regions.Credentials {
			return issue(third.ca, regions.Gateway, r.name)
		},
		"another peer": func(_, third *region) *regions.Credentials {
			return issue(third.ca, regions.Gateway, third.name)
		},
	} {
		for i, side := range []string{"client", "gateway"} {
			t.Run(name+" as "+side, func(t *testing.T) {
				eu, us, ap := newRegion(t, "eu"), newRegion(t, "us"), newRegion(t, "ap")
				us.setEndpoints(endpoint(t, func(*net.TCPConn) { t.Error("the endpoint was reached") }))
				r := []*region{eu, us}[i]
				r.use(credentials(r, ap))

				ap.failOverTo(us)
				eu.failOverTo(us, ap)
				if _, err := eu.dial(); err == nil {
					t.Error("a tunnel was opened")
				}
				if eu.Problems()["us"] == "" {
					t.Error("no problem is reported")
				}
			})
		}
	}
}

func TestOnlyExportedPorts(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	private := endpoint(t, func(*net.TCPConn) { t.Error("a private port was reached") })
	us.change(func(_ *state.NetRegions, s *state.NetService) {
		s.Endpoints = []state.Endpoint{
			{Node: 1, Listen: 9000, Port: int(private), Exports: "eu"},
			{Node: 1, Listen: 80, Port: int(private)},
			{Node: 1, Listen: 80, Port: int(private), Exports: "ap\neu2"},
		}
	})

	config := &tls.Config{Certificates: []tls.Certificate{*must(eu.Certificate())}, InsecureSkipVerify: true}
	conn := must(newTransport(must(net.Dial("tcp", us.addr.String())), config).
		NewClientConn(t.Context(), "https", us.addr.String()))
	defer conn.Close()

	request := func(method, host string, port state.ServicePort) *http.Request {
		req := connectRequest(t.Context(), targetHeader(port), nil)
		req.Method, req.Host = method, host
		return req
	}
	routed := request("CONNECT", "", shop())
	routed.Header = failoverHeader(&state.NetFailover{
		ServicePort: shop(), Backend: state.PortBackend{Blocks: "other", Routes: "public"},
	})

	addr := netip.AddrPortFrom(us.addr.Addr(), private).String()
	for req, want := range map[*http.Request]int{
		request("CONNECT", "", state.ServicePort{Namespace: "default", Name: "shop", Port: 9000}): 403,
		request("CONNECT", "", state.ServicePort{Namespace: "other", Name: "shop", Port: 80}):     403,

		routed: 403,

		request("CONNECT", addr, state.ServicePort{}): 400,
		request("CONNECT", addr, shop()):              503,
		request("GET", "", shop()):                    400,
	} {
		if got := must(conn.RoundTrip(req)).StatusCode; got != want {
			t.Errorf("%s %s %v: status %d, want %d", req.Method, req.Host, req.Header, got, want)
		}
	}
}

func TestOpenTunnelsClose(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*state.NetRegions){
		"unpair":   func(n *state.NetRegions) { n.Peers = nil },
		"distrust": func(n *state.NetRegions) { n.Peers[0].Authorities = nil },
		"revoke":   func(n *state.NetRegions) { n.Peers[0].Revoked = []uint64{regions.NodeHash("n1")} },
		"unexport": func(n *state.NetRegions) { n.Exports = nil },
	} {
		for i, side := range []string{"client", "gateway"} {
			if name == "unexport" && side == "client" {
				continue
			}

			t.Run(name+" at the "+side, func(t *testing.T) {
				eu, us := pair(t)
				closed := make(chan struct{})
				us.setEndpoints(endpoint(t, func(c *net.TCPConn) {
					echo("us")(c)
					close(closed)
				}))
				c, limit := eu.reach("us"), speed.Scale(5*time.Second)

				[]*region{eu, us}[i].change(func(n *state.NetRegions, _ *state.NetService) { change(n) })
				_ = c.SetDeadline(time.Now().Add(limit))
				if _, err := io.ReadAll(c); !errors.Is(err, errAborted) {
					t.Errorf("read: %v, want %v", err, errAborted)
				}
				select {
				case <-closed:
				case <-time.After(limit):
					t.Error("the connection to the endpoint is still open")
				}
				if _, err := eu.dial(); err == nil {
					t.Error("a new tunnel was opened")
				}
			})
		}
	}
}

func TestRotationInterruptsNothing(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	open := []net.Conn{eu.reach("us")}
	check := func() {
		t.Helper()
		open = append(open, eu.reach("us"))
		for _, c := range open {
			roundTrip(t, c)
		}
	}

	for own, other := range map[*region]*region{eu: us, us: eu} {
		next := newCA(&own.ca)
		own.use(issue(next, regions.Gateway, own.name)) // before the other region knows the CA
		check()

		other.change(func(n *state.NetRegions, _ *state.NetService) {
			n.Peers[0].Authorities = [][]byte{next.Certificate, own.ca.Certificate}
		})
		check()
	}

	waitfor.Until(t, "new tunnels use the new certificate", func() bool {
		eu.mu.Lock()
		defer eu.mu.Unlock()
		return eu.links[linkKey{"us", us.addr}].conns[0].cert == eu.cert.Load()
	})
	check()

	// Open tunnels also outlast the region's readiness.
	eu.change(func(n *state.NetRegions, _ *state.NetService) { n.Failovers[0].Regions = nil })
	roundTrip(t, open[0])
}

func TestRedirectedConnections(t *testing.T) {
	t.Parallel()
	eu, _ := pair(t)
	eu.change(func(_ *state.NetRegions, s *state.NetService) { s.TCP = []state.NetPort{{Port: 5432, Listen: 80}} })
	vip := state.ServiceAddr(eu.table.Load().Range, 1).String()

	// The address stands for what the kernel would report, and is never dialed.
	connect := func(original string) (string, error) {
		destination := originalDestination
		if original != "" {
			destination = func(*net.TCPConn) (netip.AddrPort, error) { return netip.ParseAddrPort(original) }
		}
		socket, addr := listen(t)
		run(t, func(ctx context.Context) error { return eu.serveRedirected(ctx, ctx, socket, destination) })

		c, err := net.Dial("tcp", addr.String())
		if err != nil {
			return "", err
		}
		defer c.Close()
		_, _ = io.WriteString(c, "!")
		_ = closeWrite(c)
		got, err := io.ReadAll(c)
		return string(got), err
	}

	for original, want := range map[string]string{
		vip + ":80": "us!", "127.0.0.1:5432": "us!", vip + ":81": "", vip + ":5432": "", "127.0.0.1:80": "", "": "",
	} {
		if got, _ := connect(original); got != want {
			t.Errorf("connection to %q: read %q, want %q", original, got, want)
		}
	}

	eu.setEndpoints(endpoint(t, echo("eu")))
	if got, err := connect(vip + ":80"); got != "eu!" || err != nil {
		t.Errorf("with a local endpoint: read %q, %v", got, err)
	}
}

func FuzzTunnel(f *testing.F) {
	f.Add("default", "shop", "80", []byte("\x00\x00\x00\x01a\x00\x00\x00\x00"))
	f.Add("", "a/b", "65536", []byte("\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, namespace, service, port string, data []byte) {
		h := http.Header{headerNamespace: {namespace}, headerService: {service}, headerPort: {port}}
		if p, ok := parseTarget(h); ok {
			again, _ := parseTarget(targetHeader(p))
			if again != p || p.Port < 1 || p.Port > 65535 {
				t.Errorf("%v is parsed as %v, and again as %v", h, p, again)
			}
		}

		var out strings.Builder
		_ = readFrames(&out, bytes.NewReader(data))
		if out.Len() > len(data) {
			t.Errorf("%d bytes yield %d", len(data), out.Len())
		}

		var framed, copied bytes.Buffer
		err := errors.Join(writeFrames(&framed, func() error { return nil }, bytes.NewReader(data)),
			readFrames(&copied, &framed))
		if err != nil || !bytes.Equal(copied.Bytes(), data) {
			t.Errorf("%q arrives as %q: %v", data, copied.Bytes(), err)
		}
	})
}
