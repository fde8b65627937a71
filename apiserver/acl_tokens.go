package apiserver

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/state"
)

func tokenView(snap *state.Snapshot, t *state.ACLToken) api.ACLTokenView {
	v := api.ACLTokenView{
		AccessorID: t.AccessorID, Name: t.Name, Type: t.Type, Policies: t.Policies, Roles: t.Roles,
		CreateTime: time.Unix(0, snap.Date(t.Time)).UTC(), CreateIndex: t.CreateIndex, ModifyIndex: t.ModifyIndex,
		RenewalPeriod: t.Period, Global: t.Global,
	}
	for _, name := range t.Policies {
		if auth.Policy(snap, name) == nil {
			v.DeletedPolicies = append(v.DeletedPolicies, name)
		}
	}
	if t.TTL > 0 {
		end := time.Unix(0, snap.TokenEndDate(t)).UTC()
		v.ExpirationTime = &end
	}
	if t.SSO != nil {
		v.Issuer, v.Subject = t.SSO.Issuer, t.SSO.Subject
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
		c.audit(snap.AuditName("token "+t.AccessorID), nil)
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
	row, err := c.tokenRow(newUUID(), req)
	if err != nil {
		return nil, err
	}
	row.Global, row.SSO = req.Global, c.derivedLogin(&row.TTL)
	return c.issueToken(row, req.StoreSecret)
}

// issueToken gives a new token its secret and commits it.
func (c *call) issueToken(row *state.ACLToken, storeSecret bool) (*api.NewACLToken, error) {
	secret := newUUID()
	row.SecretHash = HashSecret(secret)
	if storeSecret {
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

// revokeToken deletes the token last, so that a request that has failed can be repeated.
func revokeToken(c *call) (*api.WriteResponse, error) {
	if err := revokeOlderInvitations(c); err != nil {
		return nil, err
	}
	return c.commit(state.DeleteACLToken{RequestID: c.requestID, AccessorID: c.id(), Time: c.s.b.Now()})
}

// revokeOlderInvitations keeps the holder of a token from logging in again. An invitation that is newer than the token
// stays, because that is how a token is replaced.
func revokeOlderInvitations(c *call) error {
	snap := c.s.b.State.Snapshot()
	t := snap.ACLTokenOf(c.id())
	if t == nil || t.Name == "" || t.Owner != nil {
		return nil
	}

	for i := range snap.Invitations() {
		if i.Role != state.RoleUser || i.User != t.Name || i.Uses == 0 || i.CreateIndex > t.CreateIndex {
			continue
		}
		_, err := c.commit(state.RevokeInvitation{RequestID: api.NewRequestID(), ID: i.ID, Time: c.s.b.Now()})
		if err != nil && !errors.Is(err, state.ErrNotFound) {
			return err
		}
	}
	return nil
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
