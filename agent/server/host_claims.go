package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// A worker reports its own name and addresses. This file checks these claims before the cluster relies on them.

// verifyTimeout limits the connections that verify a worker's addresses.
const verifyTimeout = 3 * time.Second

// checkClaims rejects a worker that claims another node's name, or an address at which another node responds. Names
// that were already equal when the nodes joined remain valid.
func (s *Server) checkClaims(ctx context.Context, n *state.Node) error {
	snap := s.store.Snapshot()
	member, old := snap.TrustedNode(n.ID), snap.Node(n.ID)
	if member == nil || member.Server {
		return nil
	}
	renamed := n.Name != member.Name && (old == nil || old.Name != n.Name)
	moved := old == nil || old.PeerAddr != n.PeerAddr
	if !renamed && !moved {
		return nil
	}
	return s.checkUnique(ctx, snap, n, renamed, moved)
}

// checkUnique compares a worker's new name or address with those of the other nodes.
func (s *Server) checkUnique(ctx context.Context, snap *state.Snapshot, n *state.Node, renamed, moved bool) error {
	if old := snap.Node(n.ID); old != nil && renamed && moved && s.respondsAt(ctx, n.ID, old.PeerAddr) {
		s.recordDuplicate(n, "")
		return api.NewError(api.CodeConflict, "do not copy a data directory: join this machine with an empty one",
			"register node %s (%s): node %s at %s already has this ID", n.Name, n.ID, old.Name, old.PeerAddr)
	}
	for other := range snap.Nodes() {
		switch {
		case other.ID == n.ID:
		case renamed && other.Name == n.Name && snap.TrustedNode(other.ID) != nil:
			return api.NewError(api.CodeConflict, "choose another name, or remove that node with `drover node remove`",
				"node %s cannot use the name %q: it belongs to node %s", n.ID, n.Name, other.ID)
		case moved && other.PeerAddr == n.PeerAddr && s.respondsAt(ctx, other.ID, n.PeerAddr):
			return api.NewError(api.CodeConflict, "correct the agent's advertise block",
				"node %s cannot use the address %s: node %s responds there", n.Name, n.PeerAddr, other.Name)
		}
	}
	return nil
}

// webCertificate issues a node's API certificate, which covers localhost and the node's name and addresses.
func (s *Server) webCertificate(ctx context.Context, node *state.TrustedNode, key []byte) ([]byte, error) {
	snap := s.store.Snapshot()
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	n := snap.Node(node.NodeID)
	if snap.MayServe(node.NodeID) {
		hosts = append(hosts, s.reportedHosts(node, n)...)
		hosts = append(hosts, trust.ServerName)
	} else if n != nil {
		hosts = append(hosts, s.verifiedHosts(ctx, snap, node, n, key)...)
	}
	slices.Sort(hosts)
	ring := snap.Keyring()
	authority := trust.Authority{Certificate: ring.Certificate, Key: ring.Key}
	cert, err := authority.SignWeb(key, slices.Compact(hosts), s.Date())
	if err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "%s", err)
	}
	return cert, nil
}

// reportedHosts returns the name and addresses that a member reports. n is nil if the member has no client role.
func (s *Server) reportedHosts(member *state.TrustedNode, n *state.Node) []string {
	hosts := []string{member.Name}
	if n != nil {
		hosts = append(hosts, hostOf(n.HTTPAddr), hostOf(n.PeerAddr))
	}
	for _, m := range s.members.AliveServers() {
		if m.Tags.ID == member.NodeID {
			hosts = append(hosts, hostOf(m.Tags.HTTPAddr), hostOf(m.Tags.PeerAddr))
		}
	}
	return hosts
}

