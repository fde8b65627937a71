package agenttest

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

// withTwoRegions runs a test with the unpaired regions eu, whose other nodes are not started, and us, of one server.
// Only us can run containers.
func withTwoRegions(t *testing.T, f func(t *testing.T, eu *secureCluster, us *Cluster)) {
	inSecureBubble(t, func(t *testing.T, eu *secureCluster) {
		us := New(t, t.TempDir(), Options{Clients: 1, Idle: true, Net: eu.Net, Subnet: "10.7.0",
			Drivers:    []string{"fake", "containerd"},
			Membership: func(int) *agent.Membership { return &agent.Membership{} }})
		us.Nodes[0].Region = "us"
		us.Nodes[0].Start()
		defer us.Nodes[0].Stop() // closing the cluster would also close the network

		us.allowAll()
		us.WaitReady(time.Minute)
		f(t, eu, us)
	}, createdInEU)
}

func (c *Cluster) regionView() (view *api.RegionView) {
	c.t.Helper()
	c.Eventually(time.Minute, func() (err error) {
		if c.Leader() == nil {
			return api.ErrNotLeader
		}
		view, _, err = c.Leader().API.Region(c.t.Context(), api.QueryOptions{})
		return err
	})
	return view
}

func (c *Cluster) addPeer(name string, req api.PairRequest) error {
	_, err := c.Leader().API.PairRegion(c.t.Context(), name, &req, api.WriteOptions{})
	return err
}

func (c *Cluster) pairWith(other *Cluster) {
	c.t.Helper()
	for _, sides := range [][2]*Cluster{{c, other}, {other, c}} {
		view := sides[1].regionView()
		if err := sides[0].addPeer(view.Name, view.Pairing); err != nil {
			c.t.Fatal(err)
		}
	}

	c.awaitPeer(state.PeerConnected, -1)
	other.awaitPeer(state.PeerConnected, -1)
}

// checkPeer checks the status of the only peer and, unless ready is negative, the number of its ready ports.
func (c *Cluster) checkPeer(status state.PeerStatus, ready int) error {
	peers := c.regionView().Peers
	if len(peers) != 1 || peers[0].Status != status || ready >= 0 && peers[0].Ready != ready {
		return fmt.Errorf("the peers are %+v, want one that is %s with %d ready ports", peers, status, ready)
	}
	return nil
}

func (c *Cluster) awaitPeer(status state.PeerStatus, ready int) time.Duration {
	c.t.Helper()
	return c.Eventually(time.Minute, func() error { return c.checkPeer(status, ready) })
}

// runShop runs a service with two ports. Both fail over, but only 8080 is exported.
func (c *Cluster) runShop(count int) {
	c.t.Helper()
	both := []string{"eu", "us"}
	j := Job("shop", count)
	j.TaskGroups[0].Services = []state.Service{
		{Name: "shop", Provider: "nomad", PortLabel: "8080", Failover: both, Export: both},
		{Name: "shop", Provider: "nomad", PortLabel: "9090", Failover: both},
	}
	if err := c.Run(c.Leader(), j); err != nil {
		c.t.Fatal(err)
	}
}

// awaitTargets waits until each running node has the given failovers, as in "8080:[us] 9090:[]".
func (c *Cluster) awaitTargets(want string) time.Duration {
	c.t.Helper()
	shop := state.ServiceKey{Namespace: "default", Name: "shop"}
	return c.Eventually(time.Minute, func() error {
		for _, n := range slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return !n.Running() }) {
			var got []string
			for _, f := range n.agent.NetTable().Regions.FailoversOf(shop) {
				got = append(got, fmt.Sprintf("%d:%v", f.Port, f.Regions))
			}
			if strings.Join(got, " ") != want {
				return fmt.Errorf("%s has the failovers %q, want %q", n.Name, got, want)
			}
		}
		return nil
	})
}

// awaitReport waits until the overview has a problem or a warning of a kind whose summary or cause contains text.
func (c *Cluster) awaitReport(kind, text string) {
	c.t.Helper()
	c.Eventually(30*time.Second, func() error {
		o, err := c.Leader().API.Overview(c.t.Context())
		if err != nil {
			return err
		}

		all := slices.Concat(o.Problems, o.Warnings)
		matches := func(p state.Problem) bool { return p.Kind == kind && strings.Contains(p.What+" "+p.Why, text) }
		if !slices.ContainsFunc(all, matches) {
			return fmt.Errorf("no report of kind %s has %q: %+v", kind, text, all)
		}
		return nil
	})
}

