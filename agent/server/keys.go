package server

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/state"
)

// keyRotationGrace is how long a node may be unreachable before a key rotation proceeds without it. The node gets the
// keys when it returns, unless the cluster was being secured, in which case it needs an invitation.
const keyRotationGrace = time.Minute

// MemberKeys returns a member's current keys and records which keyring it holds. While an open cluster is being
// secured, any node that requests keys becomes a member.
func (s *Server) MemberKeys(ctx context.Context, req *api.KeysRequest) (*api.MemberKeys, error) {
	snap := s.store.Snapshot()
	ring := snap.Keyring()
	if ring == nil {
		return nil, errOpenCluster()
	}
	key := trust.Fingerprint(req.PublicKey)
	has := min(req.Has, ring.ModifyIndex)
	node := snap.TrustedNode(req.NodeID)
	if node != nil && node.Invitation != "" && node.Key != key { // otherwise it could choose its role during bootstrap
		return nil, api.NewError(api.CodeForbidden, "create an invitation with `drover invite`",
			"the cluster does not know this node's key")
	}
	if node == nil || node.Key != key || node.Keys < has {
		value, _, err := s.Propose(ctx, state.NoteKeys{
			NodeID: req.NodeID, Name: req.Name, Key: key, Server: req.Server, Keys: has, Time: s.Now(),
			PeerAddr: req.PeerAddr,
		})
		if err != nil {
			return nil, err
		}
		var ok bool
		if node, ok = value.(*state.TrustedNode); !ok {
			return nil, fmt.Errorf("record keys: unexpected result %T", value)
		}
	}
	out, err := s.issueKeys(node, req.PublicKey)
	if err == nil && len(req.WebKey) > 0 {
		out.WebCertificate, err = s.webCertificate(ctx, node, req.WebKey)
	}
	return out, err
}

// issueKeys returns a member's certificate and its share of the current keyring.
func (s *Server) issueKeys(node *state.TrustedNode, public []byte) (*api.MemberKeys, error) {
	snap := s.store.Snapshot()
	ring := snap.Keyring()
	authority := trust.Authority{Certificate: ring.Certificate, Key: ring.Key}
	out := &api.MemberKeys{
		Keys: ring.ModifyIndex, Server: node.Server, Authorities: [][]byte{ring.Certificate},
		GossipKeys: [][]byte{ring.GossipKey}, Links: ring.Links, Pool: node.Pool, Date: s.Date().UnixNano(),
	}
	if node.Server {
		out.RecoveryCode = s.store.Snapshot().RecoveryCode()
	}
	var err error
	if out.Certificate, err = authority.Sign(public, node.NodeID, node.Server); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "%s", err)
	}
	if ring.Turn != nil {
		addRotationKeys(out, ring.Turn)
	}
	out.Passive = snap.Passive()
	for i, key := range out.GossipKeys {
		out.GossipKeys[i] = snap.MemberGossipKey(key)
	}
	// Servers also trust former CAs, because members that were offline connect to them. During bootstrap all nodes do,
	// because the servers do not have their new certificates yet.
	if node.Server || ring.Turn != nil && ring.Turn.Founding {
		for _, der := range ring.Former {
			if !slices.ContainsFunc(out.Authorities, func(a []byte) bool { return slices.Equal(a, der) }) {
				out.Authorities = append(out.Authorities, der)
			}
		}
	}
	for _, m := range s.members.AliveServers() {
		if len(out.Servers) < maxSeedServers {
			out.Servers = append(out.Servers, m.Addr)
			out.Peers = append(out.Peers, m.Tags.PeerAddr)
		}
	}
	return out, nil
}

// addRotationKeys adds the keys that are valid alongside the current ones during a rotation.
func addRotationKeys(out *api.MemberKeys, rotation *state.KeyTurn) {
	if len(rotation.Certificate) > 0 {
		out.Authorities = append(out.Authorities, rotation.Certificate)
	}
	if len(rotation.GossipKey) > 0 {
		out.GossipKeys = append(out.GossipKeys, rotation.GossipKey)
	}
	switch {
	case rotation.Founding:
	case rotation.First && rotation.Used:
		out.Clear = int(trust.ClearHeard)
	case rotation.First:
		out.Clear = int(trust.ClearSpoken)
	}
}

// rotateKeys advances a key rotation once every reachable node has completed the previous step. After a member is
// removed, it starts a rotation of the gossip key, which that member knows.
func (t *term) rotateKeys(ctx context.Context) error {
	snap := t.s.store.Snapshot()
	ring := snap.Keyring()
	switch {
	case ring == nil || ring.Turn == nil && ring.Expelled == 0:
		return nil
	case ring.Turn == nil && hasFormerMembers(snap): // they can be contacted only with the key that they have
		return nil
	case ring.Turn == nil:
		key, err := trust.NewGossipKey()
		if err != nil {
			return err
		}
		_, _, err = t.s.commit(ctx, state.TurnKeys{Next: state.KeyTurn{GossipKey: key}, Time: t.clock.Now()})
		return err
	}
	if waiting, _ := t.s.withoutKeys(snap); len(waiting) > 0 {
		return nil
	}
	_, _, err := t.s.commit(ctx, state.StepKeys{Term: t.number, Seen: ring.ModifyIndex, Time: t.clock.Now()})
	if err == nil {
		t.log.Info("key rotation advanced", "step", t.s.store.Snapshot().KeysStep())
	}
	return err
}

