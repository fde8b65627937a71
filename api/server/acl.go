package server

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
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
		"acl.policy.put":    take(putPolicy),
		"acl.policy.delete": answer(deletePolicy),
		"acl.role.list":     read(listRoles, nil),
		"acl.role.read":     read(readRole, nil),
		"acl.role.put":      take(putRole),
		"acl.role.delete":   answer(deleteRole),
		"acl.token.list":    read(listTokens, nil),
		"acl.token.read":    read(readToken, nil),
		"acl.token.create":  take(createToken),
		"acl.token.update":  take(updateToken),
		"acl.token.revoke":  answer(revokeToken),
		"acl.self":          read(aclSelf, nil),
	}
}

func policyView(p *state.ACLPolicy) api.ACLPolicyView {
	v := api.ACLPolicyView{ACLPolicy: *p.WithNodeExec(), BuiltIn: isBuiltIn(p.Name)}
	v.ExplicitNodeExec = false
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
	if p == nil {
		return nil, noPolicy(snap, c.id())
	}
	v := policyView(p)
	return &v, nil
}

func noPolicy(snap *state.Snapshot, name string) *api.Error {
	if namespace := api.PolicyScope(name); namespace != "" && snap.Namespace(namespace) == nil {
		return api.NewError(api.CodeNotFound, "create it with `drover namespace apply`",
			"there is no namespace %.100q", namespace)
	} else if namespace != "" {
		return api.NewError(api.CodeNotFound, "from cluster level 4 on, "+strings.Join(acl.Scopable(), ", ")+
			" can be limited to a namespace", "there is no policy %.100q", name)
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
	return api.NewError(api.CodeNotFound, next, "there is no policy %s", name)
}

// knownPolicies refuses the name of a policy that there is not: whoever misspells one would be allowed less than meant.
func knownPolicies(snap *state.Snapshot, names []string) error {
	for _, name := range names {
		if acl.Policy(snap, name) == nil {
			e := noPolicy(snap, name)
			e.Code = api.CodeInvalid
			return e
		}
	}
	return nil
}

// changeable refuses to change a policy that is built in.
func changeable(name string) error {
	if isBuiltIn(name) {
		return api.NewError(api.CodeConflict, "write one with another name", "policy %s is part of every cluster", name)
	}
	return nil
}

func putPolicy(c *call, p *state.ACLPolicy) (*api.WriteResponse, error) {
	if p.Name = cmp.Or(p.Name, c.id()); p.Name != c.id() {
		return nil, api.NewError(api.CodeInvalid, "", "the path names policy %s, the body %s", c.id(), p.Name)
	}
	if err := p.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "policy %q: %s", p.Name, err)
	}
	if err := changeable(p.Name); err != nil {
		return nil, err
	}
	if err := acl.Check(p); err != nil {
		return nil, err
	}
	p.ExplicitNodeExec = false // the cluster's level decides
	return c.written(state.PutACLPolicy{RequestID: c.requestID, Policy: p, Time: c.s.b.Now()})
}

func deletePolicy(c *call) (*api.WriteResponse, error) {
	if err := changeable(c.id()); err != nil {
		return nil, err
	}
	return c.written(state.DeleteACLPolicy{RequestID: c.requestID, Name: c.id(), Time: c.s.b.Now()})
}

func listRoles(c *call, snap *state.Snapshot) ([]state.ACLRole, error) {
	rows := filtered(snap.ACLRoles(), func(r *state.ACLRole) bool { return strings.HasPrefix(r.Name, c.opts.prefix) })
	return page(c, rows, func(r *state.ACLRole) string { return r.Name },
		func(r *state.ACLRole) state.ACLRole { return *r })
}

func readRole(c *call, snap *state.Snapshot) (*state.ACLRole, error) {
	r := snap.ACLRole(c.id())
	if r == nil {
		return nil, api.NewError(api.CodeNotFound, "list them with `drover acl role list` or GET /v1/acl/roles",
			"there is no role %s", c.id())
	}
	return r, nil
}

