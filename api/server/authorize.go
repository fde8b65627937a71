package server

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/acl"
	"github.com/drover-io/drover/state"
)

// grant is what a caller may do, as this server's state has it.
type grant struct {
	*acl.Rights
	token *state.ACLToken // nil without one that counts
	node  string          // whose own affairs are allowed, too; "" for none
	open  bool            // everybody may do everything
	bad   bool            // the caller sent a token that does not count
}

// grantOf looks up what a caller may do.
func (s *Server) grantOf(snap *state.Snapshot, who Caller) grant {
	switch {
	case !s.b.Secure() && snap.ACLPolicy(state.PolicyAnonymous) == nil:
		return grant{Rights: acl.Everything(), open: true}
	case who.Speaker != "" && s.rules(snap, who.Speaker):
		return grant{Rights: acl.Everything()}
	case who.Token == "":
		return grant{Rights: s.book.Anonymous(snap), node: who.Speaker}
	}
	t := snap.EffectiveToken(snap.ACLToken(HashSecret(who.Token)), s.clusterTime(snap))
	switch {
	case t == nil || t.Type == state.TokenOneTime:
		return grant{Rights: &acl.Rights{}, bad: true}
	case t.Owner != nil && t.Owner.NodeID != "":
		root := s.grantOf(snap, Caller{Speaker: t.Owner.NodeID})
		root.token = t
		return root
	}
	return grant{Rights: s.book.Of(snap, t), token: t}
}

// rules reports whether a node is a server, whose root may do everything. A server that has not heard yet who the
// members are believes its own root alone.
func (s *Server) rules(snap *state.Snapshot, node string) bool {
	return snap.MayServe(node) && (snap.Keyring() != nil || !s.b.Secure() || node == s.self().NodeID)
}

// follower keeps cluster time on a server that does not lead: the newest stamp, and the time since it was seen.
type follower struct {
	mu    sync.Mutex
	stamp int64
	seen  time.Time
}

func (s *Server) clusterTime(snap *state.Snapshot) int64 {
	if s.b.Cluster.IsLeader() {
		return max(snap.LatestTime(), s.b.Now())
	}
	f := &s.follower
	f.mu.Lock()
	defer f.mu.Unlock()
	if at := snap.LatestTime(); at > f.stamp+int64(time.Since(f.seen)) || f.seen.IsZero() {
		f.stamp, f.seen = at, time.Now()
	}
	return f.stamp + int64(time.Since(f.seen))
}

// authorize finds out whether the caller may have a request answered at t, or who else decides that: a server, and of
// servers the leader has the last word, as others may be behind.
func (s *Server) authorize(c *call, t target, last attempt, try int) (target, error) {
	leaves := !t.local && !t.final && t.err == nil // for a server, which decides
	c.grant = grant{Rights: acl.Everything()}
	switch {
	case c.rt.Capability.OfAgents(), c.caller.Allowed:
		return t, nil
	case s.b.State == nil && s.b.Secure() && c.caller.NodeID != "":
		return t, api.NewError(api.CodeForbidden, "ask a server", "agents take requests of users from servers alone")
	case leaves:
		return t, nil
	case s.b.State != nil:
		return s.decide(c, t, last, try)
	case !s.b.Secure(), c.rt.Capability == api.CapStatus:
		return t, nil
	case t.local && c.caller.Speaker != "" && c.rt.Capability != api.CapImageWrite: // images are the cluster's
		return t, nil
	}
	return s.someServer(last, try), nil
}

