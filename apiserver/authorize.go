package apiserver

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/auth/identity"
	"github.com/drover-io/drover/state"
)

// grant holds the caller's permissions according to this server's state.
type grant struct {
	*auth.Rights
	token        *state.ACLToken // nil without a valid token
	node         string          // node whose own resources the caller may also access; "" for none
	open         bool            // the cluster has no access control
	invalidToken bool            // the caller sent an invalid token

	run string // names the apply of a stack that follows Git, and its policy

	workload    *identity.Workload // the task whose identity the caller sent
	identityErr error              // why that identity is invalid
}

// grantOf returns the permissions of a caller.
func (s *Server) grantOf(snap *state.Snapshot, caller Caller) grant {
	switch {
	case caller.source != nil:
		return sourceGrant(snap, caller.source)
	case identity.IsToken(caller.Token):
		return s.workloadGrant(snap, caller.Token)
	case !s.b.Secure() && snap.ACLPolicy(state.PolicyAnonymous) == nil:
		return grant{Rights: auth.AllRights(), open: true}
	case caller.Speaker != "" && s.isServerNode(snap, caller.Speaker):
		return grant{Rights: auth.AllRights()}
	case caller.Token == "":
		return grant{Rights: s.aclCache.Anonymous(snap), node: caller.Speaker}
	}
	t := snap.EffectiveToken(snap.ACLToken(HashSecret(caller.Token)), s.clusterTime(snap))
	switch {
	case t == nil || t.Type == state.TokenOneTime:
		return grant{Rights: &auth.Rights{}, invalidToken: true}
	case t.Owner != nil && t.Owner.NodeID != "":
		root := s.grantOf(snap, Caller{Speaker: t.Owner.NodeID})
		root.token = t
		return root
	}
	return grant{Rights: s.aclCache.Of(snap, t), token: t}
}

// isServerNode reports whether node is a server, on which root has all permissions. A server that has not received the
// list of members yet trusts only its own root.
func (s *Server) isServerNode(snap *state.Snapshot, node string) bool {
	return snap.MayServe(node) && (snap.Keyring() != nil || !s.b.Secure() || node == s.self().NodeID)
}

// followerClock estimates cluster time on a follower: the newest timestamp plus the time since it was observed.
type followerClock struct {
	mu    sync.Mutex
	stamp int64
	seen  time.Time
}

func (s *Server) clusterTime(snap *state.Snapshot) int64 {
	if s.b.Cluster.IsLeader() {
		return max(snap.LatestTime(), s.b.Now())
	}
	f := &s.clock
	f.mu.Lock()
	defer f.mu.Unlock()
	if at := snap.LatestTime(); at > f.stamp+int64(time.Since(f.seen)) || f.seen.IsZero() {
		f.stamp, f.seen = at, time.Now()
	}
	return f.stamp + int64(time.Since(f.seen))
}

// authorize checks whether the caller may send the request to t, or returns the target that must decide instead. Only
// servers decide, and the leader's decision is final because followers may be behind.
func (s *Server) authorize(c *call, t target, last attempt, try int) (target, error) {
	toServer := !t.local && !t.final && t.err == nil // the receiving server authorizes it
	c.grant = grant{Rights: auth.AllRights()}
	switch {
	case c.rt.Capability.OfAgents(), c.caller.Allowed:
		return t, nil
	case s.b.State == nil && s.b.Secure() && c.caller.NodeID != "":
		return t, api.NewError(api.CodeForbidden, "send the request to a server",
			"workers accept forwarded user requests only from servers")
	case toServer:
		return t, nil
	case s.b.State != nil:
		return s.authorizeOnServer(c, t, last, try)
	case !c.needsAuthorization(), c.rt.Capability == api.CapStatus:
		return t, nil
	// images belong to the whole cluster
	case t.local && c.caller.Speaker != "" && c.rt.Capability != api.CapImageWrite:
		return t, nil
	}
	return s.anyServer(last, try), nil
}

// needsAuthorization reports whether a server must authorize the request. A task is held to its permissions even in an
// open cluster, because its socket reaches an API that its network may not.
func (c *call) needsAuthorization() bool { return c.s.b.Secure() || identity.IsToken(c.caller.Token) }

