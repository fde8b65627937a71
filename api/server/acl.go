package server

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/acl"
	"github.com/drover-io/drover/api/server/internal/fields"
	"github.com/drover-io/drover/internal/nearest"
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
		"acl.self":          read(aclSelf, nil),
	}
}

func policyView(p *state.ACLPolicy) api.ACLPolicyView {
	v := api.ACLPolicyView{ACLPolicy: *p.WithNodeExec(), BuiltIn: isBuiltIn(p.Name)}
	v.ExplicitNodeExec, v.Rules, v.WrittenAtLevel = false, "", 0
	return v
}

func isBuiltIn(name string) bool {
	return api.PolicyScope(name) != "" ||
		slices.ContainsFunc(acl.BuiltIn(), func(p *state.ACLPolicy) bool { return p.Name == name })
}

func listPolicies(c *call, snap *state.Snapshot) ([]api.ACLPolicyView, error) {
	rows := slices.AppendSeq(acl.BuiltIn(), snap.ACLPolicies())
	rows = slices.DeleteFunc(rows, func(p *state.ACLPolicy) bool { return !strings.HasPrefix(p.Name, c.opts.prefix) })
	slices.SortFunc(rows, func(a, b *state.ACLPolicy) int { return strings.Compare(a.Name, b.Name) })
	return page(c, slices.Values(rows), func(p *state.ACLPolicy) string { return p.Name }, policyView)
}

