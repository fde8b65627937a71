package agent

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/multiplex"
)

// peerTLS encrypts and authenticates connections between agents. In an open cluster it has no keys and passes
// connections through unchanged.
type peerTLS struct {
	mu       sync.Mutex
	member   *trust.Member             // nil in an open cluster; replaced, never modified
	isMember func(trust.Identity) bool // reports whether a peer is still a member; nil until it is set
	inbound  map[*inboundConn]struct{}
}

func newPeerTLS(m *trust.Member) *peerTLS {
	return &peerTLS{member: m, inbound: map[*inboundConn]struct{}{}}
}

// inboundConn is a connection that another agent opened.
type inboundConn struct {
	*peekedConn
	owner     *peerTLS
	plaintext bool
	claimed   trust.Identity // identity in the peer's certificate
	verified  trust.Identity // equal to claimed if the peer is still a member, and zero otherwise
	once      sync.Once
}

// Close closes the connection.
func (c *inboundConn) Close() error {
	c.once.Do(func() {
		c.owner.mu.Lock()
		defer c.owner.mu.Unlock()
		delete(c.owner.inbound, c)
	})
	return c.peekedConn.Close()
}

// identifiedConn is an inbound connection that requires authentication. Its identity is zero if the peer has not
// authenticated.
type identifiedConn struct{ *inboundConn }

var _ apiserver.Identified = identifiedConn{}

// Who returns the peer's node ID, or "" if it is not a member, and whether the peer is a server.
func (c identifiedConn) Who() (nodeID string, server bool) {
	return c.verified.NodeID, c.verified.Server
}

// keys returns this agent's keys, or nil in an open cluster.
func (p *peerTLS) keys() *trust.Member {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.member
}

// setKeys switches to new keys and closes plaintext connections if they are no longer allowed.
func (p *peerTLS) setKeys(m *trust.Member) {
	p.mu.Lock()
	p.member = m
	var plaintext []*inboundConn
	for c := range p.inbound {
		if c.plaintext && m.Clear == trust.ClearRefused {
			plaintext = append(plaintext, c)
		}
	}
	p.mu.Unlock()
	for _, c := range plaintext {
		closeQuietly(c)
	}
}

// accept performs the server side of a TLS handshake. A peer that is no longer a member gets a zero identity.
func (p *peerTLS) accept(ctx context.Context, raw net.Conn) (identifiedConn, error) {
	m := p.keys()
	if m == nil {
		return identifiedConn{}, errors.New("this agent has no keys yet")
	}
	tlsConn, err := m.Accept(multiplex.Request(ctx), raw)
	if err != nil {
		return identifiedConn{}, err
	}
	c := &inboundConn{peekedConn: &peekedConn{Conn: tlsConn, r: bufio.NewReaderSize(tlsConn, 4096)}, owner: p,
		claimed: tlsConn.Peer, verified: tlsConn.Peer}
	p.mu.Lock()
	isMember := p.isMember
	p.inbound[c] = struct{}{}
	p.mu.Unlock()
	if isMember != nil && c.verified.Member() && !isMember(c.verified) {
		c.verified = trust.Identity{}
	}
	return identifiedConn{c}, nil
}

// acceptPlaintext registers an unencrypted connection. If plaintext is no longer allowed, the peer gets a zero
// identity, so that the API rejects it with an explanation.
func (p *peerTLS) acceptPlaintext(raw *peekedConn) net.Conn {
	c := &inboundConn{peekedConn: raw, owner: p}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inbound[c] = struct{}{}
	if p.member != nil && p.member.Clear == trust.ClearRefused {
		return identifiedConn{c}
	}
	c.plaintext = true
	return c
}

// setMemberCheck sets the function that decides whether a peer is still a member.
func (p *peerTLS) setMemberCheck(isMember func(trust.Identity) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isMember = isMember
}

// closeRemoved closes the connections of removed members.
func (p *peerTLS) closeRemoved() {
	p.mu.Lock()
	isMember := p.isMember
	var members []*inboundConn
	for c := range p.inbound {
		if c.claimed.Member() {
			members = append(members, c)
		}
	}
	p.mu.Unlock()
	for _, c := range members {
		if isMember != nil && !isMember(c.claimed) {
			closeQuietly(c)
		}
	}
}

// dialPeer connects to another agent.
func (a *Agent) dialPeer(ctx context.Context, addr string) (net.Conn, error) {
	return a.dialVerified(ctx, a.routeTo(addr), false)
}

// dialServer connects to another agent and verifies that it is a server, because its responses are trusted.
func (a *Agent) dialServer(ctx context.Context, addr string) (net.Conn, error) {
	return a.dialVerified(ctx, a.directRoute(addr), true)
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
	return "", fmt.Errorf("the agent at %s did not present a certificate", addr)
}

// checkTransfer asks the leader whether another node may read a volume or an ephemeral disk of this one.
func (a *Agent) checkTransfer(ctx context.Context, req *api.DataTransferRequest) (allowed bool, err error) {
	err = a.peers.Each(ctx, func(ctx context.Context, server *api.Client) error {
		got, err := server.CheckTransfer(ctx, req)
		allowed = err == nil && got.Allowed
		return err
	})
	return allowed, err
}

// checkPurged asks the leader whether an allocation on this node was purged.
func (a *Agent) checkPurged(ctx context.Context, req *api.PurgedRequest) (purged bool, err error) {
	err = a.peers.Each(ctx, func(ctx context.Context, server *api.Client) error {
		got, err := server.CheckPurged(ctx, req)
		purged = err == nil && got.Purged
		return err
	})
	return purged, err
}

func (p *peerTLS) dial(ctx context.Context, dial peers.Dial, addr string, server bool) (net.Conn, error) {
	raw, err := dial(ctx, addr)
	m := p.keys()
	if err != nil || m == nil {
		return raw, err
	}
	c, err := connect(ctx, m, raw, server)
	if err == nil {
		return c, nil
	}
	closeQuietly(raw)
	if m.Clear == trust.ClearSpoken { // the other end may not have its keys yet
		return dial(ctx, addr)
	}
	return nil, err
}

func connect(ctx context.Context, m *trust.Member, raw net.Conn, server bool) (net.Conn, error) {
	timeout := firstByteTimeout
	if multiplex.Requested(ctx) {
		timeout = multiplex.HandshakeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := m.Connect(ctx, raw)
	if err == nil && server && !c.Peer.Server {
		err = fmt.Errorf("node %s at %s is not a server", c.Peer.NodeID, raw.RemoteAddr())
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}
