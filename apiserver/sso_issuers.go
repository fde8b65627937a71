package apiserver

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/sso"
	"github.com/drover-io/drover/state"
)

const gitHubIssuer = "https://token.actions.githubusercontent.com"

func ssoHandlers() handlers {
	return handlers{
		"sso.issuer.list":   read(listIssuers, nil),
		"sso.issuer.put":    withBody(putIssuer),
		"sso.issuer.delete": respond(deleteIssuer),
		"sso.allow":         withBody(allowSSO),
		"sso.deny":          withBody(denySSO),
		"sso.providers":     read(listProviders, nil),
		"sso.begin":         withBody(beginSSO),
		"sso.finish":        withBody(finishSSO),
		"sso.pipeline":      withBody(loginPipeline),
	}
}

// pipelineAudience names the cluster, so that it cannot use a pipeline's token at another one.
func (s *Server) pipelineAudience() string { return "drover:" + s.b.State.Snapshot().ClusterID() }

func (s *Server) issuerView(i *state.SSOIssuer) api.SSOIssuerView {
	v := api.SSOIssuerView{Name: i.Name, SSOSettings: i.SSOSettings, HasSecret: i.Secret.Sealed != nil,
		Rules: append([]state.SSORule{}, i.Rules...)}
	if i.Kind != state.SSOPeople {
		v.Audience = s.pipelineAudience()
	}
	return v
}

func listIssuers(c *call, snap *state.Snapshot) ([]api.SSOIssuerView, error) {
	rows := filtered(snap.SSOIssuers(), func(i *state.SSOIssuer) bool {
		return strings.HasPrefix(i.Name, c.opts.prefix)
	})
	return page(c, rows, func(i *state.SSOIssuer) string { return i.Name }, c.s.issuerView)
}

func listProviders(c *call, snap *state.Snapshot) (*api.SSOProviders, error) {
	out := &api.SSOProviders{People: []api.SSOProvider{}}
	for i := range snap.SSOIssuers() {
		if i.Kind == state.SSOPeople {
			out.People = append(out.People, api.SSOProvider{Name: i.Name, RedirectURL: i.RedirectURL})
		} else {
			out.Audience = c.s.pipelineAudience()
		}
	}
	return out, nil
}

// clientSecretContext binds a secret to the provider that may receive it. Stored issuers depend on this format.
func clientSecretContext(s state.SSOSettings) string {
	return strings.Join([]string{"client secret", s.URL, s.ClientID}, "\x00")
}

// issuerSettings fills in the defaults of a request. old is the stored issuer, or an empty one.
func (c *call) issuerSettings(s state.SSOSettings, old *state.SSOIssuer) state.SSOSettings {
	s.Kind, s.CACert = cmp.Or(s.Kind, state.SSOPeople), cmp.Or(s.CACert, old.CACert)
	switch s.Kind {
	case state.SSOGitHub:
		s.URL = cmp.Or(s.URL, gitHubIssuer)
	case state.SSOPeople:
		if s.GroupsClaim = cmp.Or(s.GroupsClaim, old.GroupsClaim); s.GroupsClaim == "groups" {
			s.GroupsClaim = "" // the default has one spelling, so that naming it revokes no login
		}

		public := cmp.Or(c.publicURL(c.s.b.State.Snapshot()), "https://"+c.s.externalAddr())
		s.RedirectURL = cmp.Or(s.RedirectURL, old.RedirectURL, public)
		if u, err := url.Parse(s.RedirectURL); err == nil && strings.Trim(u.Path, "/") == "" {
			s.RedirectURL = u.JoinPath(api.SSOCallbackPath).String()
		}
	}
	return s
}

func putIssuer(c *call, req *api.SSOIssuerRequest) (*api.SSOIssuerView, error) {
	snap := c.s.b.State.Snapshot()
	old := cmp.Or(snap.SSOIssuer(c.id()), &state.SSOIssuer{})
	cmd := state.PutSSOIssuer{Name: c.id(), Settings: c.issuerSettings(req.SSOSettings, old), Time: c.s.b.Now()}
	if err := sso.CheckSettings(cmd.Settings); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "%s", err)
	}
	switch {
	case req.ClientSecret != "" && cmd.Settings.Kind != state.SSOPeople:
		return nil, api.NewError(api.CodeInvalid, "", "an issuer for pipelines has no client secret")
	case cmd.Settings.Kind == state.SSOPeople && !strings.HasSuffix(cmd.Settings.RedirectURL, api.SSOCallbackPath):
		return nil, api.NewError(api.CodeInvalid, "", "the redirect URL must have no path, or end in %s",
			api.SSOCallbackPath)
	case !c.s.b.Secure():
		return nil, api.NewError(api.CodeConflict, "secure it with `drover operator secure`",
			"this cluster is open, so nobody has to log in")
	}
	if _, err := tryCommand(snap, cmd); err != nil {
		return nil, err
	}
	if _, err := sso.Discover(c.ctx, cmd.Settings, func(string, error) {}); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "%s", err)
	}

	key, err := c.dataKey() // also for a client without a secret: anonymous logins need the key, and must not write
	if err != nil {
		return nil, err
	}
	context := clientSecretContext(cmd.Settings)
	if req.ClientSecret != "" {
		cmd.Secret.DataKey = key.ID
		if cmd.Secret.Sealed, err = c.s.b.Seal(key.Key, context, []byte(req.ClientSecret)); err != nil {
			return nil, err
		}
	} else if context == clientSecretContext(old.SSOSettings) {
		cmd.Secret = old.Secret
	}
	if _, err := c.commit(cmd); err != nil {
		return nil, err
	}

	for _, step := range []string{sso.StepDiscovery, sso.StepKeys, sso.StepToken, sso.StepUserInfo} {
		c.observeIssuer(cmd.Name)(step, nil) // earlier failures concern other settings
	}
	v := c.s.issuerView(&state.SSOIssuer{Name: cmd.Name, SSOSettings: cmd.Settings, Secret: cmd.Secret,
		Rules: old.Rules})
	v.Revoked = old.Name != "" && !old.SameLogins(cmd.Settings)
	return &v, nil
}

func deleteIssuer(c *call) (*api.WriteResponse, error) {
	return c.commit(state.DeleteSSOIssuer{RequestID: c.requestID, Name: c.id(), Time: c.s.b.Now()})
}

func allowSSO(c *call, rule *state.SSORule) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	issuer := snap.SSOIssuer(c.id())
	if issuer == nil {
		return nil, api.NewError(api.CodeNotFound, "list them with `drover sso list`",
			"issuer %.128q not found", c.id())
	}
	if err := sso.CheckRule(issuer.Kind, *rule); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "%s", err)
	}
	if err := checkPoliciesExist(snap, rule.Policies); err != nil {
		return nil, err
	}

	return c.commit(state.AllowSSO{RequestID: c.requestID, Issuer: issuer.Name, IssuerIndex: issuer.CreateIndex,
		Rule: sso.Canonical(*rule), Time: c.s.b.Now()})
}

func denySSO(c *call, rule *state.SSORule) (*api.WriteResponse, error) {
	return c.commit(state.DenySSO{RequestID: c.requestID, Issuer: c.id(), Rule: sso.Canonical(*rule),
		Time: c.s.b.Now()})
}
