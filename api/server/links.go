package server

import (
	"context"

	"github.com/drover-io/drover/api"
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
}

// substitute returns the address of the server that must handle a user's request because this server's state is
// outdated, or "". If no server is better off, this one keeps serving.
func (s *Server) substitute(c *call, g *grant) string {
	if s.b.Links == nil {
		return ""
	}

	aboutThisServer := c.rt.Name == "operator.recover" || c.rt.Name == "operator.recover.survey"
	readsState := c.rt.Where == api.AtLeader || c.rt.Where == api.AnyServer
	readsACL := !g.open && c.caller.Speaker == "" && c.rt.Capability != api.CapStatus
	if aboutThisServer || !readsState && !readsACL {
		return ""
	}
	return s.b.Links.Substitute()
}

// isolation returns why this agent cannot connect to any live server, or nil.
func (s *Server) isolation() error {
	if s.b.Links == nil {
		return nil
	}
	return s.b.Links.Isolation()
}
