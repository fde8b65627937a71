package apiserver

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/sso"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const (
	personTokenTTL   = 12 * time.Hour
	pipelineTokenTTL = time.Hour

	// A client can start loginBurst steps of logins at once, and then one for each loginInterval.
	loginBurst, loginInterval = 100, time.Second

	pendingLoginContext = "single sign-on"
)

// pendingLogin is what the browser keeps, sealed, so that a login writes nothing until it succeeds, and survives a
// change of leader.
type pendingLogin struct {
	sso.Attempt
	Issuer     string
	URL        string // of the issuer, whose name may be reused
	Invitation bool
}

func (c *call) sealLogin(l pendingLogin) (string, error) {
	key, err := c.dataKey()
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(l)
	if err != nil {
		return "", err
	}

	sealed, err := c.s.b.Seal(key.Key, pendingLoginContext, text)
	return key.ID + "." + base64.RawURLEncoding.EncodeToString(sealed), err
}

func (c *call) unsealLogin(snap *state.Snapshot, text string) (l pendingLogin, ok bool) {
	id, encoded, _ := strings.Cut(text, ".")
	sealed, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || snap.DataKey(id) == nil {
		return l, false
	}

	plain, err := c.s.b.Unseal(snap.DataKey(id).Key, pendingLoginContext, sealed)
	ok = err == nil && json.Unmarshal(plain, &l) == nil
	return l, ok
}

// observeIssuer returns a function that keeps the health warning of an issuer up to date.
func (c *call) observeIssuer(name string) func(step string, err error) {
	return func(step string, err error) {
		if err != nil {
			err = fmt.Errorf("%s: new logins fail; existing tokens work: %w", name, err)
		}
		condition.Observe(c.r.Context(), state.ConditionIssuerFailing, name+" "+step, err)
	}
}

// discover starts the contact with an issuer, which anonymous clients can cause only at a limited rate.
func (c *call) discover(issuer *state.SSOIssuer) (*sso.Provider, error) {
	if !c.s.logins.Allow(c.sender.client, loginInterval, loginBurst) {
		return nil, api.NewError(api.CodeBusy, "try again in a minute", "%s has tried to log in too often", c.sender)
	}

	p, err := sso.Discover(c.ctx, issuer.SSOSettings, c.observeIssuer(issuer.Name))
	if err != nil {
		return nil, c.refuseLogin(issuer.Name, err)
	}
	return p, nil
}

// refuseLogin audits a login that has failed before its claims were verified, and returns the response.
func (c *call) refuseLogin(issuer string, err error) error {
	refusal := api.NewError(api.CodeForbidden, "", "%s", err)
	if errors.Is(err, sso.ErrUnavailable) {
		refusal = api.NewError(api.CodeUnavailable, "try again later, or ask an administrator for an invitation",
			"log in with %s: %s", issuer, err)
	}
	c.audit("issuer "+cmp.Or(issuer, "unknown"), refusal)
	return refusal
}

func beginSSO(c *call, req *api.SSOBeginRequest) (*api.SSOBeginResponse, error) {
	issuer := c.s.b.State.Snapshot().SSOIssuer(req.Issuer)
	if issuer == nil || issuer.Kind != state.SSOPeople {
		return nil, api.NewError(api.CodeNotFound, "", "the cluster has no provider %.128q for people", req.Issuer)
	}
	p, err := c.discover(issuer)
	if err != nil {
		return nil, err
	}

	attempt, url := p.Begin(c.s.date())
	sealed, err := c.sealLogin(pendingLogin{attempt, issuer.Name, issuer.URL, req.Invitation})
	return &api.SSOBeginResponse{URL: url, Sealed: sealed}, err
}

func (c *call) clientSecret(snap *state.Snapshot, issuer *state.SSOIssuer) (string, error) {
	if issuer.Secret.Sealed == nil {
		return "", nil
	}

	key := cmp.Or(snap.DataKey(issuer.Secret.DataKey), &state.DataKey{})
	secret, err := c.s.b.Unseal(key.Key, clientSecretContext(issuer.SSOSettings), issuer.Secret.Sealed)
	if err != nil {
		return "", fmt.Errorf("read the client secret of issuer %s: %w", issuer.Name, err)
	}
	return string(secret), nil
}

