package agenttest

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/testing/oidctest"
	"github.com/drover-io/drover/state"
)

// ssoCluster is a secure cluster with the issuer "company", whose groups dev and admin have rules.
type ssoCluster struct {
	*secureCluster
	provider *oidctest.Provider
	via      *Node // receives the requests
}

func withSSO(t *testing.T, f func(t *testing.T, c *ssoCluster)) {
	provider := oidctest.New(t)
	inSecureBubble(t, func(t *testing.T, secure *secureCluster) {
		c := &ssoCluster{secureCluster: secure, provider: provider, via: secure.Nodes[0]}
		c.putCompany(oidctest.ClientSecret)
		c.allow("company", state.SSORule{Group: "dev", Policies: []string{"developer"}})
		c.allow("company", state.SSORule{Group: "admin", Policies: []string{"management"}})
		f(t, c)
	})
}

func (c *ssoCluster) root() *api.Client { return c.Leader().Root() }

func (c *ssoCluster) company(secret string) *api.SSOIssuerRequest {
	return &api.SSOIssuerRequest{ClientSecret: secret, SSOSettings: state.SSOSettings{
		URL: c.provider.URL, CACert: c.provider.CACert, ClientID: oidctest.ClientID,
	}}
}

func (c *ssoCluster) putCompany(secret string) {
	c.t.Helper()
	c.succeed(c.root().PutSSOIssuer(c.t.Context(), "company", c.company(secret)))
}

func (c *ssoCluster) allow(issuer string, rule state.SSORule) {
	c.t.Helper()
	c.succeed(c.root().AllowSSO(c.t.Context(), issuer, rule, api.WriteOptions{}))
}

func (c *ssoCluster) as(token string) *api.Client {
	cl, err := api.New(api.Config{Addr: c.via.API.Addr(), Dial: c.dialAsUser, Token: token, Retries: -1})
	c.succeed(nil, err)
	c.t.Cleanup(cl.Close)
	return cl
}

// member returns a person with a verified address.
func member(name string, groups ...string) oidctest.Person {
	return oidctest.Person{
		Claims:   oidctest.Claims{"sub": "id-" + name, "email": name + "@example.com", "email_verified": true},
		UserInfo: oidctest.Claims{"groups": groups},
	}
}

// begin takes a person to the provider and back.
func (c *ssoCluster) begin(who oidctest.Person, invitation bool) *api.SSOFinishRequest {
	c.t.Helper()
	begun, err := c.as("").BeginSSO(c.t.Context(), &api.SSOBeginRequest{Issuer: "company", Invitation: invitation})
	c.succeed(nil, err)

	back := &api.SSOFinishRequest{Sealed: begun.Sealed}
	back.State, back.Code = c.provider.Authorize(begun.URL, who)
	return back
}

func (c *ssoCluster) finish(back *api.SSOFinishRequest) *api.SSOFinishResponse {
	c.t.Helper()
	done, err := c.as("").FinishSSO(c.t.Context(), back)
	c.succeed(nil, err)
	return done
}

func (c *ssoCluster) signIn(name string, groups ...string) *api.NewACLToken {
	c.t.Helper()
	return c.finish(c.begin(member(name, groups...), false)).Token
}

// accept does what `drover login` does with an invitation.
func (c *ssoCluster) accept(i *api.NewInvitation) (*api.NewACLToken, error) {
	parsed, err := trust.ParseToken(i.Token)
	c.succeed(nil, err)

	req := &api.LoginRequest{Invitation: parsed.ID, Secret: parsed.Secret, AccessorID: rand.Text() + "0123456789",
		SecretID: rand.Text() + "0123456789"}
	view, err := c.as("").Login(c.t.Context(), req)
	if err != nil {
		return nil, err
	}
	return &api.NewACLToken{ACLTokenView: *view, SecretID: req.SecretID}, nil
}

// session does what `drover ui` and the browser do.
func (c *ssoCluster) session(t *api.NewACLToken) *api.NewACLToken {
	c.t.Helper()
	link, err := c.as(t.SecretID).CreateLoginLink(c.t.Context())
	c.succeed(nil, err)
	session, err := c.as("").ExchangeACLToken(c.t.Context(), link.OneTimeSecretID)
	c.succeed(nil, err)
	return session
}

func (c *ssoCluster) wantValid(want bool, tokens ...*api.NewACLToken) {
	c.t.Helper()
	for i, t := range tokens {
		_, _, err := c.as(t.SecretID).ACLSelf(c.t.Context(), api.QueryOptions{})
		if (err == nil) != want || (err != nil && !errors.Is(err, api.ErrForbidden)) {
			c.t.Errorf("token %d of %q: got %v, want valid = %t", i, t.Name, err, want)
		}
	}
}

func (c *ssoCluster) wantError(err, kind error, text string) {
	c.t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		c.t.Errorf("got %v, want %v with %q", err, kind, text)
	}
}

// wantAudited waits for an entry of a person.
func (c *ssoCluster) wantAudited(actor, action, object string, refused bool) {
	c.t.Helper()
	c.Eventually(10*time.Second, func() error {
		log, err := c.root().Audit(c.t.Context(), api.AuditRequest{Actor: actor})
		if err == nil && !slices.ContainsFunc(log.Lines, func(l api.AuditLine) bool {
			return l.Action == action && strings.Contains(l.Object, object) && (l.Error != "") == refused
		}) {
			return fmt.Errorf("no %s of %q in %+v", action, object, log.Lines)
		}
		return err
	})
}

// raftIndex returns the last index that the cluster has applied.
func (c *ssoCluster) raftIndex() uint64 {
	c.t.Helper()
	_, meta, err := c.root().ACLSelf(c.t.Context(), api.QueryOptions{})
	c.succeed(nil, err)
	return meta.Index
}

// wantWarning waits until the health has a warning about issuers that contains text, or none if text is "".
func (c *ssoCluster) wantWarning(text string) {
	c.t.Helper()
	c.Eventually(30*time.Second, func() error {
		o, err := c.via.API.Overview(c.t.Context())
		if err != nil {
			return err
		}

		got := ""
		for _, p := range o.Problems {
			if p.Condition == state.ConditionIssuerFailing {
				got += p.Why
			}
		}
		if (got == "") != (text == "") || !strings.Contains(got, text) {
			return fmt.Errorf("got the warning %q, want %q", got, text)
		}
		return nil
	})
}
