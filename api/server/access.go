package server

import (
	"cmp"
	"encoding/pem"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func accessHandlers() handlers {
	return handlers{
		"status.access":   answer(accessInfo),
		"acl.token.renew": answer(renewToken),
	}
}

func accessInfo(c *call) (*api.AccessInfo, error) {
	snap := c.s.b.State.Snapshot()
	out := &api.AccessInfo{ClusterID: c.s.self().ClusterID, Addresses: c.s.serverURLs(snap)}
	if custom := c.s.b.CustomCertificate; custom != nil {
		out.CustomCertificate = custom()
	}
	if ring := snap.Keyring(); ring != nil {
		out.CACert = certificatePEM(ring.Certificate)
		if out.Rotating = ring.Turn != nil && len(ring.Turn.Certificate) > 0; out.Rotating {
			out.CACert += certificatePEM(ring.Turn.Certificate)
		}
	}
	return out, nil
}

func certificatePEM(der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// serverURLs are those of the Raft peers, also of the ones that are down.
func (s *Server) serverURLs(snap *state.Snapshot) []string {
	scheme := "http://"
	if s.b.Secure() {
		scheme = "https://"
	}
	addrs := map[string]string{}
	for _, m := range s.b.Cluster.Members() {
		if m.Server {
			addrs[m.ID] = m.HTTPAddr
		}
	}
	urls := []string{}
	for _, p := range s.b.Cluster.RaftPeers() {
		addr := addrs[p.ID]
		if n := snap.Node(p.ID); n != nil { // gossip forgets a server that has been down for long
			addr = cmp.Or(addr, n.HTTPAddr)
		}
		if addr != "" {
			urls = append(urls, scheme+addr)
		}
	}
	slices.Sort(urls)
	return slices.Compact(urls)
}

// minRenewal is the least that a renewal gains, so that a token's holder cannot flood the log.
const minRenewal = time.Second

func renewToken(c *call) (*api.ACLTokenView, error) {
	t, snap := c.grant.token, c.s.b.State.Snapshot()
	switch {
	case c.grant.bad:
		return nil, c.badToken()
	case t == nil:
		return nil, api.NewError(api.CodeInvalid, "only the token of `drover login` is renewed",
			"this request has no token to renew")
	case t.TTL == 0:
		return nil, api.NewError(api.CodeConflict, "", "token %s does not expire and needs no renewal", t.Actor())
	case t.Period == 0:
		return nil, api.NewError(api.CodeConflict, replaceToken,
			"token %s has a fixed expiry, %s, and cannot be renewed", t.Actor(),
			tokenView(snap, t).ExpirationTime.Format(time.RFC3339))
	}
	if t.Period-timeLeft(t, c.s.b.Now()) >= min(minRenewal, t.Period/10) {
		var err error
		t, err = propose[*state.ACLToken](c, state.RenewACLToken{AccessorID: t.AccessorID, Time: c.s.b.Now()})
		if err != nil {
			return nil, err
		}
	}
	v := tokenView(c.s.b.State.Snapshot(), t)
	return &v, nil
}

func timeLeft(t *state.ACLToken, now int64) time.Duration { return t.TTL - time.Duration(now-t.Time) }

// replaceToken is how to get back in without a valid token.
const replaceToken = "ask an administrator for a new `drover login` line (`drover invite --user`) " +
	"or a new token (`drover acl token create`)"

// badToken is the error for a token that does not count. An expired token is known until the next one is created.
func (c *call) badToken() *api.Error {
	snap := c.s.b.State.Snapshot()
	t := snap.ACLToken(HashSecret(c.caller.Token))
	if t == nil || t.TTL == 0 {
		return api.NewError(api.CodeForbidden, replaceToken, "the token that you sent is unknown, revoked or expired")
	}
	switch t.Type { // these also end before their expiry, with the token or the node that created them
	case state.TokenSession:
		return api.NewError(api.CodeForbidden, "run `drover ui` for a new link",
			"this session has expired, or its token has expired or was deleted")
	case state.TokenOneTime:
		return api.NewError(api.CodeForbidden, "open the link in a browser, or run `drover ui` for a new one",
			"the secret of a login link cannot be used as a token")
	}
	next := replaceToken
	if t.Period > 0 && len(t.Policies) > 0 && !strings.ContainsAny(t.Name, " '\"`$;&|<>\\") {
		next = "ask an administrator to run `drover invite --user " + t.Name + " --policy " +
			strings.Join(t.Policies, " --policy ") + "`, then run the `drover login` line that it prints"
	}
	return api.NewError(api.CodeForbidden, next, "token %s expired at %s", t.Actor(),
		tokenView(snap, t).ExpirationTime.Format(time.RFC3339))
}

// longestNotice bounds how long before a fixed expiry its holder is told.
const longestNotice = 7 * 24 * time.Hour

// markToken tells the caller when to renew or replace its token.
func (c *call) markToken(h http.Header) {
	t := c.grant.token
	if t == nil || t.TTL == 0 {
		return
	}
	snap := c.s.b.State.Snapshot()
	switch left := timeLeft(t, c.s.clusterTime(snap)); {
	case t.Period > 0 && left < t.Period-t.Period/10:
		h.Set(api.HeaderTokenDue, api.TokenDueRenew)
	case t.Period == 0 && left < min(t.TTL/10, longestNotice):
		h.Set(api.HeaderTokenDue, api.TokenDueReplace)
	default:
		return
	}
	h.Set(api.HeaderTokenExpires, tokenView(snap, t).ExpirationTime.Format(time.RFC3339))
}

// setTokenTTL completes the lifetime of the token that an invitation gives. Afterwards 0 means no expiry.
func setTokenTTL(snap *state.Snapshot, req *api.InvitationRequest) error {
	asked := req.TokenTTL > 0 || req.FixedExpiry
	switch {
	case req.Role != state.RoleUser && (asked || req.TokenTTL < 0):
		return api.NewError(api.CodeInvalid, "leave it out", "only invitations of people have a token lifetime")
	case req.TokenTTL > state.MaxTokenPeriod, req.TokenTTL > 0 && req.TokenTTL < time.Second:
		return api.NewError(api.CodeInvalid, "", "a login token lasts between a second and ten years, not %s",
			req.TokenTTL)
	case req.TokenTTL < 0 && req.FixedExpiry:
		return api.NewError(api.CodeInvalid, "", "a token with a fixed expiry needs a lifetime")
	case asked && snap.Level() < state.RenewalLevel:
		return api.NewError(api.CodeConflict, "upgrade all servers first",
			"login tokens expire from cluster level %d on", state.RenewalLevel)
	case req.Role != state.RoleUser, req.TokenTTL < 0, snap.Level() < state.RenewalLevel:
		req.TokenTTL = 0
	default:
		req.TokenTTL = cmp.Or(req.TokenTTL, api.DefaultTokenTTL)
	}
	return nil
}
