package edge

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

// regionView returns the view of a region's only node, and the peer that describes it.
func regionView(n *node, name string) (View, state.NetPeer) {
	public, key, _ := ed25519.GenerateKey(rand.Reader)
	template := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	var ca regions.CertIssuer
	ca.Key, _ = x509.MarshalPKCS8PrivateKey(key)
	ca.Certificate, _ = x509.CreateCertificate(rand.Reader, template, template, public, key)

	nodeKey, nodePublic, _ := regions.NewKey()
	chain, err := ca.Issue(regions.Identity{Role: regions.Gateway, Region: name, NodeID: "n1"}, nodePublic,
		time.Now())
	if err != nil {
		n.t.Fatal(err)
	}

	v := View{Table: ingressTable(n.t), NodeID: "n1", Credentials: &regions.Credentials{Key: nodeKey, Chain: chain}}
	v.Table.Nodes[0].ID, v.Table.Services[0].Endpoints[0].Listen = "n1", 80
	v.Table.Services[0].Endpoints[0].Exports = "eu"
	return v, state.NetPeer{Name: name, Authorities: [][]byte{ca.Certificate},
		Gateways: []netip.AddrPort{n.cfg.gatewayAddr().addr}}
}

func withRegions(v View, r state.NetRegions) View {
	v.Table = new(*v.Table)
	v.Table.Regions = &r
	return v
}

func reports(problem func() bool) func() error {
	return func() error {
		if !problem() {
			return errors.New("it is not reported")
		}
		return nil
	}
}

func TestFailoverBetweenEdges(t *testing.T) {
	tier.Slow(t, "takes about 5 seconds")
	t.Parallel()
	eu, us := newNode(t, 71), newNode(t, 72)
	euView, euPeer := regionView(eu, "eu")
	usView, usPeer := regionView(us, "us")
	web := state.ServicePort{Namespace: "default", Name: "web", Port: 80}

	euView.Table.Services[0].Endpoints = nil
	failingOver := withRegions(euView, state.NetRegions{Peers: []state.NetPeer{usPeer},
		Failovers: []state.NetFailover{{ServicePort: web, Regions: []string{"us"}}}})
	exporting := withRegions(usView, state.NetRegions{Peers: []state.NetPeer{euPeer},
		Exports: []state.NetExport{{ServicePort: web, Regions: []string{"eu"}}}})

	busy, err := net.Listen("tcp", us.cfg.gatewayAddr().addr.String())
	if err != nil {
		t.Fatal(err)
	}
	caller, stopCaller := eu.startAgentWithView(failingOver)
	gateway, stopGateway := us.startAgentWithView(exporting)
	us.waitFor("the port is busy", reports(func() bool { return gateway.GatewayProblem() != "" }))
	eu.waitFor("the failover fails", reports(func() bool { return caller.FailoverProblems()["us"] != nil }))
	if problem := gateway.WebProblem() + caller.GatewayProblem(); problem != "" {
		t.Errorf("unrelated problem: %s", problem)
	}

	us.waitFor("the edge has the view with the credentials", us.get("http"))
	_ = busy.Close()
	stopGateway() // a new agent retries the port at once
	exporting.Credentials = nil
	gateway, _ = us.startAgentWithView(exporting)
	eu.waitFor("requests fail over", eu.get("https"))

	stopCaller()
	if err := eu.get("http")(); err != nil {
		t.Errorf("without an agent: %v", err)
	}

	gateway.Tell(withRegions(usView, state.NetRegions{}))
	us.waitFor("the port closes", func() error {
		if gateway.childHolds(us.cfg.gatewayAddr()) || eu.get("http")() == nil {
			return errors.New("it is still served")
		}
		return nil
	})
}

// TestRegionSocketsShareTheirPort runs in the tests' own network namespace.
func TestRegionSocketsShareTheirPort(t *testing.T) {
	cfg := Config{Addr: netip.MustParseAddrPort("127.80.0.73:53")}
	view := View{NodeID: "n1", Table: &state.NetTable{Nodes: []state.NetNode{{ID: "n1"}}}}
	open := socketSet{cfg.dnsAddrs()[0]: new(os.File)}
	if got := cfg.regionSockets(view, open); got != nil {
		t.Errorf("without peers, the sockets %v are wanted", got)
	}

	view = withRegions(view,
		state.NetRegions{Exports: make([]state.NetExport, 1), Failovers: make([]state.NetFailover, 1)})
	wanted := cfg.regionSockets(view, open)
	if want := []listenAddr{cfg.gatewayAddr(), cfg.failoverAddr()}; !slices.Equal(wanted, want) {
		t.Fatalf("the sockets %v are wanted, not %v", wanted, want)
	}
	for _, addr := range wanted {
		f, err := addr.open()
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if got, err := socketAddr(f); got != addr || err != nil {
			t.Errorf("socket %s is identified as %s: %v", addr, got, err)
		}
	}

	view.Table.Nodes[0].Site = "office"
	if got := fmt.Sprint(cfg.regionSockets(view, open)); got != fmt.Sprint(wanted[1:]) {
		t.Errorf("without a public address, the sockets %s are wanted", got)
	}
}
