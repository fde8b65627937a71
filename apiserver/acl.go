package apiserver

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/listing"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func aclHandlers() handlers {
	return handlers{
		"acl.policy.list":   read(listPolicies, nil),
		"acl.policy.read":   read(readPolicy, nil),
		"acl.policy.put":    withBody(putPolicy),
		"acl.policy.delete": respond(deletePolicy),
		"acl.role.list":     read(listRoles, nil),
		"acl.role.read":     read(readRole, nil),
		"acl.role.put":      withBody(putRole),
		"acl.role.delete":   respond(deleteRole),
		"acl.token.list":    read(listTokens, nil),
		"acl.token.read":    read(readToken, nil),
		"acl.token.create":  withBody(createToken),
		"acl.token.update":  withBody(updateToken),
		"acl.token.revoke":  respond(revokeToken),
		"acl.user.revoke":   withBody(revokeUser),
		"acl.self":          read(aclSelf, nil),
	}
}

func policyView(p *state.ACLPolicy) api.ACLPolicyView {
	v := api.ACLPolicyView{ACLPolicy: *p.WithNodeExec(), BuiltIn: isBuiltIn(p.Name) && p.CreateIndex == 0}
	v.ExplicitNodeExec, v.Rules, v.WrittenAtLevel = false, "", 0
	return v
}

func isBuiltIn(name string) bool {
	return api.PolicyScope(name) != "" ||
		slices.ContainsFunc(auth.BuiltInPolicies(), func(p *state.ACLPolicy) bool { return p.Name == name })
}

func listPolicies(c *call, snap *state.Snapshot) ([]api.ACLPolicyView, error) {
	rows := slices.Collect(snap.ACLPolicies())
	for _, p := range auth.BuiltInPolicies() {
		if snap.ACLPolicy(p.Name) == nil && auth.Policy(snap, p.Name) != nil {
			rows = append(rows, p)
		}
	}
	rows = slices.DeleteFunc(rows, func(p *state.ACLPolicy) bool { return !strings.HasPrefix(p.Name, c.opts.prefix) })
	slices.SortFunc(rows, func(a, b *state.ACLPolicy) int { return strings.Compare(a.Name, b.Name) })
	return page(c, slices.Values(rows), func(p *state.ACLPolicy) string { return p.Name }, policyView)
}

func readPolicy(c *call, snap *state.Snapshot) (*api.ACLPolicyView, error) {
	p := auth.Policy(snap, c.id())
	if p == nil && c.id() == auth.PolicyCatalog {
		p = auth.DefaultCatalogPolicy()
	}
	if p == nil {
		return nil, errPolicyNotFound(snap, c.id())
	}
	v := policyView(p)
	query := parser{values: c.query}
	if query.flag("rules") && c.s.b.FormatPolicy != nil {
		v.Rules = cmp.Or(p.Rules, c.s.b.FormatPolicy(&v.ACLPolicy))
	}
	return &v, query.err
}

// parseRules returns the policy that the file in p.Rules describes, or p if it has none.
func (c *call) parseRules(p *state.ACLPolicy) (*state.ACLPolicy, error) {
	if p.Rules == "" {
		return p, nil
	}
	if c.s.b.ParsePolicy == nil {
		return nil, api.NewError(api.CodeUnavailable, "send the policy's fields", "this agent does not parse policies")
	}
	if len(p.Namespaces)+len(p.HostVolumes) > 0 || p.Node+p.Agent+p.Operator+p.Image+p.Volume != "" {
		return nil, api.NewError(api.CodeInvalid, "send only one of them",
			"policy %q has both Rules and the fields that Rules would set", p.Name)
	}
	if len(p.Rules) > state.MaxRulesBytes {
		return nil, api.NewError(api.CodeInvalid, "split it into several policies",
			"policy %.128q: rules: must be at most %d bytes, got %d", p.Name, state.MaxRulesBytes, len(p.Rules))
	}
	parsed, err := c.s.b.ParsePolicy(p.Rules)
	if err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "policy %q: %s", p.Name, err)
	}
	parsed.Name, parsed.Description, parsed.Rules = p.Name, p.Description, p.Rules
	parsed.JobACL, parsed.Semantics = p.JobACL, cmp.Or(p.Semantics, parsed.Semantics)
	return parsed, nil
}

