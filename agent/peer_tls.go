package agent

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/drover-io/drover/api"
	apiserver "github.com/drover-io/drover/api/server"
	"github.com/drover-io/drover/trust"
)

// guard encrypts what agents say to each other, and knows who they are. In a cluster that is open it has no keys, and
// passes connections on as they are.
type guard struct {
	mu     sync.Mutex
	member *trust.Member             // nil in an open cluster; replaced as a whole
	trusts func(trust.Identity) bool // whether a member still belongs; nil while nobody can say
	inside map[*insideConn]struct{}
}

func newGuard(m *trust.Member) *guard { return &guard{member: m, inside: map[*insideConn]struct{}{}} }

// insideConn is a connection that another agent opened.
type insideConn struct {
	*peekedConn
	g     *guard
	clear bool
	shown trust.Identity // by its certificate
	who   trust.Identity // shown, while the cluster counts it among its members; else a stranger
	once  sync.Once
}

// Close closes the connection.
func (c *insideConn) Close() error {
	c.once.Do(func() {
		c.g.mu.Lock()
		defer c.g.mu.Unlock()
		delete(c.g.inside, c)
	})
	return c.peekedConn.Close()
}

// knownConn is one whose other end has shown who it is, or has not although it must.
type knownConn struct{ *insideConn }

var _ apiserver.Identified = knownConn{}

// Who is the node at the other end, "" for a stranger, and whether it is a server.
func (c knownConn) Who() (nodeID string, server bool) { return c.who.NodeID, c.who.Server }

// keys are this agent's; nil in an open cluster.
func (g *guard) keys() *trust.Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.member
}

// take has the agent speak by other keys from now on.
func (g *guard) take(m *trust.Member) {
	g.mu.Lock()
	g.member = m
	var late []*insideConn
	for c := range g.inside {
		if c.clear && m.Clear == trust.ClearRefused {
			late = append(late, c)
		}
	}
	g.mu.Unlock()
	for _, c := range late {
		closeQuietly(c)
	}
}

// accept answers another agent's first bytes, which are a TLS handshake. Who does not belong any more is a stranger.
func (g *guard) accept(ctx context.Context, raw net.Conn) (knownConn, error) {
	m := g.keys()
	if m == nil {
		return knownConn{}, errors.New("this agent has no keys yet")
	}
	sealed, err := m.Accept(ctx, raw)
	if err != nil {
		return knownConn{}, err
	}
	c := &insideConn{peekedConn: &peekedConn{Conn: sealed, r: bufio.NewReaderSize(sealed, 4096)}, g: g,
		shown: sealed.Peer, who: sealed.Peer}
	g.mu.Lock()
	trusts := g.trusts
	g.inside[c] = struct{}{}
	g.mu.Unlock()
	if trusts != nil && c.who.Member() && !trusts(c.who) {
		c.who = trust.Identity{}
	}
	return knownConn{c}, nil
}

// acceptClear takes a connection in the clear. Where that is over, its other end is a stranger: the answer says so.
func (g *guard) acceptClear(raw *peekedConn) net.Conn {
	c := &insideConn{peekedConn: raw, g: g}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside[c] = struct{}{}
	if g.member != nil && g.member.Clear == trust.ClearRefused {
		return knownConn{c}
	}
	c.clear = true
	return c
}

// heed takes somebody's word for who belongs.
func (g *guard) heed(trusts func(trust.Identity) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.trusts = trusts
}

// expel ends the connections of members that were removed.
func (g *guard) expel() {
	g.mu.Lock()
	trusts := g.trusts
	var members []*insideConn
	for c := range g.inside {
		if c.shown.Member() {
			members = append(members, c)
		}
	}
	g.mu.Unlock()
	for _, c := range members {
		if trusts != nil && !trusts(c.shown) {
			closeQuietly(c)
		}
	}
}

// dialPeer connects to another agent.
func (a *Agent) dialPeer(ctx context.Context, addr string) (net.Conn, error) {
	return a.guard.dial(ctx, a.network, addr, false)
}

// dialServer connects to another agent that must be a server: what others answer is believed, and obeyed.
func (a *Agent) dialServer(ctx context.Context, addr string) (net.Conn, error) {
	return a.guard.dial(ctx, a.network, addr, true)
}

// identifyPeer returns the ID of the member that listens at a peer address.
func (a *Agent) identifyPeer(ctx context.Context, addr string) (string, error) {
	c, err := a.dialPeer(ctx, addr)
	if err != nil {
		return "", err
	}
	defer closeQuietly(c)
	if proven, ok := c.(*trust.Conn); ok {
		return proven.Peer.NodeID, nil
	}
	return "", fmt.Errorf("the agent at %s has shown no certificate", addr)
}

// checkTransfer asks the leader whether another node may read a volume or an ephemeral disk of this one.
func (a *Agent) checkTransfer(ctx context.Context, req *api.DataTransferRequest) (allowed bool, err error) {
	err = a.peers.Each(ctx, func(ctx context.Context, server *api.Client) error {
		got, err := server.CheckTransfer(ctx, req)
		if e := new(api.Error); errors.As(err, &e) && e.Code == api.CodeNoRoute {
			allowed = true // servers of level 3 let every member read, and moves must work during an upgrade
			return nil
		}
		allowed = err == nil && got.Allowed
		return err
	})
	return allowed, err
}

func (g *guard) dial(ctx context.Context, network Network, addr string, server bool) (net.Conn, error) {
	raw, err := network.Dial(ctx, addr)
	m := g.keys()
	if err != nil || m == nil {
		return raw, err
	}
	c, err := connect(ctx, m, raw, server)
	if err == nil {
		return c, nil
	}
	closeQuietly(raw)
	if m.Clear == trust.ClearSpoken { // the other end may not have its keys yet
		return network.Dial(ctx, addr)
	}
	return nil, err
}

func connect(ctx context.Context, m *trust.Member, raw net.Conn, server bool) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, firstByteTimeout)
	defer cancel()
	c, err := m.Connect(ctx, raw)
	if err == nil && server && !c.Peer.Server {
		err = fmt.Errorf("node %s answers at %s: it is no server", c.Peer.NodeID, raw.RemoteAddr())
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}
