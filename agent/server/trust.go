package server

import (
	"context"
	"crypto/x509"
	"fmt"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

// maxServersTold is how many servers a newcomer learns of: the rest it hears by gossip.
const maxServersTold = 5

// foundTrust gives a new cluster the keys that its founder made, once the cluster's level allows it.
func (t *term) foundTrust(ctx context.Context) error {
	own, snap := t.s.cfg.Trust, t.s.store.Snapshot()
	if own == nil || snap.Keyring() != nil || snap.Level() < trustLevel {
		return nil
	}
	if founding, several := trust.FoundingOf(own); several {
		return t.foundTogether(ctx, own, founding)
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

// foundForever is how long those count by whose configuration a cluster was founded, unless they are revoked.
const foundForever = 100 * 365 * 24 * time.Hour

// foundTogether gives a cluster that several servers found its own keys. The others get theirs as nodes of an open
// cluster do that is being secured.
func (t *term) foundTogether(ctx context.Context, own *trust.Member, founding trust.Founding) error {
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
			ID: i.ID, SecretHash: trust.SecretHash(i.Secret), Role: role, Uses: -1, TTL: foundForever,
		})
	}
	_, _, err = t.s.commit(ctx, cmd)
	return err
}

// belongs refuses a node that was removed a moment ago, whose connections are still open. A state older than the newest
// that the node has seen, which may be from before it joined, does not say so.
func (s *Server) belongs(nodeID string, seen uint64) error {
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
	return api.NewError(api.CodeForbidden, "join it by an invitation: `drover join`",
		"node %s does not belong to the cluster, or was removed from it", nodeID)
}

// shutOut takes the vote of servers that were removed while they were joining.
func (t *term) shutOut(ctx context.Context) error {
	snap := t.s.store.Snapshot()
	for _, p := range t.s.raft.Peers() {
		if snap.MayServe(p.ID) {
			continue
		}
		if err := t.s.raft.Remove(ctx, p.ID); err != nil {
			return err
		}
		t.log.Info("server removed: it does not belong to the cluster any more", "id", p.ID)
	}
	return nil
}

// errOpen: the cluster has no keys.
func errOpen() error {
	return api.NewError(api.CodeConflict,
		"point retry_join at its servers, or make it a secure one: `drover operator secure`",
		"this cluster is open: whoever reaches it joins it, without an invitation")
}

// Invite makes an invitation, and the token to pass on.
func (s *Server) Invite(ctx context.Context, req *api.InvitationRequest) (id, token string, err error) {
	ring := s.store.Snapshot().Keyring()
	if ring == nil {
		return "", "", errOpen()
	}
	authority, err := x509.ParseCertificate(ring.Certificate)
	if err != nil {
		return "", "", fmt.Errorf("read the authority's certificate: %w", err)
	}
	i, err := trust.NewInvitation(authority.RawSubjectPublicKeyInfo)
	if err != nil {
		return "", "", err
	}
	_, _, err = s.Propose(ctx, state.Invite{Time: s.Now(), Invitation: state.Invitation{
		ID: i.ID, SecretHash: trust.SecretHash(i.Secret), Role: req.Role, Uses: req.Uses, TTL: req.TTL,
		User: req.User, Policies: req.Policies, Pool: req.Pool, TokenTTL: req.TokenTTL, FixedExpiry: req.FixedExpiry,
	}})
	return i.ID, i.Token(), err
}

// Enrol takes an invited node in.
func (s *Server) Enrol(ctx context.Context, req *api.EnrolRequest) (*api.MemberKeys, error) {
	if s.store.Snapshot().Keyring() == nil {
		return nil, errOpen()
	}
	if err := s.sameCluster(req.ClusterID, "node "+req.Name); err != nil {
		return nil, err
	}
	if err := s.vacant(ctx, req); err != nil {
		return nil, err
	}
	value, _, err := s.Propose(ctx, state.Enrol{
		Invitation: req.Invitation, SecretHash: trust.SecretHash(req.Secret), NodeID: req.NodeID, Name: req.Name,
		Key: trust.Fingerprint(req.PublicKey), Role: req.Role, Pool: req.Pool, Time: s.Now(),
		Failed: strings.Join(s.failedServers(ctx), " "),
	})
	if err != nil {
		return nil, err
	}
	node, ok := value.(*state.TrustedNode)
	if !ok {
		return nil, fmt.Errorf("join the cluster: the state answers %T", value)
	}
	s.log.Info("a node joined the cluster", "name", req.Name, "id", node.NodeID, "server", node.Server)
	keys, err := s.keysOf(node, req.PublicKey)
	if err != nil {
		return nil, err
	}
	// Anyone with an invitation can send a server's public key. A server gets the code with its next keys.
	keys.RecoveryCode = ""
	return keys, nil
}

