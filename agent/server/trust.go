package server

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// maxSeedServers is how many server addresses a new member receives. It learns the rest through gossip.
const maxSeedServers = 5

// initTrust stores the keys that the bootstrapping server generated.
func (t *term) initTrust(ctx context.Context) error {
	own, snap := t.s.cfg.Trust, t.s.store.Snapshot()
	if own == nil || snap.Keyring() != nil {
		return nil
	}
	if founding, fromToken := trust.FoundingOf(own); fromToken {
		return t.initTrustFromToken(ctx, own, founding)
	}
	if own.Authority == nil {
		return nil
	}
	public, err := own.PublicKey()
	if err != nil {
		return err
	}
	_, _, err = t.s.commit(ctx, state.FoundTrust{
		Term: t.number, Time: t.clock.Now(),
		Keyring: state.Keyring{
			Certificate: own.Authority.Certificate, Key: own.Authority.Key, GossipKey: own.GossipKeys[0],
		},
		Founder: state.TrustedNode{
			NodeID: own.NodeID, Name: t.s.cfg.Name, Key: trust.Fingerprint(public), Server: true,
		},
	})
	return err
}

// bootstrapTokenTTL is the lifetime of the invitations derived from a bootstrap token. In effect they last until
// revoked.
const bootstrapTokenTTL = 100 * 365 * 24 * time.Hour

// initTrustFromToken gives a cluster that was bootstrapped from a shared token a new CA. The other servers fetch their
// keys in the same way as the nodes of an open cluster that is being secured.
func (t *term) initTrustFromToken(ctx context.Context, own *trust.Member, founding trust.Founding) error {
	first, err := founding.Authority()
	if err != nil {
		return err
	}
	authority, err := trust.NewAuthority()
	if err != nil {
		return err
	}
	link, err := first.Vouch(authority.Certificate)
	if err != nil {
		return err
	}
	public, err := own.PublicKey()
	if err != nil {
		return err
	}
	cmd := state.FoundTrust{
		Term: t.number, Time: t.clock.Now(),
		Keyring: state.Keyring{
			Certificate: authority.Certificate, Key: authority.Key, GossipKey: own.GossipKeys[0],
			Former: [][]byte{first.Certificate}, Links: [][]byte{link},
			Turn: &state.KeyTurn{First: true, Founding: true},
		},
		Founder: state.TrustedNode{
			NodeID: own.NodeID, Name: t.s.cfg.Name, Key: trust.Fingerprint(public), Server: true,
		},
	}
	for _, role := range []string{state.RoleServer, state.RoleWorker} {
		i, err := founding.Invitation(role)
		if err != nil {
			return err
		}
		cmd.Invitations = append(cmd.Invitations, state.Invitation{
			ID: i.ID, SecretHash: trust.SecretHash(i.Secret), Role: role, Uses: -1, TTL: bootstrapTokenTTL,
		})
	}
	_, _, err = t.s.commit(ctx, cmd)
	return err
}

// checkMember rejects a recently removed node whose connections are still open. It accepts the node if this server's
// state is older than the index that the node has seen, because that state may predate the node's join.
func (s *Server) checkMember(nodeID string, seen uint64) error {
	snap := s.store.Snapshot()
	switch {
	case snap.Index() < seen:
		return nil
	case !snap.Secured() && snap.RemovedNode(nodeID) != nil:
		return api.NewError(api.CodeForbidden, "start its agent with an empty data directory to join as a new node",
			"node %s was removed from the cluster", nodeID)
	case !snap.Secured() || snap.TrustedNode(nodeID) != nil:
		return nil
	}
	return api.NewError(api.CodeForbidden, "join it with an invitation: `drover join`",
		"node %s is not a member of the cluster, or was removed from it", nodeID)
}

// removeNonMembers removes servers from Raft whose membership was revoked while they were joining.
func (t *term) removeNonMembers(ctx context.Context) error {
	snap := t.s.store.Snapshot()
	for _, p := range t.s.raft.Peers() {
		if snap.MayServe(p.ID) {
			continue
		}
		if err := t.s.raft.Remove(ctx, p.ID); err != nil {
			return err
		}
		t.log.Info("removed a server that is no longer a member", "id", p.ID)
	}
	return nil
}

