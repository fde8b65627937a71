package agenttest

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/network/sites/sitelink"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

const firstPeerAddr = firstPublicAddress + ":4647"

// dialFirstServer connects from a host, with TLS unless keys is nil.
func dialFirstServer(t *testing.T, from *simnet.Host, keys *trust.Member) net.Conn {
	c, err := from.Dial(t.Context(), firstPeerAddr)
	if err == nil && keys != nil {
		c, err = keys.Connect(t.Context(), c)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestSitesSpliceOnlyBetweenMembers(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		house, office := c.joinInSite("house", ""), c.joinInSite("office", "")
		workers := &workerCluster{secureCluster: c}
		houseKeys, officeKeys := workers.loadKeys(house), workers.loadKeys(office)
		splice := func(as, to *trust.Member) error {
			conn := dialFirstServer(t, house.Host, as)
			defer conn.Close()
			return sitelink.Splice(t.Context(), conn, to.NodeID)
		}

		if err := splice(houseKeys, officeKeys); err != nil {
			t.Fatal(err)
		}
		if splice(nil, officeKeys) == nil {
			t.Error("a connection without a certificate was spliced")
		}

		c.remove(c.Nodes[0], house.ID())
		if splice(houseKeys, officeKeys) == nil || splice(officeKeys, houseKeys) == nil {
			t.Error("a removed node was spliced")
		}
	})
}

// A nonce travels in plaintext, so another member may learn it.
func TestSitesVerifyWhoCallsBack(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		house, office := c.joinInSite("house", ""), c.joinInSite("office", "")
		workers := &workerCluster{secureCluster: c}
		self := house.agent.Self()
		house.Stop()

		poller, _ := api.New(api.Config{Addr: "http://" + firstPeerAddr, NodeID: self.NodeID,
			Dial: func(context.Context, string, string) (net.Conn, error) {
				return dialFirstServer(t, house.Host, workers.loadKeys(house)), nil
			}})
		defer poller.Close()
		go func() { _, _ = c.Nodes[0].API.HostStats(t.Context(), api.AgentRef{Node: self.NodeID}) }()
		calls, err := poller.NodeCalls(t.Context(), &api.CallsRequest{
			Member: api.Member{ID: self.NodeID, PeerAddr: self.PeerAddr, Site: self.Site}, Wait: 2 * time.Second,
		})
		if err != nil || len(calls.Nonces) == 0 {
			t.Fatalf("calls: %+v, %v", calls, err)
		}

		raw := dialFirstServer(t, office.Host, nil)
		defer raw.Close()
		_ = sitelink.OpenCallback(raw, calls.Nonces[len(calls.Nonces)-1]) // the handshake would fail too
		conn, err := workers.loadKeys(office).Accept(t.Context(), raw)
		if err != nil {
			t.Fatal(err)
		}
		if request, _ := io.ReadAll(conn); len(request) > 0 {
			t.Errorf("the wrong node received %q", request)
		}
	})
}

// FuzzPublicPorts sends data to the ports of a public server, which must close the connections and keep working.
func FuzzPublicPorts(f *testing.F) {
	for _, seed := range []string{
		"\x020123456789abcdef0123456789abcdef", "\x03\x02n1", "\x16\x03\x01\xff\xff", "\xf4\x01*\x0a\x01\x00\x00\x00",
		"\xf4\x03aws", "PUT /v1/node-protocol/enrol HTTP/1.1\r\nHost: x\r\nContent-Length: 99\r\n\r\n{",
	} {
		f.Add([]byte(seed))
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		inSites(t, func(t *testing.T, c *secureCluster) {
			outside := c.Net.Host("192.0.2.1")
			gossip, _ := outside.GossipTransport("192.0.2.1:4648")
			defer gossip.Shutdown()
			_, _ = gossip.WriteTo(data, firstPublicAddress+":4648")
			stream, err := gossip.DialTimeout(firstPublicAddress+":4648", time.Second)
			if err != nil {
				t.Fatal(err)
			}

			for _, conn := range []net.Conn{dialFirstServer(t, outside, nil), stream} {
				defer conn.Close()
				_ = conn.SetDeadline(time.Now().Add(61 * time.Second))
				_, _ = conn.Write(data) // the server may close first
				defer func() {
					if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
						t.Errorf("the connection to %s stays open", conn.RemoteAddr())
					}
				}()
			}
			c.WaitReady(10 * time.Second)
		})
	})
}