func putRole(c *call, r *state.ACLRole) (*api.WriteResponse, error) {
	if r.Name = cmp.Or(r.Name, c.id()); r.Name != c.id() {
		return nil, api.NewError(api.CodeInvalid, "", "the path names role %s, the body %s", c.id(), r.Name)
	}
	if err := r.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "role %q: %s", r.Name, err)
	}
	if err := knownPolicies(c.s.b.State.Snapshot(), r.Policies); err != nil {
		return nil, err
	}
	return c.written(state.PutACLRole{RequestID: c.requestID, Role: r, Time: c.s.b.Now()})
}

func deleteRole(c *call) (*api.WriteResponse, error) {
	return c.written(state.DeleteACLRole{RequestID: c.requestID, Name: c.id(), Time: c.s.b.Now()})
}

func tokenView(snap *state.Snapshot, t *state.ACLToken) api.ACLTokenView {
	v := api.ACLTokenView{
		AccessorID: t.AccessorID, Name: t.Name, Type: t.Type, Policies: t.Policies, Roles: t.Roles,
		CreateTime: time.Unix(0, snap.Date(t.Time)).UTC(), CreateIndex: t.CreateIndex, ModifyIndex: t.ModifyIndex,
		RenewalPeriod: t.Period,
	}
	if t.TTL > 0 {
		end := v.CreateTime.Add(t.TTL)
		if t.Period > 0 { // counted from the last renewal: cluster time may have stood still before
			end = time.Unix(0, snap.Date(t.Time+int64(t.TTL-t.Period))).UTC().Add(t.Period)
		}
		v.ExpirationTime = &end
	}
	return v
}

// listTokens lists those that still count. It omits login links, and the sessions of other tokens.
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
			"there is no token %s", c.id())
	}
	v := tokenView(snap, t)
	return &v, nil
}

// tokenRow is the row that a request describes.
func (c *call) tokenRow(id string, req *api.ACLTokenRequest) (*state.ACLToken, error) {
	row := &state.ACLToken{AccessorID: id, Name: req.Name, Type: cmp.Or(req.Type, state.TokenClient),
		Policies: req.Policies, Roles: req.Roles, TTL: req.ExpirationTTL}
	if err := row.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "token %q: %s", cmp.Or(req.Name, id), err)
	}
	snap := c.s.b.State.Snapshot()
	for _, name := range req.Roles {
		if snap.ACLRole(name) == nil {
			return nil, api.NewError(api.CodeInvalid, "list them with `drover acl role list`", "there is no role %s",
				name)
		}
	}
	return row, knownPolicies(snap, req.Policies)
}

func createToken(c *call, req *api.ACLTokenRequest) (*api.NewACLToken, error) {
	secret := newUUID()
	row, err := c.tokenRow(newUUID(), req)
	if err != nil {
		return nil, err
	}
	row.SecretHash = HashSecret(secret)
	if _, err := c.written(state.PutACLToken{RequestID: c.requestID, Token: row, Time: c.s.b.Now()}); err != nil {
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
	return c.written(state.PutACLToken{RequestID: c.requestID, Token: row, Time: c.s.b.Now()})
}

func revokeToken(c *call) (*api.WriteResponse, error) {
	return c.written(state.DeleteACLToken{RequestID: c.requestID, AccessorID: c.id(), Time: c.s.b.Now()})
}

// aclSelf says what the caller may do in the namespace of the request, and where else.
func aclSelf(c *call, snap *state.Snapshot) (*api.ACLSelf, error) {
	g := &c.grant
	out := &api.ACLSelf{Management: g.All(), Open: g.open, Capabilities: []string{}, Namespaces: []string{}}
	if g.token != nil {
		out.ACLTokenView = tokenView(snap, g.token)
	}
	all := slices.Sorted(maps.Keys(userCapabilities()))
	for _, one := range all {
		if !one.OfAgents() && g.Allows(one, c.opts.namespace) {
			out.Capabilities = append(out.Capabilities, string(one))
		}
	}
	for n := range snap.Namespaces() {
		if slices.ContainsFunc(all, func(x api.Capability) bool { return x.InNamespaces() && g.Allows(x, n.Name) }) {
			out.Namespaces = append(out.Namespaces, n.Name)
		}
	}
	return out, nil
}

// HashSecret is what the state keeps of a token's secret.
func HashSecret(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// newUUID is a random one: programs that know Nomad's tokens expect this form.
func newUUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails, says crypto/rand
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
