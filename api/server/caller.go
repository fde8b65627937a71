package server

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/http"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/limit"
)

// Caller is who sent a request. Only servers know what users may do: other agents pass on who asks.
type Caller struct {
	NodeID       string // the agent that sent it; "" for a user
	Via          string // the agent that forwarded it; "" if none did
	Capabilities map[api.Capability]bool
	Stranger     bool // no member of a cluster whose agents know each other

	Token   string // the secret that came with the request
	Speaker string // the node that speaks itself, or whose root does; "" for users
	Allowed bool   // a server has found that the caller may ask this of this agent
}

// Can reports whether the caller has a capability of agents, or may at all ask for what users do.
func (c Caller) Can(want api.Capability) bool { return c.Capabilities[want] }

// credential is the secret of a user's token.
func credential(h http.Header) string {
	kind, bearer, _ := strings.Cut(h.Get("Authorization"), " ")
	if !strings.EqualFold(kind, "Bearer") {
		bearer = ""
	}
	return cmp.Or(h.Get(api.TokenHeader), h.Get("X-Nomad-Token"), strings.TrimSpace(bearer))
}

// userCaller is the caller on the users' listener, where headers of agents are ignored.
func userCaller(may map[api.Capability]bool) func(*http.Request) Caller {
	return func(r *http.Request) Caller { return Caller{Capabilities: may, Token: credential(r.Header)} }
}

// Local is a connection from this machine, whose other end the kernel names.
type Local interface {
	net.Conn
	// Rooted reports whether it belongs to root, or to the agent's own user.
	Rooted() bool
}

type rootedKey struct{}

// localCaller is the caller on the socket of an agent. Root needs no token there, and may use one all the same.
func localCaller(may map[api.Capability]bool, self func() string) func(*http.Request) Caller {
	return func(r *http.Request) Caller {
		c := Caller{Capabilities: may, Token: credential(r.Header)}
		if rooted, _ := r.Context().Value(rootedKey{}).(bool); rooted && c.Token == "" {
			c.Speaker = self()
		}
		return c
	}
}

// peerCaller is the caller on the peers' listener. Where agents have proven who they are, only a server may speak for
// another one, and strangers may only ask to be let in.
func peerCaller(may map[api.Capability]bool) func(*http.Request) Caller {
	worker := maps.Clone(may)
	stranger := map[api.Capability]bool{api.CapEnrol: true}
	delete(worker, api.CapServer)
	relayed := maps.Clone(worker)
	delete(relayed, api.CapNode)
	return func(r *http.Request) Caller {
		h := r.Header
		said := Caller{NodeID: h.Get(api.HeaderNodeID), Via: h.Get(api.HeaderForwarded), Capabilities: may,
			Token: credential(h), Speaker: h.Get(api.HeaderSpeaker), Allowed: h.Get(api.HeaderAllowed) != ""}
		who, known := proven(r)
		if known && who.nodeID == "" {
			return Caller{Capabilities: stranger, Stranger: true}
		}
		if known && !who.server {
			said.NodeID = who.nodeID
			said.Capabilities = worker
			said.Allowed = false
			if said.Via != "" { // older workers forward the requests of other nodes, which would count as their own
				said.Capabilities = relayed
			}
		}
		if said.Via == "" || said.Speaker != "" && known && !who.server { // an agent's own request, or its root's
			said.Speaker = cmp.Or(who.nodeID, said.NodeID, "an agent")
		}
		return said
	}
}

// identified notes on a connection's context who is at its other end, where that is proven.
func identified(ctx context.Context, c net.Conn) context.Context {
	if b, ok := c.(*boundedConn); ok {
		c = b.Conn
	}
	if l, ok := c.(*limit.Conn); ok {
		c = l.Conn
	}
	switch c := c.(type) {
	case Identified:
		id, server := c.Who()
		return context.WithValue(ctx, identityKey{}, identity{id, server})
	case Local:
		return context.WithValue(ctx, rootedKey{}, c.Rooted())
	}
	return ctx
}

// userCapabilities are those that a user may have.
func userCapabilities() map[api.Capability]bool {
	caps := map[api.Capability]bool{api.CapAllocNodeExec: true} // no route needs it for every request
	for _, r := range api.Routes() {
		caps[r.Capability] = !r.Capability.OfAgents()
	}
	return caps
}

// peerCapabilities are those of agents: their own, and the users', for whom they pass requests on.
func peerCapabilities() map[api.Capability]bool {
	caps := userCapabilities()
	caps[api.CapNode] = true
	caps[api.CapServer] = true
	caps[api.CapEnrol] = true
	return caps
}