// authorizeOnServer implements authorize for an agent with the server role.
func (s *Server) authorizeOnServer(c *call, t target, last attempt, try int) (target, error) {
	snap := s.b.State.Snapshot()
	c.grant = s.grantOf(snap, c.caller)
	if addr := s.substitute(c, &c.grant); addr != "" {
		c.grant = grant{Rights: auth.AllRights()} // the leader authorizes the request and filters the response
		return target{addr: addr}, nil
	}

	err := c.checkAccess(snap)
	if err == nil {
		err = s.refuseStaleACL(c)
	}
	if err == nil {
		if c.entersTask() { // in an open cluster, this server may only redirect the request
			c.auditWrite(t, "")
		}
		if c.rt.Stream || c.rt.Blocking && c.opts.index > 0 {
			s.revocable.add(c, snap.ACLIndex())
		}
		return t, nil
	}
	if leader := s.leader(last, try); leader.addr != "" && !s.b.Cluster.IsLeader() {
		return leader, nil
	}
	if errors.Is(err, api.ErrForbidden) {
		c.audit(c.r.URL.Path, err)
	}
	return t, err
}

// checkAccess returns an error if the caller lacks permission for the request.
func (c *call) checkAccess(snap *state.Snapshot) error {
	g, need := &c.grant, c.rt.Capability
	if g.All() || c.isPublic() || g.node != "" && c.isOwnNode(snap) {
		return nil
	}
	if c.readsOwnServices() {
		return nil
	}
	if c.limitedToShare() {
		return c.checkShareAccess(snap)
	}
	namespace := c.opts.namespace
	allowed := false
	switch c.rt.Scope {
	case api.ScopeNamespace:
		allowed = g.Allows(need, namespace) && namespace != api.AllNamespaces || g.Everywhere(need)
	case api.ScopeFilter:
		allowed = g.Allows(need, namespace)
		// A caller without access to the default namespace gets all the namespaces that it can see.
		widen := !allowed && !c.query.Has("namespace")
		if widen || namespace == api.AllNamespaces {
			allowed = g.Somewhere(need)
			c.opts.namespace = api.AllNamespaces
		}
	case api.ScopeObject:
		return c.checkObjectAccess(snap)
	default:
		allowed = !g.invalidToken && g.Allows(need, "")
	}
	if !allowed {
		return c.permissionDenied(need, namespace)
	}
	return nil
}

// isPublic reports whether the route requires no permissions. A token that is unknown here may have just been created,
// so acl.self is left to the leader.
func (c *call) isPublic() bool {
	return c.rt.Capability == api.CapStatus && (!c.grant.invalidToken || c.rt.Name != "acl.self")
}

// checkObjectAccess returns an error if the caller may not access the object in the path. Missing and hidden objects
// get the same error. If the path names no object, the handler checks the body with checkNamespace.
func (c *call) checkObjectAccess(snap *state.Snapshot) error {
	g, need := &c.grant, c.rt.Capability
	if !g.Somewhere(need) {
		return c.permissionDenied(need, "")
	}
	namespace, notFound := c.namespaceOf(snap)
	switch {
	case notFound == nil:
		return nil
	case namespace != "" && g.Allows(need, namespace):
		return c.checkTaskAccess(snap)
	case namespace != "" && (g.Allows(api.CapReadJob, namespace) || g.Allows(api.CapListJobs, namespace)):
		return c.permissionDenied(need, namespace)
	}
	return notFound
}

// namespaceOf returns the namespace of the object in the path, or "" if it does not exist, and the not-found error for
// that object. notFound is nil if the path names no object.
func (c *call) namespaceOf(snap *state.Snapshot) (namespace string, notFound error) {
	switch noun, _, _ := strings.Cut(c.rt.Name, "."); noun {
	case "alloc":
		if a := snap.Alloc(c.id()); a != nil {
			namespace = a.Namespace
		}
		return namespace, errAllocNotFound(c.id())
	case "deployment":
		if d, err := c.deployment(snap); err == nil {
			namespace = d.Job.Namespace
		}
		return namespace, errDeploymentNotFound(c.id())
	case "namespace":
		if snap.Namespace(c.id()) != nil {
			namespace = c.id()
		}
		return namespace, errNamespaceNotFound(c.id())
	}
	return "", nil
}

// checkNamespace returns an error if the caller lacks the route's capability in a namespace named by the request body.
func (c *call) checkNamespace(namespace string) error {
	if !c.grant.Allows(c.rt.Capability, namespace) {
		err := c.permissionDenied(c.rt.Capability, namespace)
		c.audit(c.r.URL.Path, err)
		return err
	}
	return nil
}