func TestPeersFollowExports(t *testing.T) {
	withTwoRegions(t, func(t *testing.T, eu *secureCluster, us *Cluster) {
		eu.joinAll()
		eu.pairWith(us)

		us.runShop(1)
		us.WaitRunning(us.Leader(), "shop", 1, time.Minute)
		eu.Always(3*time.Second, func() error { return eu.checkPeer(state.PeerConnected, 0) }) // eu has no failover

		eu.runShop(0)
		if took := eu.awaitTargets("8080:[us] 9090:[]"); took > 3*time.Second {
			t.Errorf("the nodes learned of the export after %s", took)
		}
		eu.awaitReport(state.ProblemFailover, "Port 8080 fails over to region us. Port 9090 cannot fail over")

		service, err := eu.Leader().API.FindService(t.Context(), "shop", api.QueryOptions{})
		want := []api.ServiceFailover{{Port: 8080, Region: "us"}, {Port: 9090}}
		if err != nil || !slices.Equal(service.Failovers, want) {
			t.Errorf("the service has the failovers %+v (%v), want %+v", service.Failovers, err, want)
		}

		eu.awaitReport(state.ProblemRegion, "exported services have no gateway")
		if got := us.regionView().Peers[0].Gateways; got != 0 {
			t.Errorf("eu has offered %d gateways, but its nodes have no edge process", got)
		}

		t.Log("pairing again and a new leader change nothing")
		eu.pairWith(us)
		eu.Leader().Die()
		eu.Always(20*time.Second, func() error { return eu.checkPeer(state.PeerConnected, 1) })
		us.awaitPeer(state.PeerConnected, 0)

		us.runShop(0)
		if took := eu.awaitTargets("8080:[] 9090:[]"); took > 3*time.Second {
			t.Errorf("the nodes learned that the export is not ready after %s", took)
		}
		us.runShop(1)
		eu.awaitTargets("8080:[us] 9090:[]")

		t.Log("the gateways of an unreachable region stay in use")
		us.Nodes[0].Crash()
		eu.awaitPeer(state.PeerUnreachable, 1)
		eu.awaitReport(state.ProblemRegion, "region is unreachable")
		us.Nodes[0].Restart()
		eu.awaitPeer(state.PeerConnected, 1)

		t.Log("one side unpairs alone")
		us.regionView()
		if _, err := us.Leader().API.UnpairRegion(t.Context(), "eu", api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		eu.awaitPeer(state.PeerRefused, 0)
		eu.awaitTargets("8080:[] 9090:[]")
		eu.awaitReport(state.ProblemRegion, "must be paired again")
	})
}

// TestAmbiguousPortStaysLocal adds a public route to the name and port under which another job exports a private
// backend. Neither region may then connect the two.
func TestAmbiguousPortStaysLocal(t *testing.T) {
	withTwoRegions(t, func(t *testing.T, eu *secureCluster, us *Cluster) {
		eu.pairWith(us)
		us.runShop(1)
		eu.runShop(0)
		eu.awaitTargets("8080:[us] 9090:[]")

		public := Job("public", 0)
		public.TaskGroups[0].Services = []state.Service{{
			Name: "shop", Provider: "nomad", PortLabel: "8080", Failover: []string{"eu", "us"},
			Ingress: &state.Ingress{Hosts: []string{"shop.example.com"}},
		}}

		if err := eu.Run(eu.Leader(), public); err != nil {
			t.Fatal(err)
		}
		eu.awaitTargets("8080:[] 8080:[] 9090:[]")
		eu.awaitReport(state.ProblemRegion, "different routes share port 8080")

		if err := us.Run(us.Leader(), public); err != nil {
			t.Fatal(err)
		}
		eu.awaitPeer(state.PeerConnected, 0)
	})
}

// TestRouteFailsOverOnlyToItsOwnBlock gives each region a different job for one name and port, so that neither sees
// an ambiguous port.
func TestRouteFailsOverOnlyToItsOwnBlock(t *testing.T) {
	withTwoRegions(t, func(t *testing.T, eu *secureCluster, us *Cluster) {
		run := func(c *Cluster, id string, count int, hosts ...string) {
			both := []string{"eu", "us"}
			s := state.Service{Name: "shop", Provider: "nomad", PortLabel: "8080", Failover: both, Export: both}
			if len(hosts) > 0 {
				s.Ingress = &state.Ingress{Hosts: hosts}
			}

			j := Job(id, count)
			j.TaskGroups[0].Services = []state.Service{s}
			if err := c.Run(c.Leader(), j); err != nil {
				t.Fatal(err)
			}
		}

		eu.pairWith(us)
		run(us, "private", 1)
		run(eu.Cluster, "public", 0)
		eu.awaitTargets("8080:[us]")

		run(eu.Cluster, "public", 0, "shop.example.com")
		eu.awaitTargets("8080:[]")
		eu.awaitReport(state.ProblemRegion, "A different service block exports port 8080")

		run(us, "private", 1, "shop.example.com")
		eu.awaitTargets("8080:[us]")
	})
}

func TestPairingIsChecked(t *testing.T) {
	withTwoRegions(t, func(t *testing.T, eu *secureCluster, us *Cluster) {
		own := eu.regionView().Pairing
		for _, tt := range []struct {
			name, want string
			change     func(*api.PairRequest)
		}{
			{"eu", "both clusters have that name", func(*api.PairRequest) {}},
			{"us", "with itself", func(r *api.PairRequest) { *r = own }},
			{"us", "not signed by the CA", func(r *api.PairRequest) { r.Authority = own.Authority }},
			{"us", "not a CA certificate", func(r *api.PairRequest) { r.Authority = []byte("x") }},
			{"us", "cannot reach", func(r *api.PairRequest) { r.Servers = []string{"10.7.0.1:1"} }},
			{"us", "IP address with a port", func(r *api.PairRequest) { r.Servers = []string{"us.example"} }},
			{"us", "https://host:port", func(r *api.PairRequest) { r.URL = "javascript:alert(1)" }},
		} {
			req := us.regionView().Pairing
			tt.change(&req)
			if err := eu.addPeer(tt.name, req); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want an error with %q", err, tt.want)
			}
		}

		check := us.regionView().Pairing
		check.Check = true
		if err := eu.addPeer("us", check); err != nil || len(eu.regionView().Peers) > 0 {
			t.Errorf("a check returned %v and stored %+v", err, eu.regionView().Peers)
		}

		eu.pairWith(us)
		_, err := eu.Leader().API.RenameRegion(t.Context(), &api.RenameRegionRequest{Name: "x"}, api.WriteOptions{})
		if err == nil || !strings.Contains(err.Error(), "unpair") {
			t.Errorf("renaming a paired region returned %v", err)
		}
	})
}