func errPolicyNotFound(snap *state.Snapshot, name string) *api.Error {
	if namespace := api.PolicyScope(name); namespace != "" && snap.Namespace(namespace) == nil {
		return api.NewError(api.CodeNotFound, "create it with `drover namespace apply`",
			"namespace %.100q not found", namespace)
	} else if namespace != "" {
		return api.NewError(api.CodeNotFound,
			strings.Join(auth.ScopablePolicies(), ", ")+" can be limited to a namespace",
			"policy %.100q not found", name)
	}
	if name == auth.PolicyCatalog {
		return api.NewError(api.CodeNotFound, "store it with `drover acl policy apply` first",
			"policy %s is not stored; its default applies only to the Consul catalog", name)
	}
	var names []string
	for p := range snap.ACLPolicies() {
		names = append(names, p.Name)
	}
	for _, p := range auth.BuiltInPolicies() {
		names = append(names, p.Name)
	}
	next := cmp.Or(listing.DidYouMean(wording.Nearest(name, names)),
		"list them with `drover acl policy list` or GET /v1/acl/policies")
	return api.NewError(api.CodeNotFound, next, "policy %s not found", name)
}

// checkPoliciesExist returns an error if a policy does not exist. A misspelled name would silently grant less than
// intended.
func checkPoliciesExist(snap *state.Snapshot, names []string) error {
	for _, name := range names {
		if auth.Policy(snap, name) == nil {
			e := errPolicyNotFound(snap, name)
			e.Code = api.CodeInvalid
			return e
		}
	}
	return nil
}

// checkNotBuiltIn returns an error for a built-in policy, which cannot be changed.
func checkNotBuiltIn(name string) error {
	if isBuiltIn(name) {
		return api.NewError(api.CodeConflict, "create a policy with a different name",
			"policy %s is built in and cannot be changed", name)
	}
	return nil
}

// checkPolicyName returns an error unless a policy can be stored under a name. A cluster that does not use the built-in
// state.PolicyCI can have its own.
func checkPolicyName(snap *state.Snapshot, name string) error {
	if name == auth.PolicyHostAccess && snap.ACLPolicy(name) != nil { // it was stored before the name was reserved
		return nil
	}
	if name != state.PolicyCI {
		return checkNotBuiltIn(name)
	}

	used := false
	for t := range snap.ACLTokens() {
		used = used || t.BuiltInCI && !t.Expired(snap.LatestTime())
	}
	for r := range snap.ACLRoles() {
		used = used || r.BuiltInCI
	}
	if used && snap.ACLPolicy(name) == nil {
		return api.NewError(api.CodeConflict, "create a policy with a different name",
			"policy %s is built in, and cannot be replaced while tokens or roles have it", name)
	}
	return nil
}

// checkPolicyDeletion returns an error if the policy in the path cannot be deleted.
func (c *call) checkPolicyDeletion(snap *state.Snapshot) error {
	if c.id() == auth.PolicyHostAccess && snap.ACLPolicy(c.id()) != nil {
		return checkNotHeld(snap, c.id())
	}
	if c.id() != state.PolicyCI || snap.ACLPolicy(c.id()) == nil {
		return checkNotBuiltIn(c.id())
	}

	for i := range snap.Invitations() {
		if i.Uses != 0 && i.Until() > c.clusterNow(snap) && slices.Contains(i.Policies, c.id()) {
			return api.NewError(api.CodeConflict,
				"revoke it first with "+wording.InlineCommand("invite revoke", "", i.ID),
				"the invitation of %s would grant the built-in policy %s instead", i.User, c.id())
		}
	}
	for i := range snap.SSOIssuers() {
		if slices.ContainsFunc(i.Rules, func(r state.SSORule) bool { return slices.Contains(r.Policies, c.id()) }) {
			return api.NewError(api.CodeConflict, "remove it first with `drover sso deny`",
				"a rule of issuer %s would grant the built-in policy %s instead", i.Name, c.id())
		}
	}
	return nil
}

