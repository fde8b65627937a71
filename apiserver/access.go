package apiserver

import (
	"cmp"
	"encoding/pem"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

func accessHandlers() handlers {
	return handlers{
		"status.access":   respond(accessInfo),
		"acl.token.renew": respond(renewToken),
	}
}

func accessInfo(c *call) (*api.AccessInfo, error) {
	snap := c.s.b.State.Snapshot()
	out := &api.AccessInfo{ClusterID: c.s.self().ClusterID, Addresses: c.s.serverURLs(snap), Level: snap.Level()}
	if out.Level < state.MaxLevel {
		out.PendingLevel = state.MaxLevel
	}

	if custom := c.s.b.CustomCertificate; custom != nil {
		out.CustomCertificate = custom()
	}
	if ring := snap.Keyring(); ring != nil {
		out.CACert = certificatePEM(ring.Certificate)
		out.Rotating = ring.Turn != nil && len(ring.Turn.Certificate) > 0
		if out.Rotating {
			out.CACert += certificatePEM(ring.Turn.Certificate)
		}
	}
	return out, nil
}

func certificatePEM(der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// serverURLs returns the URLs of all Raft peers, including those that are down. Public addresses come first. Private
// ones follow, because a firewall may admit clients only from a server's site or VPN.
func (s *Server) serverURLs(snap *state.Snapshot) []string {
	scheme := "http://"
	if s.b.Secure() {
		scheme = "https://"
	}
	members := map[string]api.Member{}
	for _, m := range s.b.Cluster.Members() {
		if m.Server {
			members[m.ID] = m
		}
	}

	external, local := []string{}, []string{}
	for _, p := range s.b.Cluster.RaftPeers() {
		addr, at := members[p.ID].HTTPAddr, site.Location{PublicAddress: members[p.ID].PublicAddress}
		if n := snap.Node(p.ID); n != nil && addr == "" { // gossip drops a server that has been down for a long time
			addr, at = n.HTTPAddr, n.Location()
		}
		if addr != "" {
			external = append(external, scheme+at.External(addr))
		}
		if at.External(addr) != addr {
			local = append(local, scheme+addr)
		}
	}

	slices.Sort(external)
	slices.Sort(local)
	return slices.Compact(append(external, local...))
}

// externalAddr returns the address of this agent's API for users and other regions.
func (s *Server) externalAddr() string {
	if s.b.ExternalAddr == nil {
		return s.self().HTTPAddr
	}
	return s.b.ExternalAddr()
}

// minRenewal is the minimum time that a renewal must add, so that a token holder cannot flood the Raft log.
const minRenewal = time.Second

func renewToken(c *call) (*api.ACLTokenView, error) {
	t, snap := c.grant.token, c.s.b.State.Snapshot()
	switch {
	case c.grant.invalidToken:
		return nil, c.badToken()
	case t == nil:
		return nil, api.NewError(api.CodeInvalid, "only tokens from `drover login` can be renewed",
			"this request has no token to renew")
	case t.TTL == 0:
		return nil, api.NewError(api.CodeConflict, "", "token %s does not expire and does not need to be renewed",
			t.Actor())
	case t.Period == 0:
		return nil, api.NewError(api.CodeConflict, replacementOf(t),
			"token %s has a fixed expiry, %s, and cannot be renewed", t.Actor(),
			tokenView(snap, t).ExpirationTime.Format(time.RFC3339))
	}
	if t.Period-snap.TokenTimeLeft(t, c.s.b.Now()) >= min(minRenewal, t.Period/10) {
		var err error
		t, err = propose[*state.ACLToken](c, state.RenewACLToken{AccessorID: t.AccessorID, Time: c.s.b.Now()})
		if err != nil {
			return nil, err
		}
	}
	v := tokenView(c.s.b.State.Snapshot(), t)
	return &v, nil
}

// replaceToken is the hint for a caller without a valid token.
const replaceToken = "ask an administrator for a new `drover login` command (`drover invite --user`) or a new token " +
	"(`drover acl token create`)"

const signInAgain = "sign in again with `drover login ADDRESS`, and in a pipeline with `drover login ADDRESS --ci`"

// replacementOf returns the hint for the holder of a token that expires.
func replacementOf(t *state.ACLToken) string {
	if t.SSO != nil && t.SSO.Parent == "" {
		return signInAgain
	}
	return replaceToken
}

// badToken returns the error for an invalid token. An expired token stays in the state until the next token is created.
func (c *call) badToken() *api.Error {
	if err := c.grant.identityErr; err != nil {
		return api.NewError(api.CodeForbidden, "use the current token of a running task's default identity",
			"the workload identity is not valid: %s", err)
	}
	snap := c.s.b.State.Snapshot()
	t := snap.ACLToken(HashSecret(c.caller.Token))
	if t == nil || t.TTL == 0 {
		next := replaceToken
		for range snap.SSOIssuers() { // expired tokens are deleted at the next login
			next = signInAgain + "; or " + replaceToken
		}
		return api.NewError(api.CodeForbidden, next, "the token is unknown, revoked or expired")
	}
	switch t.Type { // these can become invalid before they expire, together with the token or node that created them
	case state.TokenSession:
		return api.NewError(api.CodeForbidden, "run `drover ui` for a new link",
			"this session has expired, or its token has expired or was deleted")
	case state.TokenOneTime:
		return api.NewError(api.CodeForbidden, "open the link in a browser, or run `drover ui` for a new one",
			"the secret of a login link cannot be used as a token")
	}
	next := replacementOf(t)
	if t.Period > 0 && len(t.Policies) > 0 && !strings.ContainsAny(t.Name, " '\"`$;&|<>\\") {
		next = "ask an administrator to run `drover invite --user " + wording.ShellQuote(t.Name) + " --policy " +
			strings.Join(t.Policies, " --policy ") + "`, then run the `drover login` command that it prints"
	}
	return api.NewError(api.CodeForbidden, next, "token %s expired at %s", t.Actor(),
		tokenView(snap, t).ExpirationTime.Format(time.RFC3339))
}

// maxExpiryNotice limits how long before a fixed expiry the token holder is warned.
const maxExpiryNotice = 7 * 24 * time.Hour

// setTokenHeaders sets the response headers that tell the caller to renew or replace its token.
func (c *call) setTokenHeaders(h http.Header) {
	t := c.grant.token
	if t == nil || t.TTL == 0 {
		return
	}
	snap := c.s.b.State.Snapshot()
	switch left := snap.TokenTimeLeft(t, c.s.clusterTime(snap)); {
	case t.Period > 0 && left < t.Period-t.Period/10:
		h.Set(api.HeaderTokenDue, api.TokenDueRenew)
	case t.Period == 0 && left < min(t.TTL/10, maxExpiryNotice):
		h.Set(api.HeaderTokenDue, api.TokenDueReplace)
	default:
		return
	}
	h.Set(api.HeaderTokenExpires, tokenView(snap, t).ExpirationTime.Format(time.RFC3339))
}

// setTokenTTL validates and defaults the lifetime of the token that an invitation grants. Afterwards, 0 means that the
// token never expires.
func setTokenTTL(req *api.InvitationRequest) error {
	requested := req.TokenTTL > 0 || req.FixedExpiry
	switch {
	case req.Role != state.RoleUser && (requested || req.TokenTTL < 0):
		return api.NewError(api.CodeInvalid, "omit the token lifetime",
			"only user invitations can have a token lifetime")
	case req.TokenTTL > state.MaxTokenPeriod, req.TokenTTL > 0 && req.TokenTTL < time.Second:
		return api.NewError(api.CodeInvalid, "",
			"the lifetime of a login token must be between one second and ten years, got %s",
			req.TokenTTL)
	case req.TokenTTL < 0 && req.FixedExpiry:
		return api.NewError(api.CodeInvalid, "", "a token with a fixed expiry needs a lifetime")
	case req.Role != state.RoleUser, req.TokenTTL < 0:
		req.TokenTTL = 0
	default:
		req.TokenTTL = cmp.Or(req.TokenTTL, api.DefaultTokenTTL)
	}
	return nil
}
