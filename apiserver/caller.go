package apiserver

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/http"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/internal/limit"
)

// Caller identifies the sender of a request. Only servers know the permissions of users; workers forward the identity.
type Caller struct {
	NodeID       string // the agent that sent it; "" for a user
	Via          string // the agent that forwarded it; "" if none did
	Capabilities map[api.Capability]bool
	Stranger     bool // not a member of a cluster whose agents authenticate each other

	Token   string // the token secret sent with the request
	Speaker string // the node that sent the request, itself or through its root user; "" for users
	Allowed bool   // a server has already authorized the request for this agent

	source *stacksource.Access // set on the socket of a run of a stack's Git source
}

// Can reports whether the caller has an agent capability, or may send requests that require a user capability.
func (c Caller) Can(want api.Capability) bool { return c.Capabilities[want] }

// credential returns the token secret in the request headers.
func credential(h http.Header) string {
	kind, bearer, _ := strings.Cut(h.Get("Authorization"), " ")
	if !strings.EqualFold(kind, "Bearer") {
		bearer = ""
	}
	return cmp.Or(h.Get(api.TokenHeader), h.Get("X-Nomad-Token"), strings.TrimSpace(bearer))
}

// userCaller identifies callers on the user listener, where agent headers are ignored.
func userCaller(caps map[api.Capability]bool) func(*http.Request) Caller {
	return func(r *http.Request) Caller { return Caller{Capabilities: caps, Token: credential(r.Header)} }
}

// Local is a connection from this machine, whose peer is identified by the kernel.
type Local interface {
	net.Conn
	// Rooted reports whether the peer is root or the agent's own user.
	Rooted() bool
}

// contextConn is a connection that passes values to the middleware layer that handles its requests.
type contextConn interface {
	ConnContext(ctx context.Context) context.Context
}

type rootedKey struct{}

// localCaller identifies callers on the agent's Unix socket. Root does not need a token there, but may send one.
func localCaller(caps map[api.Capability]bool, self func() string) func(*http.Request) Caller {
	return func(r *http.Request) Caller {
		c := Caller{Capabilities: caps, Token: credential(r.Header)}
		if rooted, _ := r.Context().Value(rootedKey{}).(bool); rooted && c.Token == "" {
			c.Speaker = self()
		}
		return c
	}
}

// peerCaller identifies callers on the peer listener. If agents are authenticated, only a server may act on behalf of
// another agent, and non-members may only enroll.
func peerCaller(caps map[api.Capability]bool) func(*http.Request) Caller {
	worker := maps.Clone(caps)
	stranger := map[api.Capability]bool{api.CapEnrol: true}
	delete(worker, api.CapServer)
	relayed := maps.Clone(worker)
	delete(relayed, api.CapNode)
	return func(r *http.Request) Caller {
		h := r.Header
		caller := Caller{NodeID: h.Get(api.HeaderNodeID), Via: h.Get(api.HeaderForwarded), Capabilities: caps,
			Token: credential(h), Speaker: h.Get(api.HeaderSpeaker), Allowed: h.Get(api.HeaderAllowed) != ""}
		peer, known := peerIdentity(r)
		if known && peer.nodeID == "" {
			return Caller{Capabilities: stranger, Stranger: true}
		}
		if known && !peer.server {
			caller.NodeID = peer.nodeID
			caller.Capabilities = worker
			caller.Allowed = false
			if caller.Via != "" { // a request from another node must not count as the worker's own
				caller.Capabilities = relayed
			}
		}
		// sent by the agent itself or its root user
		if caller.Via == "" || caller.Speaker != "" && known && !peer.server {
			caller.Speaker = cmp.Or(peer.nodeID, caller.NodeID, "an agent")
		}
		return caller
	}
}

// withPeerIdentity adds the authenticated identity of the connection's peer, if any, to ctx.
func withPeerIdentity(ctx context.Context, c net.Conn) context.Context {
	if b, ok := c.(*boundedConn); ok {
		c = b.Conn
	}
	if l, ok := c.(*limit.Conn); ok {
		c = l.Conn
	}
	switch c := c.(type) {
	case Identified:
		id, server := c.Who()
		return context.WithValue(ctx, identityKey{}, peerInfo{id, server})
	case Local:
		return context.WithValue(ctx, rootedKey{}, c.Rooted())
	case contextConn:
		return c.ConnContext(ctx)
	}
	return ctx
}

// userCapabilities returns the capabilities that a user can have.
func userCapabilities() map[api.Capability]bool {
	caps := map[api.Capability]bool{api.CapAllocNodeExec: true, api.CapHostAccess: true} // no route has these
	for _, r := range api.Routes() {
		caps[r.Capability] = !r.Capability.OfAgents()
	}
	return caps
}

// peerCapabilities returns the capabilities of agents: their own, plus those of the users whose requests they forward.
func peerCapabilities() map[api.Capability]bool {
	caps := userCapabilities()
	caps[api.CapNode] = true
	caps[api.CapServer] = true
	caps[api.CapEnrol] = true
	return caps
}