// errOpenCluster returns the error for operations that require a secure cluster.
func errOpenCluster() error {
	return api.NewError(api.CodeConflict,
		"point retry_join at its servers, or secure the cluster with `drover operator secure`",
		"this cluster is open: any agent that can reach it joins without an invitation")
}

// Invite creates an invitation and returns its ID and token.
func (s *Server) Invite(ctx context.Context, req *api.InvitationRequest) (id, token string, err error) {
	ring := s.store.Snapshot().Keyring()
	if ring == nil {
		return "", "", errOpenCluster()
	}
	authority, err := x509.ParseCertificate(ring.Certificate)
	if err != nil {
		return "", "", fmt.Errorf("parse the CA certificate: %w", err)
	}
	i, err := trust.NewInvitation(authority.RawSubjectPublicKeyInfo)
	if err != nil {
		return "", "", err
	}
	_, _, err = s.Propose(ctx, state.Invite{Time: s.Now(), Invitation: state.Invitation{
		ID: i.ID, SecretHash: trust.SecretHash(i.Secret), Role: req.Role, Uses: req.Uses, TTL: req.TTL,
		User: req.User, Policies: req.Policies, Pool: req.Pool, TokenTTL: req.TokenTTL, FixedExpiry: req.FixedExpiry,
		SSO: req.SSO,
	}})
	return i.ID, i.Token(), err
}

// Enrol adds an invited node to the cluster and returns its keys.
func (s *Server) Enrol(ctx context.Context, req *api.EnrolRequest) (*api.MemberKeys, error) {
	if s.store.Snapshot().Keyring() == nil {
		return nil, errOpenCluster()
	}
	if err := s.checkCluster(req.ClusterID, "node "+req.Name); err != nil {
		return nil, err
	}
	if err := s.checkEnrollment(ctx, req); err != nil {
		return nil, err
	}
	role, err := s.enrollInSite(ctx, req)
	if err != nil {
		return nil, err
	}
	value, _, err := s.Propose(ctx, state.Enrol{
		Invitation: req.Invitation, SecretHash: trust.SecretHash(req.Secret), NodeID: req.NodeID, Name: req.Name,
		Key: trust.Fingerprint(req.PublicKey), Role: role, Pool: req.Pool, Time: s.Now(),
		Failed: strings.Join(s.failedServers(ctx), " "),
	})
	if err != nil {
		return nil, err
	}
	node, ok := value.(*state.TrustedNode)
	if !ok {
		return nil, fmt.Errorf("join the cluster: unexpected result %T", value)
	}
	s.log.Info("a node joined the cluster", "name", req.Name, "id", node.NodeID, "server", node.Server)
	keys, err := s.issueKeys(node, req.PublicKey)
	if err != nil {
		return nil, err
	}
	// Anyone with an invitation can submit a server's public key, so a server only receives the recovery code with its
	// next keys.
	keys.RecoveryCode = ""
	if req.Site != nil && s.cfg.SiteMembers != nil {
		keys.Sites, keys.Servers = true, s.cfg.SiteMembers.Seeds()[req.Site.Site]
	}
	return keys, nil
}

// checkEnrollment rejects a node that claims the ID of a member that is still responding. It also rejects invalid
// invitations, so that they cannot fill the Raft log.
func (s *Server) checkEnrollment(ctx context.Context, req *api.EnrolRequest) error {
	snap := s.store.Snapshot()
	err := snap.CheckInvitation(state.Enrol{Invitation: req.Invitation, SecretHash: trust.SecretHash(req.Secret),
		NodeID: req.NodeID, Key: trust.Fingerprint(req.PublicKey), Role: req.Role, Time: s.Now()})
	if err != nil {
		return err
	}
	if snap.IsFormerMember(req.NodeID) {
		return api.NewError(api.CodeConflict, "unless this is a rehearsal, run `drover backup resume` on a server",
			"the restored cluster is passive, and this node belongs to the original")
	}
	old := snap.TrustedNode(req.NodeID)
	if old != nil && old.Key != trust.Fingerprint(req.PublicKey) && s.responds(ctx, req.NodeID) {
		return api.NewError(api.CodeForbidden, "join with an empty data directory",
			"node %s has the same ID and is still running", old.Name)
	}
	return checkRoutes(req.Routes, snap.PodRange())
}