func TestPeersFollowCARotations(t *testing.T) {
	tier.Slow(t, "takes about 5 seconds")
	withTwoRegions(t, func(t *testing.T, eu *secureCluster, us *Cluster) {
		eu.pairWith(us)
		us.runShop(1)
		eu.runShop(0)
		eu.awaitPeer(state.PeerConnected, 1)

		rotate := func(distrust bool) {
			req := &api.RotateRequest{Distrust: distrust}
			if _, err := us.Leader().API.RotateKeys(t.Context(), req, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		for range 3 {
			rotate(false)
			eu.Always(20*time.Second, func() error {
				if err := us.checkPeer(state.PeerConnected, 0); err != nil {
					return err
				}
				return eu.checkPeer(state.PeerConnected, 1)
			})
			us.Eventually(3*time.Minute, func() error { return us.checkSecured(us.Nodes[0], "") })
		}

		rotate(true)
		eu.awaitPeer(state.PeerUntrusted, 0)
		us.awaitPeer(state.PeerRefused, 0)
		if got := eu.Nodes[0].agent.NetTable().Regions.Peer("us").Authorities; len(got) > 0 {
			t.Errorf("eu still trusts %d CAs of us", len(got))
		}

		us.Eventually(3*time.Minute, func() error { return us.checkSecured(us.Nodes[0], "") })
		eu.pairWith(us)
		eu.awaitPeer(state.PeerConnected, 1)
	})
}

// TestPeerGetsOnlyExports connects to eu with everything that the CA of us can sign.
func TestPeerGetsOnlyExports(t *testing.T) {
	withTwoRegions(t, func(t *testing.T, eu *secureCluster, us *Cluster) {
		eu.pairWith(us)
		keys, err := trust.Load(us.Nodes[0].Dir)
		if err != nil {
			t.Fatal(err)
		}

		issue := func(role regions.Role, region string) regions.Credentials {
			private, public, _ := regions.NewKey()
			issuer := regions.CertIssuer{Certificate: keys.Authority.Certificate, Key: keys.Authority.Key}
			chain, err := issuer.Issue(regions.Identity{Role: role, Region: region, NodeID: "n"}, public, time.Now())
			if err != nil {
				t.Fatal(err)
			}
			return regions.Credentials{Key: private, Chain: chain}
		}

		succeeds := func(with regions.Credentials, path string) bool {
			cert, certErr := with.TLS()
			raw, err := us.Nodes[0].Host.Dial(t.Context(), "10.0.0.1:4647")
			if err != nil || certErr != nil {
				t.Fatal(err, certErr)
			}
			defer raw.Close()

			c := tls.Client(raw, &tls.Config{Certificates: []tls.Certificate{*cert}, InsecureSkipVerify: true})
			fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: eu\r\n\r\n", path)
			res, err := http.ReadResponse(bufio.NewReader(c), nil)
			return err == nil && res.StatusCode == http.StatusOK
		}

		const exports = "/v1/region/exports"
		reader := issue(regions.Reader, "us")
		if !succeeds(reader, exports) {
			t.Error("the leader of us cannot read the exports")
		}

		others := map[string]regions.Credentials{
			"a server":  {Key: keys.Key, Chain: [][]byte{keys.Certificate, keys.Authority.Certificate}},
			"a gateway": issue(regions.Gateway, "us"), "a reader of eu": issue(regions.Reader, "eu"),
		}
		for name, with := range others {
			if succeeds(with, exports) || succeeds(with, "/v1/jobs") {
				t.Errorf("the certificate of %s is accepted", name)
			}
		}
		if succeeds(reader, "/v1/jobs") || succeeds(reader, "/v1/region") {
			t.Error("a peer can use the API")
		}

		if _, err := eu.Leader().API.UnpairRegion(t.Context(), "us", api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if succeeds(reader, exports) {
			t.Error("us can read the exports after unpair")
		}
	})
}

// faultyPeer is a server of region us whose responses the test chooses.
type faultyPeer struct {
	keys     *trust.Member
	respond  atomic.Pointer[func(w io.Writer)]
	requests atomic.Int64
}

// pairFaultyPeer starts a faultyPeer, which runs until stop is called.
func (c *Cluster) pairFaultyPeer() (p *faultyPeer, stop func()) {
	keys, keysErr := trust.Founder("peer")
	l, err := c.Net.Host("10.7.0.1").Listen(c.t.Context(), ":4647")
	if err != nil || keysErr != nil {
		c.t.Fatal(err, keysErr)
	}

	p = &faultyPeer{keys: keys}
	p.respond.Store(new(func(io.Writer) {}))

	var wg sync.WaitGroup
	wg.Go(func() {
		for raw, err := l.Accept(); err == nil; raw, err = l.Accept() {
			wg.Go(func() {
				defer raw.Close()
				_ = raw.SetDeadline(time.Now().Add(30 * time.Second))
				if conn, err := keys.Accept(c.t.Context(), raw); err == nil {
					_, _ = http.ReadRequest(bufio.NewReader(conn))
					p.requests.Add(1)
					(*p.respond.Load())(conn)
					_, _ = io.Copy(io.Discard, conn)
				}
			})
		}
	})

	req := api.PairRequest{
		ClusterID: "other", Servers: []string{"10.7.0.1:4647"}, Authority: keys.Authority.Certificate,
	}
	if err := c.addPeer("us", req); err != nil {
		c.t.Fatal(err)
	}
	return p, func() {
		_ = l.Close()
		wg.Wait()
	}
}

// send makes the peer respond with valid exports, of which change may replace fields.
func (p *faultyPeer) send(change func(fields map[string]any)) {
	p.respond.Store(new(func(w io.Writer) {
		fields := map[string]any{
			"Region": "us", "Authority": p.keys.Authority.Certificate, "Gateways": []string{"10.7.0.1"},
			"Ready": []state.ServicePort{{Namespace: "default", Name: "shop", Port: 8080}, {Name: "unknown"}},
		}
		change(fields)
		body, _ := json.Marshal(fields)
		fmt.Fprintf(w, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	}))
}

func TestFaultyPeerHarmsNothing(t *testing.T) {
	tier.Slow(t, "takes about 5 seconds")
	inSecureBubble(t, func(t *testing.T, eu *secureCluster) {
		eu.WaitReady(time.Minute)
		eu.runShop(0)
		peer, stop := eu.pairFaultyPeer()
		defer stop()

		peer.send(func(f map[string]any) {
			f["Gateways"] = []string{"127.0.0.1", "169.254.1.1", "0.0.0.0", "10.7.0.1"}
			f["Servers"] = []string{"127.0.0.1:22", "host:1"}
		})
		eu.awaitPeer(state.PeerConnected, 1)
		if got := eu.regionView().Peers[0]; got.Gateways != 1 || !slices.Equal(got.Servers, []string{"10.7.0.1:4647"}) {
			t.Errorf("the peer is %+v, want only its routable addresses", got)
		}

		for want, fault := range map[string]func(){
			"exceeds 1 MiB":     func() { peer.send(func(f map[string]any) { f["X"] = strings.Repeat("x", 1<<20) }) },
			"exceeds its limit": func() { peer.send(func(f map[string]any) { f["Servers"] = make([]string, 17) }) },
			"from region":       func() { peer.send(func(f map[string]any) { f["Region"] = "\x1b[2Jeu" }) },
			"deadline exceeded": func() {
				peer.respond.Store(new(func(w io.Writer) { fmt.Fprint(w, "HTTP/1.1 200 OK\r\n\r\n{") }))
			},
		} {
			fault()
			eu.awaitPeer(state.PeerUnreachable, 1)
			if got := eu.regionView().Peers[0].Message; !strings.Contains(got, want) || strings.Contains(got, "\x1b") {
				t.Errorf("the message is %q, want one with %q", got, want)
			}

			peer.send(func(map[string]any) {})
			eu.awaitPeer(state.PeerConnected, 1)
		}

		t.Log("every response differs")
		peer.send(func(f map[string]any) { f["Revoked"] = []int64{peer.requests.Load()} })
		index := func() uint64 {
			_, meta, _ := eu.Leader().API.Region(t.Context(), api.QueryOptions{})
			return meta.Index
		}

		entries, requests := index(), peer.requests.Load()
		time.Sleep(time.Minute)
		entries, requests = index()-entries, peer.requests.Load()-requests
		if entries < 30 || entries > 70 || requests > 125 {
			t.Errorf("a minute had %d log entries and %d requests, want about 60 and 120", entries, requests)
		}
	}, createdInEU)
}

func TestRestartedServerDoesNotRefuseItsPeer(t *testing.T) {
	withTwoRegions(t, func(t *testing.T, eu *secureCluster, us *Cluster) {
		eu.joinAll()
		eu.pairWith(us)
		for _, n := range eu.Nodes {
			n.Crash()
		}
		us.awaitPeer(state.PeerUnreachable, -1)

		eu.Nodes[0].Restart() // without a quorum, it cannot apply the entry that paired it
		us.Always(time.Minute, func() error { return us.checkPeer(state.PeerUnreachable, -1) })

		for _, n := range eu.Nodes[1:] {
			n.Restart()
		}
		us.awaitPeer(state.PeerConnected, -1)
	})
}

// After a rollback, a server of level 5 refuses its peers while it starts. They must still be ignoring failures then.
func TestPeerIgnoresShortRestart(t *testing.T) {
	withTwoRegions(t, func(t *testing.T, eu *secureCluster, us *Cluster) {
		eu.pairWith(us)
		for phase := range 5 { // of the long poll
			time.Sleep(time.Duration(20+phase) * time.Second)
			us.Nodes[0].Stop()
			eu.Always(4*time.Second, func() error { return eu.checkPeer(state.PeerConnected, -1) })
			us.Nodes[0].Restart()
		}
	})
}