// verifiedHosts returns those of a worker's name and addresses at which this server reaches that worker and no other
// member. A name without dots need not resolve.
func (s *Server) verifiedHosts(
	ctx context.Context, snap *state.Snapshot, member *state.TrustedNode, n *state.Node, webKey []byte,
) []string {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	_, port, _ := net.SplitHostPort(n.PeerAddr) // without a port, the dial fails
	reaches := func(host string) bool {
		id, err := s.cfg.Identify(ctx, net.JoinHostPort(host, port))
		return err == nil && id == n.ID || host == hostOf(n.HTTPAddr) && s.servesWebKey(ctx, n.HTTPAddr, webKey)
	}
	claimed := s.verifiableHosts(member, n)
	slices.Sort(claimed)
	claimed = slices.Compact(claimed)
	var wg sync.WaitGroup
	for i, host := range claimed {
		wg.Go(func() {
			label := host == member.Name && !strings.ContainsAny(host, ".:")
			if host == "" || strings.EqualFold(host, trust.ServerName) || namedBefore(snap, member, host) ||
				!label && !reaches(host) || s.otherMemberAt(ctx, snap, n.ID, host) {
				s.log.Warn("omitted a host from a worker's HTTPS certificate because it could not be verified",
					"node", n.Name, "id", n.ID, "host", host)
				claimed[i] = ""
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(claimed, func(host string) bool { return host == "" })
}

// verifiableHosts returns a worker's name, and those of its addresses that are valid in this server's site.
func (s *Server) verifiableHosts(member *state.TrustedNode, n *state.Node) []string {
	hosts := []string{member.Name}
	if n.Site == s.cfg.Site {
		hosts = append(hosts, hostOf(n.HTTPAddr), hostOf(n.PeerAddr))
	} else if n.PublicAddress != "" {
		hosts = append(hosts, n.PublicAddress)
	}
	return hosts
}

// namedBefore reports whether a host is the name of a server, or of a member that joined earlier.
func namedBefore(snap *state.Snapshot, member *state.TrustedNode, host string) bool {
	for other := range snap.TrustedNodes() {
		if other.NodeID != member.NodeID && strings.EqualFold(other.Name, host) &&
			(other.Server || other.CreateIndex < member.CreateIndex) {
			return true
		}
	}
	return false
}

// otherMemberAt reports whether a host belongs to another member. Reaching the worker at that host does not rule this
// out, because any node's ingress may forward a port to the worker.
func (s *Server) otherMemberAt(ctx context.Context, snap *state.Snapshot, nodeID, host string) bool {
	for _, p := range s.raft.Peers() {
		if strings.EqualFold(hostOf(p.Addr), host) {
			return true
		}
	}
	for other := range snap.Nodes() {
		if other.ID == nodeID || !strings.EqualFold(hostOf(other.PeerAddr), host) &&
			!strings.EqualFold(hostOf(other.HTTPAddr), host) {
			continue
		}
		_, port, _ := net.SplitHostPort(other.PeerAddr) // without a port, the dial fails
		id, err := s.cfg.Identify(ctx, net.JoinHostPort(host, port))
		if snap.MayServe(other.ID) && other.Status == state.NodeStatusReady || err == nil && id == other.ID {
			return true
		}
	}
	return false
}

// servesWebKey reports whether the HTTPS listener at addr uses the given key. A worker's peer port may be closed on its
// API address.
func (s *Server) servesWebKey(ctx context.Context, addr string, key []byte) bool {
	raw, err := s.cfg.Dial(ctx, addr)
	if err != nil {
		return false
	}
	defer func() { _ = raw.Close() }() // nothing is sent
	// The handshake proves possession of the key. Who signed the certificate does not matter.
	c := tls.Client(raw, &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true})
	return c.HandshakeContext(ctx) == nil &&
		bytes.Equal(c.ConnectionState().PeerCertificates[0].RawSubjectPublicKeyInfo, key)
}

// hostOf returns the host part of an address, or "" if it is malformed.
func hostOf(addr string) string {
	if a, ok := site.ParseAddress(addr); ok {
		return a.Local.Addr().String()
	}
	host, _, _ := net.SplitHostPort(addr)
	return host
}