// withoutKeys returns the nodes that lack the newest keys, split into those to wait for and those that are absent.
func (s *Server) withoutKeys(snap *state.Snapshot) (waiting, absent []api.KeysNode) {
	ids := snap.WithoutKeys()
	if !snap.Secured() {
		for _, p := range s.raft.Peers() { // servers without the client role have no node row
			if snap.TrustedNode(p.ID) == nil && !slices.Contains(ids, p.ID) {
				ids = append(ids, p.ID)
			}
		}
	}
	for _, id := range ids {
		n := s.keysNode(snap, id)
		if s.isPresent(snap, id) {
			waiting = append(waiting, n)
		} else {
			absent = append(absent, n)
		}
	}
	return waiting, absent
}

func (s *Server) isPresent(snap *state.Snapshot, id string) bool {
	n := snap.Node(id)
	if n == nil {
		return s.members.Alive(id)
	}
	return n.Status == state.NodeStatusReady || s.Now()-n.StatusUpdatedAt < int64(keyRotationGrace)
}

func (s *Server) keysNode(snap *state.Snapshot, id string) api.KeysNode {
	out := api.KeysNode{ID: id, Name: s.members.NameOf(id)}
	if n := snap.Node(id); n != nil {
		out.Name = n.Name
	} else if m := snap.TrustedNode(id); m != nil {
		out.Name = m.Name
	}
	return out
}

// Keys returns the progress of the current key rotation.
func (s *Server) Keys() *api.KeysView {
	snap := s.store.Snapshot()
	view := &api.KeysView{Secured: snap.Secured(), Step: snap.KeysStep()}
	for range snap.TrustedNodes() {
		view.Members++
	}
	if view.Step != "" {
		view.Waiting, view.Absent = s.withoutKeys(snap)
	} else if view.Secured {
		view.Waiting, _ = s.withoutKeys(snap) // the last step takes effect once agents have fetched its result
		for _, id := range snap.Strangers() {
			view.Absent = append(view.Absent, s.keysNode(snap, id))
		}
	}
	return view
}

// NewKeys generates the first keyring of an open cluster. All servers must be reachable, because a node that gets no
// keys is locked out.
func (s *Server) NewKeys() (*state.Keyring, error) {
	snap := s.store.Snapshot()
	for _, p := range s.raft.Peers() {
		// Ping directly: gossip lags by seconds, and may not know the peer after a restart.
		if p.ID != s.cfg.NodeID && !s.respondsAt(context.Background(), p.ID, p.Addr) {
			return nil, api.NewError(api.CodeConflict,
				"start its agent, or remove it: `drover node remove`",
				"server %s is unreachable: all servers must be reachable to receive their keys",
				s.keysNode(snap, p.ID).Name)
		}
	}

	authority, err := trust.NewAuthority()
	if err != nil {
		return nil, err
	}
	gossip, err := trust.NewGossipKey()
	return &state.Keyring{Certificate: authority.Certificate, Key: authority.Key, GossipKey: gossip}, err
}

// NextKeys generates the CA and gossip key for the next rotation.
func (s *Server) NextKeys(distrust bool) (*state.KeyTurn, error) {
	ring := s.store.Snapshot().Keyring()
	if ring == nil {
		return nil, errOpenCluster()
	}
	authority, err := trust.NewAuthority()
	if err != nil {
		return nil, err
	}
	out := &state.KeyTurn{Certificate: authority.Certificate, Key: authority.Key, Distrust: distrust}
	current := trust.Authority{Certificate: ring.Certificate, Key: ring.Key}
	if out.Link, err = current.Vouch(authority.Certificate); err != nil {
		return nil, err
	}
	out.GossipKey, err = trust.NewGossipKey()
	return out, err
}

// encryptKey encrypts a private key with the newest data key. It creates a data key if the cluster has none.
func (t *term) encryptKey(ctx context.Context, name string, private []byte) (state.SealedKey, error) {
	for {
		if key := t.s.store.Snapshot().NewestDataKey(); key != nil {
			encrypted, err := trust.Seal(key.Key, name, private)
			return state.SealedKey{Sealed: encrypted, DataKey: key.ID}, err
		}
		first := state.TurnDataKey{ID: rand.Text(), Key: make([]byte, trust.DataKeySize), Time: t.clock.Now()}
		_, _ = rand.Read(first.Key) // documented never to fail
		if _, _, err := t.s.commit(ctx, first); err != nil {
			return state.SealedKey{}, err
		}
	}
}

func decryptVariable(snap *state.Snapshot, v *state.Variable) (*api.Variable, error) {
	return apiserver.DecryptVariable(snap, v, trust.Open)
}
