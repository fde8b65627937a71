package server

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// target is where a request goes next.
type target struct {
	local bool
	addr  string // a peer address, if not local
	id    string // node ID of the agent there; "" if unknown
	final bool   // only this agent can answer
	err   error  // the answer is already known, such as "no such allocation"
}

// target says where a request goes after the last attempt; try counts from 0.
func (s *Server) target(c *call, last attempt, try int) target {
	server := s.b.State != nil
	switch {
	case c.rt.Where == api.Here:
		return target{local: true}
	case c.rt.Where == api.AtAgent:
		return s.named(c)
	case c.rt.Where == api.AnyServer, c.rt.Stale && c.opts.stale:
		if server {
			return target{local: true}
		}
		return s.someServer(last, try)
	case c.rt.Where == api.AtNode:
		return s.node(c, last, try)
	case c.rt.Where == api.AtOwner:
		return s.owner(c, last, try)
	}
	if server && s.b.Cluster.IsLeader() {
		return target{local: true}
	}
	return s.leader(last, try)
}

// leader is where the leader is thought to be.
func (s *Server) leader(last attempt, try int) target {
	self := s.self()
	if last.hint != "" && last.hint != self.PeerAddr {
		return target{addr: last.hint}
	}
	id, addr, known := s.b.Cluster.Leader()
	switch {
	case s.b.State == nil && (!known || addr == last.addr):
		return s.someServer(attempt{addr: last.addr}, try) // it knows the leader
	case !known, id == self.NodeID: // there is none, or it is this one and not ready yet
		return target{}
	}
	return target{addr: addr, id: id}
}

// someServer picks a live server, if possible not the last one.
func (s *Server) someServer(last attempt, try int) target {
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

// owner is the agent that runs the allocation named by the path.
func (s *Server) owner(c *call, last attempt, try int) target {
	if s.b.Owner != nil && s.b.Owner.Owns(c.id()) {
		return target{local: true}
	}
	if last.hint != "" {
		return target{addr: last.hint, final: last.owner}
	}
	if s.b.State == nil {
		return s.someServer(attempt{addr: last.addr}, try) // it knows the owner
	}
	snap := s.b.State.Snapshot()
	a := snap.Alloc(c.id())
	switch {
	case a == nil && s.b.Cluster.IsLeader():
		return target{err: noAlloc(c.id())}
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
	return target{addr: n.PeerAddr, id: n.ID, final: true}
}

func noAlloc(id string) *api.Error {
	return api.NewError(api.CodeNotFound, "list them with `drover job allocs` or GET /v1/allocations",
		"there is no allocation %s", id)
}

// named is the agent that an AtAgent route asks for.
func (s *Server) named(c *call) target {
	word, servers := c.query.Get("node_id"), false
	if server := c.query.Get("server_id"); server != "" {
		if word != "" {
			return target{err: api.NewError(api.CodeInvalid, "", "use node_id or server_id, not both")}
		}
		word, servers = server, true
	}
	if word == "" {
		return target{local: true}
	}
	if servers && word == "leader" {
		id, addr, known := s.b.Cluster.Leader()
		switch {
		case !known:
			return target{err: api.NewError(api.CodeNoLeader, "name a server by its ID: see `drover server members`",
				"%s", s.noLeader())}
		case id == s.self().NodeID:
			return target{local: true}
		}
		return target{addr: addr, id: id, final: true}
	}
	m, err := s.memberNamed(word, servers)
	if err == nil && word == c.caller.Speaker && m.ID != word { // a worker chooses its ID, and may manage that agent
		err = api.NewError(api.CodeNotFound, "", "agent %s is not known through gossip", word)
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

// memberNamed finds the one agent with a name, an ID or a prefix of it.
func (s *Server) memberNamed(word string, servers bool) (api.Member, error) {
	kind := "agent"
	if servers {
		kind = "server"
	}
	var found []api.Member
	for _, m := range s.b.Cluster.Members() {
		switch {
		case servers && !m.Server:
		case m.ID == word:
			return m, nil
		case m.Name == word, strings.HasPrefix(m.ID, word):
			found = append(found, m)
		}
	}
	switch len(found) {
	case 0:
		return api.Member{}, api.NewError(api.CodeNotFound, "list them with `drover server members --all`",
			"no %s has the name or ID prefix %q", kind, word)
	case 1:
		return found[0], nil
	}
	return api.Member{}, api.NewError(api.CodeInvalid, "use a longer ID",
		"%d agents have the name or ID prefix %q", len(found), word)
}

// agentMeant is the parameter that names the agent to answer, where a request means this one without a word.
func (c *call) agentMeant() string {
	switch {
	case c.rt.Where == api.AtAgent && !c.query.Has("node_id") && !c.query.Has("server_id"):
		return "node_id"
	case c.rt.Where == api.AtNode && !c.query.Has("node") && c.s.b.Images != nil && c.s.b.Images.CanImport():
		return "node"
	}
	return ""
}

// node is the agent that an import goes to: the one in the query, this one if it can, or one that can.
func (s *Server) node(c *call, last attempt, try int) target {
	want := c.query.Get("node")
	can := s.b.Images != nil && s.b.Images.CanImport()
	self := s.self().NodeID
	switch {
	case can && (want == "" || want == self):
		return target{local: true}
	case want == self:
		return target{err: api.NewError(api.CodeUnavailable, "name another node, or none",
			"node %s does not run containers and cannot store images", want)}
	case last.hint != "":
		return target{addr: last.hint, final: last.owner}
	case s.b.State == nil:
		return s.someServer(attempt{addr: last.addr}, try) // it knows the node
	}
	snap := s.b.State.Snapshot()
	if want != "" {
		n := snap.Node(want)
		if n == nil {
			return target{err: noNode(want)}
		}
		return target{addr: n.PeerAddr, id: n.ID, final: true}
	}
	for n := range snap.Nodes() {
		if n.Status == state.NodeStatusReady && n.ID != self && api.KeepsImages(n) {
			return target{addr: n.PeerAddr, id: n.ID, final: true}
		}
	}
	return target{err: api.NewError(api.CodeUnavailable, "see `drover node status --verbose`",
		"no node runs containers and can store images")}
}