func TestSitesRefuseACloneWhileTheOriginalHostIsUp(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		c.joinServersInSites()
		via, original := c.Nodes[0], c.joinInSite("house", "")
		time.Sleep(5 * time.Second)
		original.Crash()

		clone := c.clone(original, original.MachineID)
		c.Net.Place(clone.Host, "house", "")
		clone.Start()
		time.Sleep(30 * time.Second)
		c.WaitStatus(via, state.NodeStatusDisconnected, 0, original)

		// It can no longer be told from a machine with a new address.
		c.Net.Kill(original.Host, simnet.Silent)
		c.WaitStatus(via, state.NodeStatusReady, 30*time.Second, clone)
	})
}

// joinFromImage adds an outbound-only worker with the machine ID "image".
func (c *secureCluster) joinFromImage() *Node {
	n := c.joinInSite("house", "")
	n.Stop()
	n.MachineID = "image"
	n.Start()
	time.Sleep(5 * time.Second)
	return n
}

func TestSitesRefuseACloneInAnotherNetwork(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		original := c.joinFromImage()

		clone := c.clone(original, original.MachineID)
		c.Net.Place(clone.Host, "cabin", "")
		wantRefused(t, clone)
		original.Stop()
		wantRefused(t, clone)
	})
}

func TestSitesRefuseADistantCloneOfAStoppedAgent(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		via, original := c.Nodes[0], c.joinFromImage()
		original.Crash()

		clone, moved := c.clone(original, "image"), c.clone(original, "image")
		c.Net.Place(clone.Host, "cabin", "")
		wantRefused(t, clone)
		c.WaitStatus(via, state.NodeStatusDisconnected, 30*time.Second, original)

		// A machine that boots in another network needs no consent.
		c.Net.Kill(original.Host, simnet.Silent)
		c.Net.Place(moved.Host, "cabin", "")
		moved.Start()
		c.WaitStatus(via, state.NodeStatusReady, 30*time.Second, moved)
	})
}

func TestSitesCheckACloneThatStartsWithoutALeader(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		server, original := c.Nodes[0], c.joinFromImage()
		original.Crash()
		clone, moved := c.clone(original, "image"), c.clone(original, "image")

		startWithoutLeader := func(n *Node) {
			server.Stop()
			c.Net.Place(n.Host, "cabin", "")
			n.Start()
			n.Stop() // a restart does not skip the check
			n.Start()
			server.Start()
		}

		startWithoutLeader(clone)
		c.Eventually(30*time.Second, func() error { return clone.checkExitedWith("drover node adopt") })
		clone.Die()
		c.WaitStatus(server, state.NodeStatusDisconnected, time.Minute, original)

		c.Net.Kill(original.Host, simnet.Silent)
		startWithoutLeader(moved)
		c.WaitStatus(server, state.NodeStatusReady, 30*time.Second, moved)
	})
}

func TestSitesVerifyAChangedLocation(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		c.joinInSite("house", "")
		first, second := c.joinInSite("cabin", ""), c.joinInSite("cabin", "")
		restart := func(n *Node, name, public string) {
			n.Stop()
			n.location = site.Location{Site: name, PublicAddress: public}
			n.Start()
		}
		refused := func() error { return first.checkExitedWith("--site cabin --public-address none") }

		restart(first, "house", "")
		c.Eventually(20*time.Second, refused)
		restart(first, "cabin", "192.0.2.9")
		c.Eventually(20*time.Second, refused)

		for _, n := range []*Node{first, second} {
			restart(n, "renamed", "none")
			c.Eventually(30*time.Second, func() error { return c.reaches(c.Nodes[0], n) })
		}
	})
}