func putPolicy(c *call, p *state.ACLPolicy) (*api.WriteResponse, error) {
	if p.Name = cmp.Or(p.Name, c.id()); p.Name != c.id() {
		return nil, api.NewError(api.CodeInvalid, "", "policy %s in the path does not match %s in the request body",
			c.id(), p.Name)
	}
	if p.JobACL != nil && *p.JobACL == (state.JobACL{}) { // Nomad's clients send this for none
		p.JobACL = nil
	}
	p, err := c.parseRules(p)
	if err != nil {
		return nil, err
	}
	if err := p.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "policy %q: %s", p.Name, err)
	}
	if err := checkPolicyName(c.s.b.State.Snapshot(), p.Name); err != nil {
		return nil, err
	}
	if err := auth.CheckPolicy(p); err != nil {
		return nil, err
	}
	p.ExplicitNodeExec, p.WrittenAtLevel = false, 0 // determined by the feature level
	p.Semantics = semanticsOf(c.s.b.State.Snapshot(), p)
	if p.Name == auth.PolicyCatalog && p.Rules == "" && c.s.b.FormatPolicy != nil {
		p.Rules = cmp.Or(c.s.b.FormatPolicy(p), "\n") // see auth.CatalogNamespaces
	}
	return c.commit(state.PutACLPolicy{RequestID: c.requestID, Policy: p, Time: c.s.b.Now()})
}

func deletePolicy(c *call) (*api.WriteResponse, error) {
	if err := c.checkPolicyDeletion(c.s.b.State.Snapshot()); err != nil {
		return nil, err
	}
	return c.commit(state.DeleteACLPolicy{RequestID: c.requestID, Name: c.id(), Time: c.s.b.Now()})
}

func listRoles(c *call, snap *state.Snapshot) ([]state.ACLRole, error) {
	rows := filtered(snap.ACLRoles(), func(r *state.ACLRole) bool { return strings.HasPrefix(r.Name, c.opts.prefix) })
	return page(c, rows, func(r *state.ACLRole) string { return r.Name },
		func(r *state.ACLRole) state.ACLRole { return *r })
}

func readRole(c *call, snap *state.Snapshot) (*state.ACLRole, error) {
	r := snap.ACLRole(roleName(snap, c.id()))
	if r == nil {
		return nil, api.NewError(api.CodeNotFound, "list them with `drover acl role list` or GET /v1/acl/roles",
			"role %s not found", c.id())
	}
	return r, nil
}

func putRole(c *call, r *state.ACLRole) (*api.WriteResponse, error) {
	if r.Name = cmp.Or(r.Name, c.id()); r.Name != c.id() {
		return nil, api.NewError(api.CodeInvalid, "", "role %s in the path does not match %s in the request body",
			c.id(), r.Name)
	}
	if err := r.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "role %q: %s", r.Name, err)
	}
	if err := checkPoliciesExist(c.s.b.State.Snapshot(), r.Policies); err != nil {
		return nil, err
	}
	if old := c.s.b.State.Snapshot().ACLRole(r.Name); old != nil {
		r.NomadID = cmp.Or(r.NomadID, old.NomadID)
	}
	return c.commit(state.PutACLRole{RequestID: c.requestID, Role: r, Time: c.s.b.Now()})
}

func deleteRole(c *call) (*api.WriteResponse, error) {
	name := roleName(c.s.b.State.Snapshot(), c.id())
	return c.commit(state.DeleteACLRole{RequestID: c.requestID, Name: name, Time: c.s.b.Now()})
}