// checkRoutes rejects a machine with a network inside the pod range. The range takes precedence over a wider route.
func checkRoutes(routes []site.Route, pods netip.Prefix) error {
	for _, r := range routes {
		if r.Conflicts(pods) && r.To.Bits() > pods.Bits() {
			return api.NewError(api.CodeForbidden, fmt.Sprintf("attach the machine to a private network outside %s, "+
				"or remove that address or route from its network configuration; to join without a pod network, "+
				"configure network { allow_overlap = true }", pods),
				"the cluster's pod range %s overlaps this machine's route to %s via %.60s", pods, r.To, r.Via)
		}
	}
	return nil
}

// responds reports whether a node's agent responds at its gossiped address.
func (s *Server) responds(ctx context.Context, nodeID string) bool {
	addr, known := s.members.PeerAddr(nodeID)
	return known && s.respondsAt(ctx, nodeID, addr)
}

// respondsAt reports whether a node's agent responds at a peer address.
func (s *Server) respondsAt(ctx context.Context, nodeID, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, staleAfter)
	defer cancel()
	pong, err := s.peers.To(addr).Ping(ctx)
	return err == nil && pong.NodeID == nodeID
}

// TrustIndex returns an index that increases whenever a member is added or removed.
func (s *Server) TrustIndex() uint64 { return s.store.Snapshot().TrustIndex() }

// Keyring returns the index of the cluster's keyring, or 0 if it has none.
func (s *Server) Keyring() uint64 {
	if ring := s.store.Snapshot().Keyring(); ring != nil {
		return ring.ModifyIndex
	}
	return 0
}

// staleAfter is how long a server may be without leader contact before its view of the membership is unreliable.
const staleAfter = 3 * time.Second

// OutOfTouch reports whether this server's state may be stale.
func (s *Server) OutOfTouch() bool { return s.raft.LastContact() > staleAfter }

// replayTimeout limits how long a connection waits for the server to apply its log.
const replayTimeout = 3 * time.Second

// replayed returns the state once the committed entries are applied. A server that has just started replays its log,
// and passes through states from before its members joined.
func (s *Server) replayed() *state.Snapshot {
	ctx, cancel := context.WithTimeout(context.Background(), replayTimeout)
	defer cancel()
	if err := s.raft.WaitApplied(ctx, s.raft.CommitIndex()); err != nil {
		s.log.Debug("authenticating a connection against stale state", "error", err)
	}
	return s.store.Snapshot()
}

// Trusts reports whether the node with the given key is still a member.
func (s *Server) Trusts(id trust.Identity) bool {
	if s.store.Snapshot().Trusts(id.NodeID, id.Key, id.Server) {
		return true
	}
	if s.replayed().Trusts(id.NodeID, id.Key, id.Server) {
		return true
	}
	belongs, _ := s.leaderTrusts(id) // the node may have just joined
	return belongs
}

// Removed reports whether the leader confirms that a node is not a member. The local state is not enough, because it
// may predate the node's join, for example after a restart until a leader is elected.
func (s *Server) Removed(id trust.Identity) bool {
	belongs, known := s.leaderTrusts(id)
	return known && !belongs && !mayBeOriginals(s.store.Snapshot(), id.NodeID)
}

// leaderTrusts returns the leader's view of whether a node is a member. known is false if no leader responds.
func (s *Server) leaderTrusts(id trust.Identity) (belongs, known bool) {
	if s.raft.IsLeader() {
		known = s.term.Load() != nil // all committed entries are applied by then
		return s.store.Snapshot().Trusts(id.NodeID, id.Key, id.Server), known
	}
	_, leader := s.raft.Leader()
	if leader == "" {
		return false, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	req := &api.BelongsRequest{NodeID: id.NodeID, Key: id.Key, Server: id.Server}
	got, err := s.peers.Server(leader).Belongs(ctx, req)
	return err == nil && got.Belongs, err == nil
}
