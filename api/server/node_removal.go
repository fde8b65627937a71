package server

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// tombstoneLevel is the cluster level from which a removed machine leaves a tombstone.
const tombstoneLevel = 4

func removalHandlers() handlers {
	return handlers{
		"node.remove":                  answer(removeNode),
		"node.removal":                 read(planRemoval, nil),
		"agent.removal":                answer(agentRemoval),
		"node-protocol.removed":        takePeer(protoRemoved),
		"operator.raft.wanted-servers": take(setWantedServers),
	}
}

// removeNode takes a machine's vote, revokes its key and releases its allocations. Each step may be repeated, by
// whichever server leads then.
func removeNode(c *call) (*api.NodeRemoval, error) {
	snap := c.s.b.State.Snapshot()
	m := c.s.machines(snap)[c.id()]
	if m == nil {
		return nil, noNode(c.id())
	}
	if err := c.mayRemove(snap, m); err != nil {
		return nil, err
	}
	if m.id == c.s.self().NodeID {
		if err := c.s.b.Operator.TransferLeadership(c.ctx, ""); err != nil {
			return nil, err
		}
		return nil, api.ErrNotLeader // the request is sent on to the new leader
	}
	// The vote goes first: a voter whose key is revoked could not acknowledge its own removal.
	if err := c.takeVote(); err != nil {
		return nil, err
	}
	done, err := c.commitRemoval(snap, m)
	if err == nil {
		err = c.takeVote() // it may have been joining
	}
	if err != nil {
		return nil, err
	}
	out := &api.NodeRemoval{WriteResponse: *done, Server: m.server && snap.Secured()}
	out.Variables, out.Hidden = c.exposedVariables(snap, m)
	return out, nil
}

// mayRemove says why a machine cannot be removed now; nil if it can.
func (c *call) mayRemove(snap *state.Snapshot, m *machine) error {
	switch {
	case !snap.Secured() && snap.Keyring() != nil:
		return api.NewError(api.CodeConflict, "wait until `drover operator ca status` shows that it is secure",
			"cannot remove %s while the cluster is being secured", m.name)
	case !snap.Secured() && snap.Level() < tombstoneLevel:
		return api.NewError(api.CodeConflict,
			"upgrade all servers first; until then use `drover agent leave --drain` or `drover node lost`",
			"cannot remove %s: an open cluster needs level %d to keep it from coming back", m.name, tombstoneLevel)
	case c.s.b.CheckQuorum != nil:
		return c.s.b.CheckQuorum(c.ctx, m.id)
	}
	return nil
}

func (c *call) commitRemoval(snap *state.Snapshot, m *machine) (*api.WriteResponse, error) {
	if snap.Level() >= tombstoneLevel {
		return c.written(state.RemoveNode{
			RequestID: c.requestID, NodeID: m.id, Name: m.name, Server: m.server, Time: c.s.b.Now(),
		})
	}
	done := &api.WriteResponse{Index: snap.Index(), RequestID: c.requestID}
	err := error(nil)
	if snap.TrustedNode(m.id) != nil {
		done, err = c.written(state.Expel{RequestID: c.requestID, NodeID: m.id, Time: c.s.b.Now()})
	}
	if err == nil && snap.Node(m.id) != nil {
		_, err = propose[any](c, state.DeclareNodeLost{RequestID: c.requestID + "-lost", NodeID: m.id,
			Time: c.s.b.Now()})
	}
	return done, err
}

// takeVote removes the node from the Raft configuration, if it is there.
func (c *call) takeVote() error {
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

// removalStatus is how far the removal of a machine has come, on the leader.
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

// protoRemoved also responds to agents that are not members. They learn nothing without knowing a node's ID.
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
			"the wanted number of servers must be odd and between 1 and %d, not %d", state.MaxWantedServers, n)
	}
	return c.written(state.SetWantedServers{RequestID: c.requestID, Count: req.WantedServers, Time: c.s.b.Now()})
}
