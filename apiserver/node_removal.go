package apiserver

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func removalHandlers() handlers {
	return handlers{
		"node.remove":                  respond(removeNode),
		"node.removal":                 read(planRemoval, nil),
		"agent.removal":                respond(agentRemoval),
		"node-protocol.removed":        withPeerBody(protoRemoved),
		"operator.raft.wanted-servers": withBody(setWantedServers),
	}
}

// removeNode removes a node from Raft, revokes its key and releases its allocations. Each step is idempotent, so a
// later leader can repeat it.
func removeNode(c *call) (*api.NodeRemoval, error) {
	snap := c.s.b.State.Snapshot()
	m := c.s.knownAgents(snap)[c.id()]
	if m == nil {
		return nil, errNodeNotFound(c.id())
	}
	if err := c.checkRemovable(snap, m); err != nil {
		return nil, err
	}
	if m.id == c.s.self().NodeID {
		if err := c.s.b.Operator.TransferLeadership(c.ctx, ""); err != nil {
			return nil, err
		}
		return nil, api.ErrNotLeader // the request is forwarded to the new leader
	}
	// Remove the Raft peer first, because a voter with a revoked key could not acknowledge its own removal.
	if err := c.removeRaftPeer(); err != nil {
		return nil, err
	}
	done, err := c.commit(state.RemoveNode{
		RequestID: c.requestID, NodeID: m.id, Name: m.name, Server: m.server, Time: c.s.b.Now(),
	})
	if err == nil {
		err = c.removeRaftPeer() // the server may have been joining
	}
	if err != nil {
		return nil, err
	}
	out := &api.NodeRemoval{WriteResponse: *done, Server: m.server && snap.Secured()}
	out.Variables, out.Hidden = c.exposedVariables(snap, m)
	out.Logins, out.HiddenLogins = c.exposedLogins(snap, m)
	return out, nil
}

// checkRemovable returns an error if the node cannot be removed now.
func (c *call) checkRemovable(snap *state.Snapshot, m *knownAgent) error {
	switch {
	case !snap.Secured() && snap.Keyring() != nil:
		return api.NewError(api.CodeConflict, "wait until `drover operator ca status` shows that it is secure",
			"cannot remove %s while the cluster is being secured", m.name)
	case c.s.b.CheckQuorum != nil:
		return c.s.b.CheckQuorum(c.ctx, m.id)
	}
	return nil
}

// removeRaftPeer removes the node from the Raft configuration, if it is a peer.
func (c *call) removeRaftPeer() error {
	if !c.s.inRaft(c.id()) {
		return nil
	}
	if err := c.s.b.Operator.RemovePeer(c.ctx, c.id()); err != nil && c.s.inRaft(c.id()) {
		return err
	}
	return nil
}

func (s *Server) inRaft(id string) bool {
	return slices.ContainsFunc(s.b.Cluster.RaftPeers(), func(p api.RaftPeer) bool { return p.ID == id })
}

// removalStatus returns the progress of a node's removal. It runs on the leader.
func (s *Server) removalStatus(snap *state.Snapshot, id string) api.RemovalStatus {
	status := api.RemovalStatus{Removed: snap.WasRemoved(id)}
	switch ring := snap.Keyring(); {
	case !status.Removed:
	case s.inRaft(id):
		status.Pending = "removing it from the Raft configuration"
	case ring != nil && (ring.Expelled > 0 || ring.Turn != nil):
		status.Pending = "rotating the gossip key"
	}
	return status
}

func agentRemoval(c *call) (*api.AgentRemoval, error) {
	own := &api.AgentRemoval{NodeID: c.s.self().NodeID}
	if c.s.b.OwnRemoval != nil {
		own.RemovalStatus = c.s.b.OwnRemoval()
	}
	return own, nil
}

// protoRemoved reports which of the given nodes have been removed. It also responds to non-members, which learn nothing
// unless they know a node's ID.
func protoRemoved(c *call, req *api.RemovedRequest) (*api.RemovedResponse, error) {
	snap := c.s.b.State.Snapshot()
	out := &api.RemovedResponse{Nodes: map[string]api.RemovalStatus{}}
	for _, id := range req.NodeIDs {
		if status := c.s.removalStatus(snap, id); status.Removed {
			out.Nodes[id] = status
		}
	}
	return out, nil
}

func setWantedServers(c *call, req *api.WantedServersRequest) (*api.WriteResponse, error) {
	if n := req.WantedServers; n < 1 || n > state.MaxWantedServers || n%2 == 0 {
		return nil, api.NewError(api.CodeInvalid, "three servers tolerate one failure, five tolerate two",
			"the desired number of servers must be odd and between 1 and %d, got %d", state.MaxWantedServers, n)
	}
	return c.commit(state.SetWantedServers{RequestID: c.requestID, Count: req.WantedServers, Time: c.s.b.Now()})
}