// vacant refuses a newcomer that wants the place of a member which still answers. Strangers without an invitation are
// refused here, too: they must not fill the log.
func (s *Server) vacant(ctx context.Context, req *api.EnrolRequest) error {
	snap := s.store.Snapshot()
	if _, err := snap.Invited(req.Invitation, trust.SecretHash(req.Secret)); err != nil {
		return err
	}
	old := snap.TrustedNode(req.NodeID)
	if old != nil && old.Key != trust.Fingerprint(req.PublicKey) && s.answers(ctx, req.NodeID) {
		return api.NewError(api.CodeForbidden, "join with an empty data directory",
			"node %s has this node's ID, and answers", old.Name)
	}
	return nil
}

// answers reports whether an agent answers now.
func (s *Server) answers(ctx context.Context, nodeID string) bool {
	addr, known := s.members.PeerAddr(nodeID)
	return known && s.answersAt(ctx, nodeID, addr)
}

// answersAt reports whether the agent of a node responds at a peer address.
func (s *Server) answersAt(ctx context.Context, nodeID, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, lateAfter)
	defer cancel()
	who, err := s.peers.To(addr).Ping(ctx)
	return err == nil && who.NodeID == nodeID
}

// TrustIndex rises when a member comes or goes.
func (s *Server) TrustIndex() uint64 { return s.store.Snapshot().TrustIndex() }

// Keyring is which keys the cluster has; 0 for none.
func (s *Server) Keyring() uint64 {
	if ring := s.store.Snapshot().Keyring(); ring != nil {
		return ring.ModifyIndex
	}
	return 0
}

// lateAfter is how long a server may not have heard of a leader before its state says little of who belongs.
const lateAfter = 3 * time.Second

// OutOfTouch reports whether this server's state may be old.
func (s *Server) OutOfTouch() bool { return s.raft.LastContact() > lateAfter }

// replayWithin bounds how long a connection waits for the server to apply its log.
const replayWithin = 3 * time.Second

// replayed returns the state once the committed entries are applied. A server that has just started replays its log,
// and meanwhile has states from before its members joined.
func (s *Server) replayed() *state.Snapshot {
	ctx, cancel := context.WithTimeout(context.Background(), replayWithin)
	defer cancel()
	if err := s.raft.WaitApplied(ctx, s.raft.CommitIndex()); err != nil {
		s.log.Debug("judging a connection by an outdated state", "error", err)
	}
	return s.store.Snapshot()
}

// Trusts reports whether the cluster still counts a node with that key among its members.
func (s *Server) Trusts(who trust.Identity) bool {
	if s.store.Snapshot().Trusts(who.NodeID, who.Key, who.Server) {
		return true
	}
	if s.replayed().Trusts(who.NodeID, who.Key, who.Server) {
		return true
	}
	belongs, _ := s.leaderTrusts(who) // it may have joined a moment ago
	return belongs
}

// Removed reports whether the leader confirms that a node is not a member. This server's own state is not enough: it
// may be from before the node joined, as after a restart until there is a leader.
func (s *Server) Removed(who trust.Identity) bool {
	belongs, known := s.leaderTrusts(who)
	return known && !belongs
}

// leaderTrusts is the leader's view of whether a node is a member; known is false without one.
func (s *Server) leaderTrusts(who trust.Identity) (belongs, known bool) {
	if s.raft.IsLeader() {
		known = s.term.Load() != nil // from then on, all that was committed is applied
		return s.store.Snapshot().Trusts(who.NodeID, who.Key, who.Server), known
	}
	_, leader := s.raft.Leader()
	if leader == "" {
		return false, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	ask := &api.BelongsRequest{NodeID: who.NodeID, Key: who.Key, Server: who.Server}
	got, err := s.peers.Server(leader).Belongs(ctx, ask)
	return err == nil && got.Belongs, err == nil
}