func readPolicy(c *call, snap *state.Snapshot) (*api.ACLPolicyView, error) {
	p := acl.Policy(snap, c.id())
	if p == nil && c.id() == acl.PolicyCatalog {
		p = acl.DefaultCatalogPolicy()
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
	parsed.Name, parsed.Description, parsed.Rules = p.Name, p.Description, ""
	parsed.JobACL, parsed.Semantics = p.JobACL, cmp.Or(p.Semantics, parsed.Semantics)
	if c.s.b.State.Snapshot().Level() >= 4 {
		parsed.Rules = p.Rules
	}
	return parsed, nil
}

func errPolicyNotFound(snap *state.Snapshot, name string) *api.Error {
	if namespace := api.PolicyScope(name); namespace != "" && snap.Namespace(namespace) == nil {
		return api.NewError(api.CodeNotFound, "create it with `drover namespace apply`",
			"namespace %.100q not found", namespace)
	} else if namespace != "" {
		return api.NewError(api.CodeNotFound, "at feature level 4 or higher, "+strings.Join(acl.Scopable(), ", ")+
			" can be limited to a namespace", "policy %.100q not found", name)
	}
	if name == acl.PolicyCatalog {
		return api.NewError(api.CodeNotFound, "store it with `drover acl policy apply` first",
			"policy %s is not stored; its default applies only to the Consul catalog", name)
	}
	var names []string
	for p := range snap.ACLPolicies() {
		names = append(names, p.Name)
	}
	for _, p := range acl.BuiltIn() {
		names = append(names, p.Name)
	}
	next := cmp.Or(fields.DidYouMean(nearest.Name(name, names)),
		"list them with `drover acl policy list` or GET /v1/acl/policies")
	return api.NewError(api.CodeNotFound, next, "policy %s not found", name)
}

// checkPoliciesExist returns an error if a policy does not exist. A misspelled name would silently grant less than
// intended.
func checkPoliciesExist(snap *state.Snapshot, names []string) error {
	for _, name := range names {
		if acl.Policy(snap, name) == nil {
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
	if err := checkNotBuiltIn(p.Name); err != nil {
		return nil, err
	}
	if err := acl.Check(p); err != nil {
		return nil, err
	}
	p.ExplicitNodeExec, p.WrittenAtLevel = false, 0 // determined by the feature level
	p.Semantics = semanticsOf(c.s.b.State.Snapshot(), p)
	if p.Name == acl.PolicyCatalog && p.Rules == "" && c.s.b.FormatPolicy != nil &&
		c.s.b.State.Snapshot().Level() >= 4 {
		p.Rules = cmp.Or(c.s.b.FormatPolicy(p), "\n") // see acl.CatalogNamespaces
	}
	return c.commit(state.PutACLPolicy{RequestID: c.requestID, Policy: p, Time: c.s.b.Now()})
}

func deletePolicy(c *call) (*api.WriteResponse, error) {
	if err := checkNotBuiltIn(c.id()); err != nil {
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

func tokenView(snap *state.Snapshot, t *state.ACLToken) api.ACLTokenView {
	v := api.ACLTokenView{
		AccessorID: t.AccessorID, Name: t.Name, Type: t.Type, Policies: t.Policies, Roles: t.Roles,
		CreateTime: time.Unix(0, snap.Date(t.Time)).UTC(), CreateIndex: t.CreateIndex, ModifyIndex: t.ModifyIndex,
		RenewalPeriod: t.Period, Global: t.Global,
	}
	if t.TTL > 0 {
		end := v.CreateTime.Add(t.TTL)
		if t.Period > 0 { // count from the last renewal, because cluster time may have been paused before it
			end = time.Unix(0, snap.Date(t.Time+int64(t.TTL-t.Period))).UTC().Add(t.Period)
		}
		v.ExpirationTime = &end
	}
	return v
}

// listTokens lists the valid tokens. It omits login links and sessions that belong to other tokens.
func listTokens(c *call, snap *state.Snapshot) ([]api.ACLTokenView, error) {
	now := c.clusterNow(snap)
	rows := slices.SortedFunc(filtered(snap.ACLTokens(), func(t *state.ACLToken) bool {
		return strings.HasPrefix(t.AccessorID, c.opts.prefix) && snap.EffectiveToken(t, now) != nil &&
			(t.Owner == nil || t.Owner.NodeID != "" && t.Type == state.TokenSession)
	}), func(a, b *state.ACLToken) int { return strings.Compare(a.AccessorID, b.AccessorID) })
	return page(c, slices.Values(rows), func(t *state.ACLToken) string { return t.AccessorID },
		func(t *state.ACLToken) api.ACLTokenView { return tokenView(snap, t) })
}

func readToken(c *call, snap *state.Snapshot) (*api.ACLTokenView, error) {
	t := snap.ACLTokenOf(c.id())
	if t == nil {
		return nil, api.NewError(api.CodeNotFound, "list them with `drover acl token list` or GET /v1/acl/tokens",
			"token %s not found", c.id())
	}
	v := tokenView(snap, t)
	query := parser{values: c.query}
	// A caller who can create tokens gains no permission from the secret of another one.
	if key := snap.DataKey(t.DataKey); query.flag("secret") && key != nil && c.grant.Allows(api.CapACLWrite, "") {
		secret, err := c.s.b.Unseal(key.Key, secretContext(t), t.Sealed)
		if err != nil {
			return nil, fmt.Errorf("read the secret of token %s: %w", t.AccessorID, err)
		}
		c.audit("token "+t.AccessorID, nil)
		v.StoredSecret = string(secret)
	}
	return &v, query.err
}

// secretContext returns the name that binds an encrypted secret to its token. Stored tokens depend on this format.
func secretContext(t *state.ACLToken) string { return "token " + t.AccessorID }

// storeSecret adds the encrypted secret to a new token.
func (c *call) storeSecret(t *state.ACLToken, secret string) error {
	key, err := c.dataKey()
	if err != nil {
		return err
	}
	t.DataKey = key.ID
	t.Sealed, err = c.s.b.Seal(key.Key, secretContext(t), []byte(secret))
	return err
}

// tokenRow validates req and returns the token that it describes.
func (c *call) tokenRow(id string, req *api.ACLTokenRequest) (*state.ACLToken, error) {
	row := &state.ACLToken{AccessorID: id, Name: req.Name, Type: cmp.Or(req.Type, state.TokenClient),
		Policies: req.Policies, Roles: req.Roles, TTL: req.ExpirationTTL}
	if err := row.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "token %q: %s", cmp.Or(req.Name, id), err)
	}
	snap := c.s.b.State.Snapshot()
	for _, name := range req.Roles {
		if snap.ACLRole(name) == nil {
			return nil, api.NewError(api.CodeInvalid, "list them with `drover acl role list`", "role %s not found",
				name)
		}
	}
	return row, checkPoliciesExist(snap, req.Policies)
}

func createToken(c *call, req *api.ACLTokenRequest) (*api.NewACLToken, error) {
	secret := newUUID()
	row, err := c.tokenRow(newUUID(), req)
	if err != nil {
		return nil, err
	}
	row.SecretHash, row.Global = HashSecret(secret), req.Global
	if req.StoreSecret {
		if err := c.storeSecret(row, secret); err != nil {
			return nil, err
		}
	}
	if _, err := c.commit(state.PutACLToken{RequestID: c.requestID, Token: row, Time: c.s.b.Now()}); err != nil {
		return nil, err
	}
	out := &api.NewACLToken{SecretID: secret}
	if snap := c.s.b.State.Snapshot(); snap.ACLToken(row.SecretHash) != nil {
		out.ACLTokenView = tokenView(snap, snap.ACLToken(row.SecretHash))
	}
	return out, nil
}

func updateToken(c *call, req *api.ACLTokenRequest) (*api.WriteResponse, error) {
	row, err := c.tokenRow(c.id(), req)
	if err != nil {
		return nil, err
	}
	return c.commit(state.PutACLToken{RequestID: c.requestID, Token: row, Time: c.s.b.Now()})
}

func revokeToken(c *call) (*api.WriteResponse, error) {
	return c.commit(state.DeleteACLToken{RequestID: c.requestID, AccessorID: c.id(), Time: c.s.b.Now()})
}

// aclSelf returns the caller's capabilities in the request's namespace, and the namespaces that the caller can access.
func aclSelf(c *call, snap *state.Snapshot) (*api.ACLSelf, error) {
	g := &c.grant
	out := &api.ACLSelf{Management: g.All(), Open: g.open, Capabilities: []string{}, Namespaces: []string{}}
	if g.token != nil {
		out.ACLTokenView = tokenView(snap, g.token)
	}
	if g.workload != nil {
		out.ACLTokenView = workloadView(snap, g.workload)
	}
	if path := c.query.Get("variable"); path != "" {
		out.WritesVariable = g.Variable(c.opts.namespace, path, state.VariableWrite)
	}
	all := slices.Sorted(maps.Keys(userCapabilities()))
	for _, capability := range all {
		if !capability.OfAgents() && g.Allows(capability, c.opts.namespace) {
			out.Capabilities = append(out.Capabilities, string(capability))
		}
	}
	for n := range snap.Namespaces() {
		if slices.ContainsFunc(all, func(x api.Capability) bool { return x.InNamespaces() && g.Allows(x, n.Name) }) {
			out.Namespaces = append(out.Namespaces, n.Name)
		}
	}
	return out, nil
}

// HashSecret returns the hash under which the state stores a token's secret.
func HashSecret(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// newUUID returns a random UUID, the format that Nomad clients expect of tokens.
func newUUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // documented never to fail
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

func oneTimeHandlers() handlers {
	return handlers{
		"acl.token.link":     respond(createLoginLink),
		"acl.token.exchange": withBody(exchangeToken),
		"ui.logout":          respond(endSession),
	}
}

// linkOwner returns the identity that a login link created by the caller logs in as.
func (c *call) linkOwner() (state.TokenOwner, error) {
	const login = "use sudo on a node, set DROVER_TOKEN, or run `drover login`"
	var err error
	switch t := c.grant.token; {
	case c.grant.open:
		return state.TokenOwner{}, api.NewError(api.CodeInvalid, "",
			"this cluster is open, so its web UI does not require a login")
	case c.grant.invalidToken:
		err = api.NewError(api.CodeForbidden, login, "the token is unknown, revoked or expired")
	case c.grant.workload != nil:
		err = api.NewError(api.CodeForbidden, login, "a workload identity cannot create a login link")
	case t != nil && t.Owner != nil: // otherwise a session could extend itself indefinitely
		err = api.NewError(api.CodeForbidden, login, "a web UI session cannot create a login link")
	case t != nil:
		return state.TokenOwner{AccessorID: t.AccessorID, SecretHash: t.SecretHash}, nil
	case c.caller.Speaker != "":
		return state.TokenOwner{NodeID: c.caller.Speaker}, nil
	default:
		err = api.NewError(api.CodeForbidden, login, "the request has no token")
	}
	c.audit(c.r.URL.Path, err)
	return state.TokenOwner{}, err
}

func createLoginLink(c *call) (*api.LoginLink, error) {
	owner, err := c.linkOwner()
	if err != nil {
		return nil, err
	}
	snap := c.s.b.State.Snapshot()
	out := &api.LoginLink{OneTimeSecretID: newUUID(), PublicURL: c.publicURL(snap)}
	cmd := state.CreateLoginLink{RequestID: c.requestID, AccessorID: newUUID(),
		SecretHash: HashSecret(out.OneTimeSecretID), Owner: owner, Time: c.s.b.Now()}
	if owner.NodeID != "" {
		cmd.Name, out.WorkerID = c.actor(), c.grant.node
	}
	if _, err := c.commit(cmd); err != nil {
		return nil, err
	}
	snap = c.s.b.State.Snapshot()
	link := snap.EffectiveToken(snap.ACLToken(cmd.SecretHash), c.clusterNow(snap))
	if link == nil {
		return nil, api.NewError(api.CodeForbidden, "log in again", "your token was revoked or has expired")
	}
	out.ExpirationTime = *tokenView(snap, link).ExpirationTime
	return out, nil
}

// publicURL returns the URL of the API for its first host name with a valid certificate, or "" if there is none.
func (c *call) publicURL(snap *state.Snapshot) string {
	_, port, err := net.SplitHostPort(c.s.self().HTTPAddr)
	if err != nil {
		return ""
	}
	for _, row := range snap.APICertificates() {
		if issued := snap.Usable(row); issued != nil && time.Now().UnixNano() < issued.NotAfter {
			return "https://" + net.JoinHostPort(row.Host, port)
		}
	}
	return ""
}

// exchangeToken exchanges the secret of a login link for a session. The route requires no token, so an invalid secret
// must not cause a write to the Raft log.
func exchangeToken(c *call, req *api.OneTimeRequest) (*api.NewACLToken, error) {
	hash := HashSecret(req.OneTimeSecretID)
	secret := newUUID()
	snap := c.s.b.State.Snapshot()
	link := snap.EffectiveToken(snap.ACLToken(hash), c.clusterNow(snap))
	invalid := api.NewError(api.CodeForbidden, "run `drover ui` for a new link",
		"this login link has already been used or has expired")
	if link == nil || link.Type != state.TokenOneTime {
		c.audit("", invalid)
		return nil, invalid
	}
	c.grant.token = link // the audit log names the user who logs in
	if _, err := c.commit(state.ExchangeACLToken{RequestID: c.requestID, OneTime: hash, AccessorID: newUUID(),
		SecretHash: HashSecret(secret), Time: c.s.b.Now()}); err != nil {
		return nil, err
	}
	snap = c.s.b.State.Snapshot()
	session := snap.EffectiveToken(snap.ACLToken(HashSecret(secret)), c.clusterNow(snap))
	if session == nil {
		return nil, invalid
	}
	return &api.NewACLToken{SecretID: secret, ACLTokenView: tokenView(snap, session)}, nil
}

// endSession deletes the caller's token if it is a UI session. Other tokens are not deleted, because a user who pasted
// a token into the UI still needs it after logging out.
func endSession(c *call) (*api.WriteResponse, error) {
	t := c.grant.token
	if t == nil || t.Owner == nil {
		return &api.WriteResponse{RequestID: c.requestID}, nil
	}
	return c.commit(state.DeleteACLToken{RequestID: c.requestID, AccessorID: t.AccessorID, Time: c.s.b.Now()})
}
