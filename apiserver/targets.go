package apiserver

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// target is the next destination of a request.
type target struct {
	local bool
	addr  string // a peer address, if not local
	id    string // node ID of the target; "" if unknown
	final bool   // no other agent can serve the request
	err   error  // the request has already failed, for example because the allocation does not exist
	// optional is set if another agent can serve the request when the target is slow.
	optional bool
}

// target returns the next destination of a request after the last attempt. try counts from 0.
func (s *Server) target(c *call, last attempt, try int) target {
	server := s.b.State != nil
	if t, ok := s.preferredLeader(c, try); ok {
		return t
	}
	switch {
	case c.rt.Where == api.Here:
		return target{local: true}
	case c.rt.Where == api.AtAgent:
		return s.selectedAgent(c)
	case c.rt.Where == api.AnyServer, c.rt.Stale && c.opts.stale:
		if server {
			return target{local: true}
		}
		return s.anyServer(last, try)
	case c.rt.Where == api.AtNode:
		return s.importNode(c, last, try)
	case c.rt.Where == api.AtOwner:
		return s.owner(c, last, try)
	}
	if server && s.b.Cluster.IsLeader() {
		return target{local: true}
	}
	return s.leader(last, try)
}

// preferredLeader returns the leader as the first target of a stale read of the overview, because only the leader knows
// the autoscaler's problems. If it does not respond in time, any server serves the request.
func (s *Server) preferredLeader(c *call, try int) (t target, ok bool) {
	if c.rt.Name != "overview" && c.rt.Name != "job.problems" || !c.opts.stale || try > 0 || c.forwarded() {
		return t, false
	}
	if s.b.State != nil && !hasScaling(s.b.State.Snapshot()) {
		return t, false
	}
	id, addr, known := s.b.Cluster.Leader()
	return target{addr: addr, id: id, optional: true}, known && id != s.self().NodeID
}

// hasScaling reports whether any job is scaled horizontally or vertically.
func hasScaling(snap *state.Snapshot) bool {
	hasPolicy := func(t state.Task) bool { return len(t.ScalingPolicies) > 0 }
	scales := func(g state.TaskGroup) bool { return g.Scaling.Automatic() || slices.ContainsFunc(g.Tasks, hasPolicy) }
	for j := range snap.Jobs() {
		if !j.Stop && slices.ContainsFunc(j.TaskGroups, scales) {
			return true
		}
	}
	return false
}

// leader returns the presumed leader.
func (s *Server) leader(last attempt, try int) target {
	self := s.self()
	if last.hint != "" && last.hint != self.PeerAddr {
		return target{addr: last.hint}
	}
	id, addr, known := s.b.Cluster.Leader()
	switch {
	case s.b.State == nil && (!known || addr == last.addr):
		return s.anyServer(attempt{addr: last.addr}, try) // a server knows the leader
	case !known, id == self.NodeID: // there is no leader, or this server is the leader and is not ready yet
		return target{}
	}
	return target{addr: addr, id: id}
}

// anyServer picks a live server, avoiding the last one if possible.
func (s *Server) anyServer(last attempt, try int) target {
	if last.hint != "" {
		return target{addr: last.hint}
	}
	var servers []api.Member
	for _, m := range s.b.Cluster.Members() {
		if m.Server && m.Status == api.MemberAlive {
			servers = append(servers, m)
		}
	}
	if len(servers) > 1 {
		servers = slices.DeleteFunc(servers, func(m api.Member) bool { return m.PeerAddr == last.addr })
	}
	if len(servers) == 0 {
		return target{}
	}
	m := servers[try%len(servers)]
	return target{addr: m.PeerAddr, id: m.ID}
}

// owner returns the agent that runs the allocation in the path.
func (s *Server) owner(c *call, last attempt, try int) target {
	if s.b.Owner != nil && s.b.Owner.Owns(c.id()) {
		return target{local: true}
	}
	if last.hint != "" {
		return target{addr: last.hint, final: last.owner}
	}
	if s.b.State == nil {
		return s.anyServer(attempt{addr: last.addr}, try) // a server knows the allocation's node
	}
	snap := s.b.State.Snapshot()
	a := snap.Alloc(c.id())
	switch {
	case a == nil && s.b.Cluster.IsLeader():
		return target{err: errAllocNotFound(c.id())}
	case a == nil:
		return s.leader(attempt{}, try) // this server may be behind
	case a.NodeID == s.self().NodeID:
		return target{err: api.NewError(api.CodeNotFound, "", "allocation %s is no longer on this node", a.ID)}
	}
	n := snap.Node(a.NodeID)
	if n == nil {
		return target{err: api.NewError(api.CodeUnreachable, "",
			"node %s of allocation %s no longer exists", a.NodeID, a.ID)}
	}
	return nodeTarget(n)
}