// decide is authorize on a server.
func (s *Server) decide(c *call, t target, last attempt, try int) (target, error) {
	snap := s.b.State.Snapshot()
	c.grant = s.grantOf(snap, c.caller)
	err := c.mayAsk(snap)
	if err == nil {
		err = s.alone(c)
	}
	if err == nil {
		if c.rt.Capability == api.CapAllocExec && try == 0 {
			c.note("alloc "+c.id(), nil)
		}
		if c.caller.Speaker == "" && (c.rt.Stream || c.rt.Blocking && c.opts.index > 0) {
			s.guests.enter(c, snap.ACLIndex())
		}
		return t, nil
	}
	if leader := s.leader(last, try); leader.addr != "" && !s.b.Cluster.IsLeader() {
		return leader, nil
	}
	if errors.Is(err, api.ErrForbidden) {
		c.note(c.r.URL.Path, err)
	}
	return t, err
}

// mayAsk refuses a request that the caller has no right to.
func (c *call) mayAsk(snap *state.Snapshot) error {
	g, need := &c.grant, c.rt.Capability
	if g.All() || c.free() || g.node != "" && c.ownAffair(snap) {
		return nil
	}
	namespace := c.opts.namespace
	may := false
	switch c.rt.Scope {
	case api.ScopeNamespace:
		may = g.Allows(need, namespace) && namespace != api.AllNamespaces || g.Everywhere(need)
	case api.ScopeFilter:
		if may = g.Allows(need, namespace); !may && !c.query.Has("namespace") || namespace == api.AllNamespaces {
			may = g.Somewhere(need)
			c.opts.namespace = api.AllNamespaces
		}
	case api.ScopeObject:
		return c.mayTouch(snap)
	default:
		may = !g.bad && g.Allows(need, "")
	}
	if !may {
		return c.refusal(need, namespace)
	}
	return nil
}

// free reports whether anybody may ask. Whether a token counts is for the leader to say: it may be brand new.
func (c *call) free() bool {
	return c.rt.Capability == api.CapStatus && (!c.grant.bad || c.rt.Name != "acl.self")
}

// mayTouch refuses what the path names, where the caller must not. What is not there and what must not be seen is
// answered alike. A path that names nothing leaves it to the body: see permit.
func (c *call) mayTouch(snap *state.Snapshot) error {
	g, need := &c.grant, c.rt.Capability
	if !g.Somewhere(need) {
		return c.refusal(need, "")
	}
	namespace, unknown := c.namespaceOf(snap)
	switch {
	case unknown == nil:
		return nil
	case namespace != "" && g.Allows(need, namespace):
		return c.mayExecOnNode(snap)
	case namespace != "" && (g.Allows(api.CapReadJob, namespace) || g.Allows(api.CapListJobs, namespace)):
		return c.refusal(need, namespace)
	}
	return unknown
}

// namespaceOf is the namespace of the row that the path names, "" for none, and the error for one that is not there;
// nil where the path names no row.
func (c *call) namespaceOf(snap *state.Snapshot) (namespace string, unknown error) {
	switch noun, _, _ := strings.Cut(c.rt.Name, "."); noun {
	case "alloc":
		if a := snap.Alloc(c.id()); a != nil {
			namespace = a.Namespace
		}
		return namespace, noAlloc(c.id())
	case "deployment":
		if d, err := c.deployment(snap); err == nil {
			namespace = d.Job.Namespace
		}
		return namespace, noDeployment(c.id())
	case "namespace":
		if snap.Namespace(c.id()) != nil {
			namespace = c.id()
		}
		return namespace, noNamespace(c.id())
	}
	return "", nil
}

// permit refuses what a body asks for in a namespace where the caller must not.
func (c *call) permit(namespace string) error {
	if !c.grant.Allows(c.rt.Capability, namespace) {
		err := c.refusal(c.rt.Capability, namespace)
		c.note(c.r.URL.Path, err)
		return err
	}
	return nil
}

