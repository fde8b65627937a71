package agent

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/drover-io/drover/agent/server"
	"github.com/drover-io/drover/auth/trust"
)

// clusterKeys returns the keys of a "server" and a "worker" of one cluster, and of a "stranger": a server of another
// cluster that trusts the first.
func clusterKeys(t *testing.T) map[string]*trust.Member {
	t.Helper()
	keys := map[string]*trust.Member{}
	for _, name := range []string{"server", "worker", "stranger"} {
		m, err := trust.Founder(name)
		if err != nil {
			t.Fatal(err)
		}
		keys[name] = m
		m.Authorities = keys["server"].Authorities
	}

	public, err := keys["worker"].PublicKey()
	if err == nil {
		keys["worker"].Certificate, err = keys["server"].Authority.Sign(public, "worker", false)
	}
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// connectAs authenticates with m unless it is nil, and sends a first byte. It returns the connection that the listener
// then delivers to queue, or nil.
func connectAs(t *testing.T, c net.Conn, m *trust.Member, first byte, queue <-chan net.Conn) net.Conn {
	t.Helper()
	if m != nil {
		var err error
		if c, err = m.Connect(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	write(t, c, string(first))

	select {
	case accepted := <-queue:
		return accepted
	case <-time.After(time.Minute):
		return nil
	}
}

func TestPeersAreAuthenticated(t *testing.T) {
	keys := clusterKeys(t)
	for _, tt := range []struct {
		peer    string
		removed bool
		nodeID  string
		server  bool
	}{
		{"server", false, "server", true},
		{"server", true, "", false},
		{"worker", false, "worker", false},
		{"worker", true, "", false},
		{"stranger", false, "", false},
		{"plaintext", false, "", false},
	} {
		withPeerListener(t, func(t *testing.T, p *peerListener, dial func() net.Conn) {
			p.a.peerTLS.setKeys(keys["server"])
			p.a.peerTLS.setMemberCheck(func(trust.Identity) bool { return !tt.removed })

			if raft := connectAs(t, dial(), keys[tt.peer], raftByte, p.raft) != nil; raft != tt.server {
				t.Errorf("%+v: a Raft connection is accepted: %t", tt, raft)
			}

			c, ok := connectAs(t, dial(), keys[tt.peer], 'G', p.http).(identifiedConn)
			if !ok {
				t.Fatalf("%+v: the API gets no connection that requires authentication", tt)
			}
			if nodeID, isServer := c.Who(); nodeID != tt.nodeID || isServer != tt.server {
				t.Errorf("%+v: got node %q, server = %t", tt, nodeID, isServer)
			}
		})
	}
}

func TestUntrustedPeersAreDisconnected(t *testing.T) {
	keys := clusterKeys(t)
	securing := *keys["server"]
	securing.Clear = trust.ClearHeard

	for peer, want := range map[string]bool{"server": true, "worker": false, "plaintext": false} {
		withPeerListener(t, func(t *testing.T, p *peerListener, dial func() net.Conn) {
			p.a.peerTLS.setKeys(&securing)
			c := dial()
			if connectAs(t, c, keys[peer], 'G', p.http) == nil {
				t.Fatalf("%s is not accepted", peer)
			}

			p.a.peerTLS.setKeys(keys["server"])
			p.a.peerTLS.setMemberCheck(func(id trust.Identity) bool { return id.NodeID != "worker" })
			p.a.peerTLS.closeRemoved()

			_ = c.SetReadDeadline(time.Now().Add(time.Second))
			if _, err := io.ReadAll(c); errors.Is(err, os.ErrDeadlineExceeded) != want {
				t.Errorf("%s: got %v, want open = %t", peer, err, want)
			}
		})
	}
}

func TestDialVerifiesThePeer(t *testing.T) {
	keys := clusterKeys(t)
	for _, tt := range []struct {
		peer        string
		needsServer bool
		plaintext   trust.Clear
		want        bool
	}{
		{"server", true, trust.ClearRefused, true},
		{"worker", false, trust.ClearRefused, true},
		{"worker", true, trust.ClearRefused, false},
		{"stranger", false, trust.ClearRefused, false},
		{"plaintext", false, trust.ClearRefused, false},
		{"plaintext", false, trust.ClearHeard, false},
		{"plaintext", false, trust.ClearSpoken, true},
	} {
		withPeerListener(t, func(t *testing.T, p *peerListener, dial func() net.Conn) {
			p.a.peerTLS.setKeys(keys[tt.peer])
			own := *keys["worker"]
			own.Clear = tt.plaintext

			open := func(context.Context, string) (net.Conn, error) { return dial(), nil }
			if _, err := newPeerTLS(&own).dial(t.Context(), open, "peer", tt.needsServer); (err == nil) != tt.want {
				t.Errorf("%+v: got %v", tt, err)
			}
		})
	}
}

func TestServerDistrustsAnUnconfirmedWorker(t *testing.T) {
	p := &peerListener{a: &Agent{server: new(server.Server)}}
	p.a.opened.Store(true)
	c := identifiedConn{&inboundConn{claimed: trust.Identity{NodeID: "worker"}}}

	if p.mayReplicate(c) {
		t.Error("it may open a Raft connection")
	}
	if p.acceptSplice(t.Context(), c, c) == nil {
		t.Error("it may connect to other nodes through the server")
	}
}
