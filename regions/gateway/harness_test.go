package gateway

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

const testTimeout = 20 * time.Second

func shop() state.ServicePort { return state.ServicePort{Namespace: "default", Name: "shop", Port: 80} }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// newCA returns a CA, which previous has cross-signed unless it is nil.
func newCA(previous *regions.CertIssuer) regions.CertIssuer {
	public, key, _ := ed25519.GenerateKey(rand.Reader)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: rand.Text()}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	ca := regions.CertIssuer{Key: must(x509.MarshalPKCS8PrivateKey(key)),
		Certificate: must(x509.CreateCertificate(rand.Reader, template, template, public, key))}

	if previous != nil {
		parent := must(x509.ParseCertificate(previous.Certificate))
		signer := must(x509.ParsePKCS8PrivateKey(previous.Key))
		ca.Links = [][]byte{must(x509.CreateCertificate(rand.Reader, template, parent, public, signer))}
	}
	return ca
}

func issue(ca regions.CertIssuer, role regions.Role, region string) *regions.Credentials {
	key, public, _ := regions.NewKey()
	id := regions.Identity{Role: role, Region: region, NodeID: "n1"}
	return &regions.Credentials{Key: key, Chain: must(ca.Issue(id, public, time.Now()))}
}

// region is a cluster of one node, with a running gateway.
type region struct {
	*Gateway
	t     *testing.T
	name  string
	ca    regions.CertIssuer
	addr  netip.AddrPort
	proxy *proxy.Proxy          // serves tunnels; may be nil
	onSet func(*state.NetTable) // may be nil
}

func listen(t *testing.T) (*net.TCPListener, netip.AddrPort) {
	l := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	t.Cleanup(func() { _ = l.Close() })
	return l, netip.MustParseAddrPort(l.Addr().String())
}

// run calls serve until the test ends.
func run(t *testing.T, serve func(context.Context) error) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := serve(t.Context()); err != nil {
			t.Errorf("serve: %v", err)
		}
	})
}

func newRegion(t *testing.T, name string) *region { return startRegion(t, name, must(proxy.New(nil))) }

// startRegion starts a region. Without a proxy, its gateway ignores routes, like one below level 6.
func startRegion(t *testing.T, name string, p *proxy.Proxy) *region {
	r := &region{Gateway: New(panics.NewRecorder(func(_ string, args ...any) { t.Error(args...) })), t: t, name: name,
		ca: newCA(nil), proxy: p}
	if p != nil {
		r.Proxy = p
		p.SetTunnels(r.Dial)
	}
	r.use(issue(r.ca, regions.Gateway, name))
	r.Set(&state.NetTable{
		Range:    netip.MustParsePrefix(state.DefaultPodRange),
		Nodes:    []state.NetNode{{Number: 1, HostIP: netip.MustParseAddr("127.0.0.1")}},
		Services: []state.NetService{{Namespace: "default", Name: "shop", Number: 1}},
		Regions:  &state.NetRegions{Self: name},
	})

	socket, addr := listen(t)
	r.addr = addr
	run(t, func(ctx context.Context) error {
		defer context.AfterFunc(ctx, r.Close)()
		return r.Serve(ctx, socket)
	})
	t.Cleanup(r.Close)
	return r
}

func (r *region) use(c *regions.Credentials) {
	if err := r.SetCredentials(c); err != nil {
		r.t.Fatal(err)
	}
}

// change applies a modified copy of the table.
func (r *region) change(f func(*state.NetRegions, *state.NetService)) {
	t := *r.table.Load()
	t.Regions, t.Services = new(*t.Regions), slices.Clone(t.Services)
	t.Regions.Peers, t.Regions.Failovers = slices.Clone(t.Regions.Peers), slices.Clone(t.Regions.Failovers)
	f(t.Regions, &t.Services[0])

	r.Set(&t)
	if r.proxy != nil {
		if err := r.proxy.Set(&t); err != nil {
			r.t.Error(err)
		}
	}
	if r.onSet != nil {
		r.onSet(&t)
	}
}

// failOverTo pairs the regions, and exports the service from each target to r.
func (r *region) failOverTo(targets ...*region) {
	f := state.NetFailover{ServicePort: shop(), Block: state.Endpoint{Listen: 80, Port: 8080}}
	var peers []state.NetPeer
	for _, to := range targets {
		to.change(func(n *state.NetRegions, _ *state.NetService) {
			n.Peers = append(n.Peers, r.asPeer())
			n.Exports = []state.NetExport{{ServicePort: shop(), Regions: []string{r.name}}}
		})
		f.Regions, peers = append(f.Regions, to.name), append(peers, to.asPeer())
	}
	r.change(func(n *state.NetRegions, _ *state.NetService) { n.Peers, n.Failovers = peers, []state.NetFailover{f} })
}

func (r *region) asPeer() state.NetPeer {
	return state.NetPeer{Name: r.name, Authorities: [][]byte{r.ca.Certificate}, Gateways: []netip.AddrPort{r.addr}}
}

// setEndpoints makes the given loopback ports the ready endpoints of the service.
func (r *region) setEndpoints(ports ...uint16) {
	r.change(func(_ *state.NetRegions, s *state.NetService) {
		s.Endpoints = nil
		for _, port := range ports {
			s.Endpoints = append(s.Endpoints,
				state.Endpoint{AllocID: fmt.Sprint(port), Node: 1, Listen: 80, Port: int(port), Exports: "eu\nus\nap"})
		}
	})
}

// endpoint starts a TCP server and returns its port.
func endpoint(t *testing.T, serve func(*net.TCPConn)) uint16 {
	l, addr := listen(t)
	go func() {
		for {
			c, err := l.AcceptTCP()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				serve(c)
			}()
		}
	}()
	return addr.Port()
}

// echo sends a two-letter name, and then what it receives.
func echo(name string) func(*net.TCPConn) {
	return func(c *net.TCPConn) {
		_, _ = io.WriteString(c, name)
		_, _ = io.Copy(c, c)
	}
}

// pair returns two regions, of which the first fails over to an echo server in the second.
func pair(t *testing.T) (eu, us *region) {
	eu, us = newRegion(t, "eu"), newRegion(t, "us")
	us.setEndpoints(endpoint(t, echo("us")))
	eu.failOverTo(us)
	return eu, us
}

func (r *region) dial() (net.Conn, error) {
	c, err := r.Dial(r.t.Context(), &r.table.Load().Regions.Failovers[0])
	if err == nil {
		_ = c.SetDeadline(time.Now().Add(testTimeout))
		r.t.Cleanup(func() { _ = c.Close() })
	}
	return c, err
}

// reach opens a tunnel, which must lead to the echo server with the given name.
func (r *region) reach(name string) net.Conn {
	r.t.Helper()
	c, err := r.dial()
	if err != nil {
		r.t.Fatal(err)
	}
	expect(r.t, c, name)
	return c
}

func expect(t *testing.T, from io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(from, got); err != nil || string(got) != want {
		t.Fatalf("read %q, %v; want %q", got, err, want)
	}
}

func roundTrip(t *testing.T, c io.ReadWriter) {
	t.Helper()
	if _, err := io.WriteString(c, "ping"); err != nil {
		t.Fatal(err)
	}
	expect(t, c, "ping")
}