// isOwnNode reports whether the request concerns only the calling node: data that a worker needs to run, or an
// operation that root on that worker may perform on it.
func (c *call) isOwnNode(snap *state.Snapshot) bool {
	node := c.grant.node
	switch c.rt.Capability {
	case api.CapNodeRead, api.CapImageRead:
		return true
	case api.CapNodeWrite:
		return c.id() == node && strings.HasPrefix(c.rt.Name, "node.")
	case api.CapAgentRead, api.CapAgentWrite:
		// for a UI session, selectedAgent has not checked that the ID is not another agent's name
		if c.caller.Speaker == "" {
			if m, err := c.s.findMember(node, false); err != nil || m.ID != node {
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

// canSee reports whether the response may include objects of the namespace.
func (c *call) canSee(namespace string) bool {
	if c.readsServices() {
		return c.grant.Services(namespace)
	}
	return c.grant.Allows(c.itemCapability(), namespace)
}

// canSeeAlloc is like canSee for an allocation, which is also visible to its node.
func (c *call) canSeeAlloc(a *state.Alloc) bool {
	return c.canSee(a.Namespace) || c.grant.node != "" && a.NodeID == c.grant.node
}

// canSeeAll reports whether the caller gets the unfiltered response.
func (c *call) canSeeAll() bool {
	return !c.limitedToShare() && (c.rt.Scope != api.ScopeFilter || c.grant.Everywhere(c.itemCapability()))
}

// itemCapability returns the capability that is required to see an item of the response.
func (c *call) itemCapability() api.Capability {
	if c.rt.Capability.InNamespaces() {
		return c.rt.Capability
	}
	return api.CapReadJob
}

// permissionDenied returns an error that names the missing capability, the caller and the policies that grant the
// capability.
func (c *call) permissionDenied(need api.Capability, namespace string) *api.Error {
	if c.grant.invalidToken {
		return c.badToken()
	}
	where := ""
	if need.InNamespaces() && namespace != "" {
		where = fmt.Sprintf(" in namespace %q", namespace)
	}
	next := "you are authenticated as " + c.grant.name()
	switch {
	case c.grant.workload != nil:
		return api.NewError(api.CodeForbidden, "attach a policy to its job with `drover acl policy apply --job`",
			"permission denied: %s %s requires %s%s, which %s lacks", c.rt.Method, c.rt.Path, need, where,
			c.grant.workload.Name())
	case c.grant.node != "":
		next = "root on a worker can only manage that node: use sudo on a server, or `drover login`"
	case c.grant.token == nil && c.grant.run == "":
		next = "the request has no token: set DROVER_TOKEN, use sudo on a server, or run `drover login`"
	}
	if t := c.grant.token; t != nil && len(t.Policies) == 1 && api.PolicyScope(t.Policies[0]) != "" {
		next += ", which is limited to that namespace; ask an operator"
	} else if have := auth.PoliciesWith(need); len(have) > 0 {
		next += "; policies that grant it: " + strings.Join(have, ", ")
	}
	return api.NewError(api.CodeForbidden, next, "permission denied: %s %s requires %s%s", c.rt.Method, c.rt.Path, need,
		where)
}

// name returns the caller's display name, followed by its policies and roles.
func (g *grant) name() string {
	t := g.token
	if t == nil {
		return cmp.Or(g.run, "nobody")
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

// maxACLStaleness is how long a server without a leader still serves requests that require current ACLs.
const maxACLStaleness = 10 * time.Second

// refuseStaleACL rejects sensitive requests on a server that has lost contact with the leader, because that server does
// not learn about revoked tokens. If the other servers have a leader, it rejects all but public requests.
func (s *Server) refuseStaleACL(c *call) error {
	need := c.rt.Capability
	secret := need == api.CapAllocExec || need == api.CapVariables || c.rt.Name == "operator.recovery-code"
	if !c.usesToken(&c.grant) {
		return nil
	}
	if refuse := secret && s.lostLeader() || s.missesACLChanges(); !refuse {
		return nil
	}
	return api.NewError(api.CodeNoLeader, "use sudo on this server, or use another server",
		"%s: this server cannot verify that your token is still valid", s.noLeader())
}

// date returns the date by which schedules, certificates and identities are judged.
func (s *Server) date() time.Time {
	if s.b.Date == nil {
		return time.Now()
	}
	return s.b.Date()
}