// ownAffair reports whether a request is about the node that speaks: what a worker needs for its work, and what its
// root may do with it.
func (c *call) ownAffair(snap *state.Snapshot) bool {
	node := c.grant.node
	switch c.rt.Capability {
	case api.CapNodeRead, api.CapImageRead:
		return true
	case api.CapNodeWrite:
		return c.id() == node && strings.HasPrefix(c.rt.Name, "node.")
	case api.CapAgentRead, api.CapAgentWrite:
		if c.caller.Speaker == "" { // a session: named has not checked that the ID is not another agent's name
			if m, err := c.s.memberNamed(node, false); err != nil || m.ID != node {
				return false
			}
		}
		return c.query.Get("node_id") == node
	case api.CapReadJob:
		if c.rt.Scope == api.ScopeNamespace {
			return slices.ContainsFunc(slices.Collect(snap.AllocsByJob(c.opts.namespace, c.id())),
				func(a *state.Alloc) bool { return a.NodeID == node })
		}
	}
	a := snap.Alloc(c.id())
	return c.rt.Scope == api.ScopeObject && a != nil && a.NodeID == node
}

// sees reports whether an answer may have what belongs to a namespace.
func (c *call) sees(namespace string) bool {
	return c.grant.Allows(c.itemsNeed(), namespace)
}

// seesAlloc is sees for an allocation, which its node may see, too.
func (c *call) seesAlloc(a *state.Alloc) bool {
	return c.sees(a.Namespace) || c.grant.node != "" && a.NodeID == c.grant.node
}

// seesAll reports whether an answer is the same for this caller as for everybody who may see everything.
func (c *call) seesAll() bool {
	return c.rt.Scope != api.ScopeFilter || c.grant.Everywhere(c.itemsNeed())
}

// itemsNeed is the capability by which items of an answer are shown.
func (c *call) itemsNeed() api.Capability {
	if c.rt.Capability.InNamespaces() {
		return c.rt.Capability
	}
	return api.CapReadJob
}

// refusal says what is missing, who the caller is, and who has it.
func (c *call) refusal(need api.Capability, namespace string) *api.Error {
	if c.grant.bad {
		return c.badToken()
	}
	where := ""
	if need.InNamespaces() && namespace != "" {
		where = fmt.Sprintf(" in namespace %q", namespace)
	}
	next := "you are " + c.grant.name()
	switch {
	case c.grant.node != "":
		next = "root of a worker may do what concerns that node: use sudo on a server, or `drover login`"
	case c.grant.token == nil:
		next = "you sent no token: set DROVER_TOKEN, use sudo on a server, or `drover login`"
	}
	if t := c.grant.token; t != nil && len(t.Policies) == 1 && api.PolicyScope(t.Policies[0]) != "" {
		next += ", which is limited to that namespace; ask an operator"
	} else if have := acl.With(need); len(have) > 0 {
		next += "; policies that grant it: " + strings.Join(have, ", ")
	}
	return api.NewError(api.CodeForbidden, next, "%s %s needs %s%s", c.rt.Method, c.rt.Path, need, where)
}

// name is what the caller is called, and by which policies.
func (g *grant) name() string {
	t := g.token
	if t == nil {
		return "nobody"
	}
	id := t.AccessorID
	if t.Owner != nil {
		id = cmp.Or(t.Owner.AccessorID, id)
	}
	name := "token " + id[:min(8, len(id))]
	if t.Name != "" {
		name = fmt.Sprintf("%s (%s)", t.Name, name)
	}
	return name + " with " + strings.Join(slices.Concat(t.Policies, t.Roles), ", ")
}

// patience is how long a server may be without a leader until it says nothing more that must be up to date.
const patience = 10 * time.Second

// alone refuses what must not be decided by old rights: a server that lost the others does not hear of revoked tokens.
func (s *Server) alone(c *call) error {
	need := c.rt.Capability
	secret := need == api.CapAllocExec || need == api.CapVariables || c.rt.Name == "operator.recovery-code"
	if !secret || c.caller.Speaker != "" || c.grant.open {
		return nil
	}
	if _, _, known := s.b.Cluster.Leader(); known || s.b.Cluster.LastContact() < patience {
		return nil
	}
	return api.NewError(api.CodeNoLeader, "use sudo on this server, or another server",
		"%s: this server cannot know whether you still may", s.noLeader())
}
