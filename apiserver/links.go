package apiserver

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// Links describes an agent's connections to the rest of its cluster.
type Links interface {
	// DialBack tests whether a member accepts connections at addr, which must be its peer address.
	DialBack(ctx context.Context, nodeID, addr string) (*api.Diagnosis, error)
	// Substitute returns the leader's peer address if this server's state is outdated and the leader responds.
	// Otherwise it returns "".
	Substitute() string
	// LeaderElsewhere reports whether another server advertises through gossip that it is the leader.
	LeaderElsewhere() bool
	// Isolation returns why this agent cannot connect to any live server, or nil.
	Isolation() error
	// LogFailure returns why this server cannot write its Raft log, or nil.
	LogFailure() error
}

// substitute returns the address of the server that must handle a user's request because this server's state is
// outdated, or "". If no server is better off, this one keeps serving.
func (s *Server) substitute(c *call, g *grant) string {
	if s.b.Links == nil {
		return ""
	}

	aboutThisServer := c.rt.Name == "operator.recover" || c.rt.Name == "operator.recover.survey"
	readsState := c.rt.Where == api.AtLeader || c.rt.Where == api.AnyServer
	readsACL := c.usesToken(g) || g.node != "" && c.rt.Capability != api.CapStatus // a worker has the anonymous policy
	if aboutThisServer || !readsState && !readsACL {
		return ""
	}
	return s.b.Links.Substitute()
}

// usesToken reports whether a request depends on a token or, without one, on the anonymous policy. Root's do not.
func (c *call) usesToken(g *grant) bool {
	return !g.open && c.caller.Speaker == "" && c.rt.Capability != api.CapStatus
}

// lostLeader reports whether this server has been without a leader for maxACLStaleness.
func (s *Server) lostLeader() bool {
	_, _, known := s.b.Cluster.Leader()
	return !known && s.b.Cluster.LastContact() >= maxACLStaleness
}

// missesACLChanges reports whether the other servers can revoke a token without this one learning of it. A server that
// cannot write its log still receives heartbeats.
func (s *Server) missesACLChanges() bool {
	l := s.b.Links
	return l != nil && (s.lostLeader() || l.LogFailure() != nil) && l.LeaderElsewhere()
}

// isolation returns why this agent cannot connect to any live server, or nil.
func (s *Server) isolation() error {
	if s.b.Links == nil {
		return nil
	}
	return s.b.Links.Isolation()
}

// reconnectCommand returns the command with which other servers find this agent if gossip shows no quorum, or "".
// Nobody knows the addresses of servers that have all moved, but this agent knows its own.
func (s *Server) reconnectCommand() string {
	alive := map[string]bool{}
	for _, m := range s.b.Cluster.Members() {
		if m.Server && m.Status == api.MemberAlive {
			alive[m.ID] = true
		}
	}

	reachable, voters := countVoters(s.b.Cluster.RaftPeers(), alive)
	self := s.b.Cluster.Self()
	seesQuorum := reachable > voters/2 || voters == 0 && len(alive) > 0
	if seesQuorum || self.GossipAddr == "" {
		return ""
	}
	return wording.Command("server join", "", self.GossipAddr)
}

// noLeaderAdvice returns what a user should do if no leader responds.
func (s *Server) noLeaderAdvice() string {
	if s.isolation() != nil {
		return "allow TCP connections from this node to those addresses"
	}

	if s.b.Links != nil && s.b.Links.LogFailure() != nil {
		return "free up space or repair the disk, then try again"
	}

	advice := "run `drover server members`, start servers until there is a quorum, then try again"
	if command := s.reconnectCommand(); command != "" {
		advice += "; if they have new addresses, run `" + command + "` on each of them"
	}
	return advice
}

// suggestReconnect adds reconnectCommand to the problem that there is no leader.
func (s *Server) suggestReconnect(o *state.Overview) {
	for i := range o.Problems {
		p := &o.Problems[i]
		if p.Kind != state.ProblemNoLeader {
			continue
		}
		if command := s.reconnectCommand(); command != "" {
			p.Suggestions = append(p.Suggestions, state.Suggested{
				Text: "If the other servers have new addresses, run on each of them", Command: command,
			})
		}
	}
}