func finishSSO(c *call, req *api.SSOFinishRequest) (*api.SSOFinishResponse, error) {
	snap := c.s.b.State.Snapshot()
	pending, ok := c.unsealLogin(snap, req.Sealed)
	issuer := snap.SSOIssuer(pending.Issuer)
	if !ok || issuer == nil || issuer.Kind != state.SSOPeople || issuer.URL != pending.URL {
		return nil, c.refuseLogin(pending.Issuer,
			errors.New("this login did not begin at this cluster, or its issuer was removed"))
	}
	secret, err := c.clientSecret(snap, issuer)
	if err != nil {
		return nil, err
	}

	p, err := c.discover(issuer)
	if err != nil {
		return nil, err
	}
	back := sso.Callback{State: req.State, Code: req.Code, Issuer: req.Iss}
	claims, err := p.Finish(c.ctx, pending.Attempt, back, secret, c.s.date())
	if err != nil {
		return nil, c.refuseLogin(issuer.Name, err)
	}

	row, err := c.grantedToken(issuer, claims, personTokenTTL)
	if err != nil {
		return nil, err
	}
	out := &api.SSOFinishResponse{}
	if pending.Invitation {
		out.Invitation, err = c.invite(&api.InvitationRequest{Role: state.RoleUser, Uses: 1, TTL: state.LoginLinkTTL,
			User: row.Name, Policies: row.Policies, TokenTTL: row.TTL, FixedExpiry: true, SSO: row.SSO})
	} else {
		out.Token, err = c.issueToken(row, false)
	}
	c.audit(auditedLogin(row.SSO), err)
	return out, err
}

func loginPipeline(c *call, req *api.SSOPipelineRequest) (*api.NewACLToken, error) {
	var issuer *state.SSOIssuer
	url := sso.UnverifiedIssuer(req.IDToken)
	for i := range c.s.b.State.Snapshot().SSOIssuers() {
		if i.Kind != state.SSOPeople && i.URL == url {
			issuer = i
		}
	}
	if issuer == nil {
		return nil, c.refuseLogin("", fmt.Errorf("the ID token's issuer is %.200q, which the cluster does not trust "+
			"for pipelines; see `drover sso list`", url))
	}

	p, err := c.discover(issuer)
	if err != nil {
		return nil, err
	}
	claims, err := p.Verify(c.ctx, req.IDToken, c.s.pipelineAudience(), c.s.date())
	if err != nil {
		return nil, c.refuseLogin(issuer.Name, err)
	}

	row, err := c.grantedToken(issuer, claims, pipelineTokenTTL)
	if err != nil {
		return nil, err
	}
	out, err := c.issueToken(row, false)
	c.audit(auditedLogin(row.SSO), err)
	return out, err
}

func auditedLogin(l *state.SSOLogin) string {
	return fmt.Sprintf("issuer %s, subject %q", l.Issuer, l.Subject)
}

// grantedToken returns the token that verified claims are worth, and makes its holder the actor of the request.
func (c *call) grantedToken(asked *state.SSOIssuer, claims sso.Claims, ttl time.Duration) (*state.ACLToken, error) {
	issuer := c.s.b.State.Snapshot().SSOIssuer(asked.Name) // the provider may have taken seconds
	if issuer == nil || !issuer.SameLogins(asked.SSOSettings) {
		return nil, c.refuseLogin(asked.Name, errors.New("the issuer was changed during this login"))
	}

	policies, rules := sso.Grant(issuer, claims)
	login := &state.SSOLogin{Issuer: issuer.Name, IssuerIndex: issuer.ModifyIndex, Subject: claims.Subject(),
		User: claims.Name(issuer), Rules: rules}
	if len(policies) == 0 {
		err := api.NewError(api.CodeForbidden, sso.Advice(issuer.SSOSettings, claims),
			"no rule of issuer %s matches %s, whose claims are: %s", issuer.Name, login.User,
			claims.Describe(issuer.SSOSettings))
		c.s.b.Audit.Note(api.AuditLine{Actor: login.User, Action: c.rt.Name, Object: auditedLogin(login),
			Error: err.Message})
		return nil, err
	}

	c.grant.token = &state.ACLToken{AccessorID: newUUID(), Name: login.User}
	return &state.ACLToken{AccessorID: c.grant.token.AccessorID, Name: login.User, Type: state.TokenClient,
		Policies: policies, TTL: ttl, SSO: login}, nil
}

// derivedLogin returns the record for a token or an invitation that the caller creates, and shortens its lifetime,
// where 0 means none, to that of the caller's login. It returns nil unless the caller has used single sign-on.
func (c *call) derivedLogin(ttl *time.Duration) *state.SSOLogin {
	t := c.grant.token
	if t == nil || t.SSO == nil {
		return nil
	}

	// The lifetime starts a moment later, when the command is applied.
	left := max(1, c.s.b.State.Snapshot().TokenTimeLeft(t, c.s.b.Now())-time.Second)
	*ttl = min(cmp.Or(*ttl, left), left)

	login := *t.SSO
	login.Parent = t.AccessorID
	if t.Owner != nil {
		login.Parent = t.Owner.AccessorID
	}
	return &login
}

// deriveInvitation makes an invitation, and the token that it grants, end with the caller's single sign-on.
func (c *call) deriveInvitation(req *api.InvitationRequest) {
	if req.SSO = c.derivedLogin(&req.TTL); req.SSO != nil && req.Role == state.RoleUser {
		c.derivedLogin(&req.TokenTTL)
		req.TTL, req.FixedExpiry = min(req.TTL, req.TokenTTL), true
	}
}
