package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

// returnsWithin is how long a node may be silent before keys are replaced without it. It gets them when it is back; in
// a cluster that is being secured it must be invited.
const returnsWithin = time.Minute

// MemberKeys answers a member's part of the present keys, and notes which it has. While the cluster is being secured,
// whoever asks becomes a member: until then the cluster is open.
func (s *Server) MemberKeys(ctx context.Context, req *api.KeysRequest) (*api.MemberKeys, error) {
	snap := s.store.Snapshot()
	ring := snap.Keyring()
	if ring == nil {
		return nil, errOpen()
	}
	key := trust.Fingerprint(req.PublicKey)
	has := min(req.Has, ring.ModifyIndex)
	node := snap.TrustedNode(req.NodeID)
	if node != nil && node.Invitation != "" && node.Key != key { // it could choose its role while a cluster is founded
		return nil, api.NewError(api.CodeForbidden, "make an invitation with `drover invite`",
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
			return nil, fmt.Errorf("take keys: the state answers %T", value)
		}
	}
	out, err := s.keysOf(node, req.PublicKey)
	if err == nil && len(req.WebKey) > 0 {
		out.WebCertificate, err = s.webCertificate(ctx, node, req.WebKey)
	}
	return out, err
}

// keysOf are a member's part of the present keys.
func (s *Server) keysOf(node *state.TrustedNode, public []byte) (*api.MemberKeys, error) {
	ring := s.store.Snapshot().Keyring()
	authority := trust.Authority{Certificate: ring.Certificate, Key: ring.Key}
	out := &api.MemberKeys{
		Keys: ring.ModifyIndex, Server: node.Server, Authorities: [][]byte{ring.Certificate},
		GossipKeys: [][]byte{ring.GossipKey}, Links: ring.Links, Pool: node.Pool, Date: s.cfg.Clock().UnixNano(),
	}
	if node.Server {
		out.RecoveryCode = s.store.Snapshot().RecoveryCode()
	}
	var err error
	if out.Certificate, err = authority.Sign(public, node.NodeID, node.Server); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "%s", err)
	}
	if ring.Turn != nil {
		meanwhile(out, ring.Turn)
	}
	// Members that were off come to the servers, and founders have new certificates in a moment only.
	if node.Server || ring.Turn != nil && ring.Turn.Founding {
		for _, der := range ring.Former {
			if !slices.ContainsFunc(out.Authorities, func(a []byte) bool { return slices.Equal(a, der) }) {
				out.Authorities = append(out.Authorities, der)
			}
		}
	}
	for _, m := range s.members.AliveServers() {
		if len(out.Servers) < maxServersTold {
			out.Servers = append(out.Servers, m.Addr)
			out.Peers = append(out.Peers, m.Tags.PeerAddr)
		}
	}
	return out, nil
}

// meanwhile adds what counts beside the present keys while they are replaced.
func meanwhile(out *api.MemberKeys, turn *state.KeyTurn) {
	if len(turn.Certificate) > 0 {
		out.Authorities = append(out.Authorities, turn.Certificate)
	}
	if len(turn.GossipKey) > 0 {
		out.GossipKeys = append(out.GossipKeys, turn.GossipKey)
	}
	switch {
	case turn.Founding:
	case turn.First && turn.Used:
		out.Clear = int(trust.ClearHeard)
	case turn.First:
		out.Clear = int(trust.ClearSpoken)
	}
}

// turnKeys does the next step of replacing keys once every node that is there has done the one before. A member that
// was removed knows the gossip key: another one follows.
func (t *term) turnKeys(ctx context.Context) error {
	snap := t.s.store.Snapshot()
	ring := snap.Keyring()
	switch {
	case ring == nil || ring.Turn == nil && ring.Expelled == 0:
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
		t.log.Info("the next step of new keys", "step", t.s.store.Snapshot().KeysStep())
	}
	return err
}

// withoutKeys are the nodes that do not have the newest keys: those that are there, and those that are not.
func (s *Server) withoutKeys(snap *state.Snapshot) (waiting, absent []api.KeysNode) {
	ids := snap.WithoutKeys()
	if !snap.Secured() {
		for _, p := range s.raft.Peers() { // servers that run no work are no nodes
			if snap.TrustedNode(p.ID) == nil && !slices.Contains(ids, p.ID) {
				ids = append(ids, p.ID)
			}
		}
	}
	for _, id := range ids {
		n := s.keysNode(snap, id)
		if s.isThere(snap, id) {
			waiting = append(waiting, n)
		} else {
			absent = append(absent, n)
		}
	}
	return waiting, absent
}

func (s *Server) isThere(snap *state.Snapshot, id string) bool {
	n := snap.Node(id)
	if n == nil {
		return s.members.Alive(id)
	}
	return n.Status == state.NodeStatusReady || s.Now()-n.StatusUpdatedAt < int64(returnsWithin)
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

// Keys shows how far keys are being replaced.
func (s *Server) Keys() *api.KeysView {
	snap := s.store.Snapshot()
	view := &api.KeysView{Secured: snap.Secured(), Step: snap.KeysStep()}
	for range snap.TrustedNodes() {
		view.Members++
	}
	if view.Step != "" {
		view.Waiting, view.Absent = s.withoutKeys(snap)
	} else if view.Secured {
		view.Waiting, _ = s.withoutKeys(snap) // the last step takes effect when agents have fetched its result
		for _, id := range snap.Strangers() {
			view.Absent = append(view.Absent, s.keysNode(snap, id))
		}
	}
	return view
}

// NewKeys are the first keys of an open cluster. All servers must be there, and no agent too old to take part: whoever
// gets no keys is shut out.
func (s *Server) NewKeys() (*state.Keyring, error) {
	snap := s.store.Snapshot()
	if snap.Level() < trustLevel {
		return nil, api.NewError(api.CodeConflict, "upgrade all servers first", "the servers run an older version")
	}
	for _, p := range s.raft.Peers() {
		// Gossip is seconds behind, and after a restart may not know the peer yet.
		if p.ID != s.cfg.NodeID && !s.answersAt(context.Background(), p.ID, p.Addr) {
			return nil, api.NewError(api.CodeConflict,
				"start its agent, or remove it: `drover node remove`",
				"server %s does not answer: all must be there to get their keys", s.keysNode(snap, p.ID).Name)
		}
	}
	for n := range snap.Nodes() {
		if n.Status == state.NodeStatusReady && n.Level < trustLevel {
			return nil, api.NewError(api.CodeConflict, "upgrade it first",
				"the agent of node %s runs an older version, which knows no keys", n.Name)
		}
	}
	authority, err := trust.NewAuthority()
	if err != nil {
		return nil, err
	}
	gossip, err := trust.NewGossipKey()
	return &state.Keyring{Certificate: authority.Certificate, Key: authority.Key, GossipKey: gossip}, err
}

// trustLevel is the level from which on clusters have keys.
const trustLevel = 3

// NextKeys are the keys that are to follow the present ones.
func (s *Server) NextKeys(distrust bool) (*state.KeyTurn, error) {
	ring := s.store.Snapshot().Keyring()
	if ring == nil {
		return nil, errOpen()
	}
	authority, err := trust.NewAuthority()
	if err != nil {
		return nil, err
	}
	out := &state.KeyTurn{Certificate: authority.Certificate, Key: authority.Key, Distrust: distrust}
	present := trust.Authority{Certificate: ring.Certificate, Key: ring.Key}
	if out.Link, err = present.Vouch(authority.Certificate); err != nil {
		return nil, err
	}
	out.GossipKey, err = trust.NewGossipKey()
	return out, err
}