// nodeTarget returns the target of a request that only one node can serve.
func nodeTarget(n *state.Node) target {
	if n.PeerAddr == "" {
		return target{err: api.NewError(api.CodeUnreachable, "see `drover health`",
			"node %s belongs to the cluster that this one was restored from, and is not contacted", n.Name)}
	}
	return target{addr: n.PeerAddr, id: n.ID, final: true}
}

func errAllocNotFound(id string) *api.Error {
	return api.NewError(api.CodeNotFound, "list them with `drover job allocs` or GET /v1/allocations",
		"allocation %s not found", id)
}

// selectedAgent returns the agent that a request to an AtAgent route selects.
func (s *Server) selectedAgent(c *call) target {
	name, servers := c.query.Get("node_id"), false
	if server := c.query.Get("server_id"); server != "" {
		if name != "" {
			return target{err: api.NewError(api.CodeInvalid, "", "use node_id or server_id, not both")}
		}
		name, servers = server, true
	}
	if name == "" {
		return target{local: true}
	}
	if servers && name == "leader" {
		id, addr, known := s.b.Cluster.Leader()
		switch {
		case !known:
			return target{err: api.NewError(api.CodeNoLeader, "select a server by its ID: see `drover server members`",
				"%s", s.noLeader())}
		case id == s.self().NodeID:
			return target{local: true}
		}
		return target{addr: addr, id: id, final: true}
	}
	m, err := s.findMember(name, servers)
	// a worker chooses its ID, and must not gain control of an agent with that name
	if err == nil && name == c.caller.Speaker && m.ID != name {
		err = api.NewError(api.CodeNotFound, "", "agent %s is not known through gossip", name)
	}
	switch {
	case err != nil:
		return target{err: err}
	case m.ID == s.self().NodeID:
		return target{local: true}
	case m.Status != api.MemberAlive && m.Status != api.MemberSuspect:
		return target{err: api.NewError(api.CodeUnreachable, "see `drover server members --all`",
			"agent %s (%s) is %s", m.Name, m.ID, m.Status)}
	}
	return target{addr: m.PeerAddr, id: m.ID, final: true}
}

// findMember returns the only member that matches an ID, a name or an ID prefix, in that order.
func (s *Server) findMember(name string, servers bool) (api.Member, error) {
	kind := "agent"
	if servers {
		kind = "server"
	}

	members := slices.DeleteFunc(slices.Clone(s.b.Cluster.Members()), func(m api.Member) bool {
		return servers && !m.Server
	})
	found := wording.Matches(name, members, func(m api.Member) (string, string) { return m.ID, m.Name })
	switch len(found) {
	case 0:
		return api.Member{}, api.NewError(api.CodeNotFound, "list them with `drover server members --all`",
			"no %s has the name or ID prefix %q", kind, name)
	case 1:
		return found[0], nil
	}
	return api.Member{}, api.NewError(api.CodeInvalid, "use a longer ID",
		"%d agents have the name or ID prefix %q", len(found), name)
}

// implicitAgentParameter returns the parameter that selects the target agent if the request omits it and so refers to
// this agent. Otherwise it returns "".
func (c *call) implicitAgentParameter() string {
	switch {
	case c.rt.Where == api.AtAgent && !c.query.Has("node_id") && !c.query.Has("server_id"):
		return "node_id"
	case c.rt.Where == api.AtNode && !c.query.Has("node") && c.s.b.Images != nil && c.s.b.Images.CanImport():
		return "node"
	}
	return ""
}

// importNode returns the target of an image import: the node in the query, else this node if it can import, else
// another node that can.
func (s *Server) importNode(c *call, last attempt, try int) target {
	want := c.query.Get("node")
	canImport := s.b.Images != nil && s.b.Images.CanImport()
	self := s.self().NodeID
	switch {
	case canImport && (want == "" || want == self):
		return target{local: true}
	case want == self:
		return target{err: api.NewError(api.CodeUnavailable, "select another node, or omit the node",
			"node %s does not run containers and cannot store images", want)}
	case last.hint != "":
		return target{addr: last.hint, final: last.owner}
	case s.b.State == nil:
		return s.anyServer(attempt{addr: last.addr}, try) // a server knows the nodes
	}
	snap := s.b.State.Snapshot()
	if want != "" {
		n := snap.Node(want)
		if n == nil {
			return target{err: errNodeNotFound(want)}
		}
		return nodeTarget(n)
	}
	for n := range snap.Nodes() {
		if n.Status == state.NodeStatusReady && n.ID != self && api.KeepsImages(n) {
			return nodeTarget(n)
		}
	}
	return target{err: api.NewError(api.CodeUnavailable, "see `drover node status --verbose`",
		"no node runs containers and can store images")}
}
