package agenttest

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/oidctest"
	"github.com/drover-io/drover/state"
)

// unprivilegedJob returns the job "web", which needs no host access and runs nothing.
func unprivilegedJob(t *testing.T) *state.Job {
	return containerJob(t, "web", "count = 0\nnetwork { mode = \"bridge\" }", "")
}

func TestSSOGivesPolicies(t *testing.T) {
	withSSO(t, func(t *testing.T, c *ssoCluster) {
		ctx, ann := t.Context(), c.signIn("ann", "dev", "other")
		ttl := ann.ExpirationTime.Sub(ann.CreateTime)
		if ann.Name != "ann@example.com" || ann.Issuer != "company" || ann.Subject != "id-ann" ||
			!slices.Equal(ann.Policies, []string{"developer"}) || ttl != 12*time.Hour {
			t.Errorf("got %+v", ann.ACLTokenView)
		}
		job := &api.JobRegisterRequest{Job: unprivilegedJob(t)}
		c.succeed(c.as(ann.SecretID).RegisterJob(ctx, job, api.WriteOptions{}))
		c.wantAudited("ann@example.com", "sso.finish", `issuer company, subject "id-ann"`, false)
		c.wantAudited("ann@example.com", "RegisterJob", "web", false)

		t.Log("only management configures issuers")
		_, err := c.as(ann.SecretID).PutSSOIssuer(ctx, "own", c.company("a"))
		c.wantError(err, api.ErrForbidden, "acl:write")

		t.Log("the CLI's invitation works once, and for two minutes")
		first, late := c.finish(c.begin(member("bob", "dev"), true)), c.finish(c.begin(member("bob", "dev"), true))
		bob, err := c.accept(first.Invitation)
		if err != nil || first.Token != nil || bob.Name != "bob@example.com" || bob.Issuer != "company" {
			t.Fatalf("got %+v, %v", bob, err)
		}
		_, err = c.accept(first.Invitation)
		c.wantError(err, api.ErrForbidden, "used up")
		time.Sleep(2 * time.Minute)
		_, err = c.accept(late.Invitation)
		c.wantError(err, api.ErrForbidden, "sign in again")

		t.Log("logging out deletes the token")
		c.succeed(c.as(ann.SecretID).EndSession(ctx, api.WriteOptions{}))
		c.wantValid(false, ann)
		c.wantValid(true, bob)
	})
}

func TestRefusedSSOWritesNothing(t *testing.T) {
	withSSO(t, func(t *testing.T, c *ssoCluster) {
		c.allow("company", state.SSORule{Email: "Ann@example.com", Policies: []string{"management"}})
		used := c.begin(member("ann"), false)
		c.finish(used)
		time.Sleep(time.Minute) // until the new cluster has stopped writing
		before := c.raftIndex()

		changed := func(claims, info oidctest.Claims) *api.SSOFinishRequest {
			return c.begin(oidctest.Person{Claims: oidctest.With(member("ann").Claims, claims), UserInfo: info}, false)
		}
		mixed, forged := changed(nil, nil), changed(nil, nil)
		mixed.Sealed = forged.Sealed
		forged.Sealed = forged.Sealed[:len(forged.Sealed)-8] + "AAAAAAAA"
		for want, back := range map[string]*api.SSOFinishRequest{
			"groups=sales":         c.begin(member("eve", "sales"), true),
			"email_verified=false": changed(oidctest.Claims{"email_verified": false}, nil),
			"nonce":                changed(oidctest.Claims{"nonce": "other"}, nil),
			"audience":             changed(oidctest.Claims{"aud": "other"}, nil),
			"different provider":   changed(oidctest.Claims{"iss": "https://other.example.com"}, nil),
			"another subject":      changed(nil, oidctest.Claims{"sub": "other"}),
			"state":                mixed,
			"did not begin":        forged,
			"invalid_grant":        used,
		} {
			_, err := c.as("").FinishSSO(t.Context(), back)
			c.wantError(err, api.ErrForbidden, want)
		}

		var err error
		for i := 0; err == nil && i < 200; i++ {
			_, err = c.as("").BeginSSO(t.Context(), &api.SSOBeginRequest{Issuer: "company"})
		}
		c.wantError(err, api.ErrBusy, "too often")

		if after := c.raftIndex(); after != before {
			t.Errorf("the index rose from %d to %d", before, after)
		}
		c.wantAudited("eve@example.com", "sso.finish", "id-eve", true)
		c.wantAudited("anonymous", "sso.finish", "issuer company", true)
		c.wantWarning("")

		time.Sleep(5 * time.Second)
		c.signIn("bob", "dev")
		if c.raftIndex() != before+1 {
			t.Error("a login must be exactly one write")
		}
	})
}

func TestSSOSurvivesNewLeaderAndKeys(t *testing.T) {
	withSSO(t, func(t *testing.T, c *ssoCluster) {
		c.joinAll()
		c.via = c.Nodes[3] // a worker
		ctx, back := t.Context(), c.begin(member("ann", "dev"), false)

		c.succeed(c.root().RotateKeyring(ctx, api.WriteOptions{}))
		old := c.Leader()
		old.Crash()
		c.Eventually(time.Minute, func() error { _, _, err := c.via.API.Jobs(ctx, api.QueryOptions{}); return err })
		ann := c.finish(back).Token
		old.Restart()

		c.provider.RotateKey()
		c.succeed(c.root().RotateKeys(ctx, &api.RotateRequest{}, api.WriteOptions{}))
		c.Eventually(5*time.Minute, func() error { return c.checkSecured(c.via, "") })
		bob, err := c.accept(c.finish(c.begin(member("bob", "dev"), true)).Invitation)
		c.succeed(nil, err)
		c.wantValid(true, ann, bob)
	})
}

func TestHealthWarnsAboutIssuer(t *testing.T) {
	withSSO(t, func(t *testing.T, c *ssoCluster) {
		ctx, ann := t.Context(), c.signIn("ann", "dev")
		failOnce := func() {
			c.provider.Handle("", oidctest.Respond(http.StatusBadGateway, ""))
			_, err := c.as("").BeginSSO(ctx, &api.SSOBeginRequest{Issuer: "company"})
			c.wantError(err, api.ErrUnavailable, "502")
			c.wantWarning("company: new logins fail; existing tokens work")
			c.provider.Handle("", nil)
		}
		failOnce()
		c.wantValid(true, ann)
		c.signIn("bob", "dev")
		c.wantWarning("")

		t.Log("a rejected secret outlasts the next successful discovery")
		c.putCompany("wrong")
		_, err := c.as("").FinishSSO(ctx, c.begin(member("bob", "dev"), false))
		c.wantError(err, api.ErrUnavailable, "secret")
		c.begin(member("bob", "dev"), false)
		c.wantWarning("rejects the client ID or secret")
		c.putCompany(oidctest.ClientSecret)
		c.wantWarning("")
		c.putCompany("") // keeps it
		withoutCA := c.company("")
		withoutCA.CACert = ""
		c.succeed(c.root().PutSSOIssuer(ctx, "company", withoutCA))
		c.wantValid(true, ann, c.signIn("bob", "dev"))

		t.Log("the warning ends with the leadership, and with the issuer")
		c.joinAll()
		failOnce()
		c.succeed(c.root().TransferLeadership(ctx, "", api.WriteOptions{}))
		c.wantWarning("")
		failOnce()
		c.succeed(c.root().DeleteSSOIssuer(ctx, "company", api.WriteOptions{}))
		c.wantWarning("")
	})
}

// follow opens `logs -f`, and returns a function that reports whether the stream has ended.
func (c *ssoCluster) follow(token *api.NewACLToken, allocID string) (ended func() bool) {
	c.t.Helper()
	r, err := c.as(token.SecretID).Logs(c.t.Context(), api.LogsRequest{AllocID: allocID, Follow: true})
	c.succeed(nil, err)

	done := make(chan struct{})
	go func() {
		defer close(done)
		defer r.Close()
		_, _ = io.Copy(io.Discard, r) // any end counts
	}()
	return func() bool {
		select {
		case <-done:
			return true
		case <-time.After(2 * time.Second):
			return false
		}
	}
}

func TestRemovingARuleEndsItsLogins(t *testing.T) {
	withSSO(t, func(t *testing.T, c *ssoCluster) {
		c.joinAll()
		c.via = c.Nodes[3]
		ctx := t.Context()
		c.submit(c.via, Job("web", 1))
		alloc := c.WaitRunning(c.via, "web", 1, time.Minute)[0].ID
		ann, bob := c.signIn("ann", "dev"), c.signIn("bob", "admin")
		session, invitation := c.session(ann), c.finish(c.begin(member("ann", "dev"), true)).Invitation
		annEnded, sessionEnded, bobEnded := c.follow(ann, alloc), c.follow(session, alloc), c.follow(bob, alloc)

		c.allow("company", state.SSORule{Group: "sales", Policies: []string{"viewer"}})
		c.allow("company", state.SSORule{Group: "dev", Policies: []string{"viewer"}})
		if annEnded() || sessionEnded() || bobEnded() {
			t.Fatal("adding a rule has closed a stream")
		}

		pending := c.begin(member("ann", "dev"), false)
		c.succeed(c.root().DenySSO(ctx, "company", state.SSORule{Group: "dev"}, api.WriteOptions{}))
		if !annEnded() || !sessionEnded() || bobEnded() {
			t.Error("removing the rule must close exactly the streams of its logins")
		}
		c.wantValid(false, ann, session)
		_, err := c.accept(invitation)
		c.wantError(err, api.ErrForbidden, "does not exist")
		_, err = c.as("").FinishSSO(ctx, pending)
		c.wantError(err, api.ErrForbidden, "no rule")

		c.succeed(c.root().DeleteSSOIssuer(ctx, "company", api.WriteOptions{}))
		if !bobEnded() {
			t.Error("removing the issuer has left a stream open")
		}
	})
}

func TestRevokingAUserEndsTheirLogins(t *testing.T) {
	withSSO(t, func(t *testing.T, c *ssoCluster) {
		ctx := t.Context()
		c.submit(c.via, Job("web", 1))
		alloc := c.WaitRunning(c.via, "web", 1, time.Minute)[0].ID
		ann, bob := c.signIn("ann", "admin"), c.signIn("bob", "admin")
		renamed := member("ann", "dev")
		renamed.Claims["email"] = "ann.lee@example.com"
		theirs := append(c.descendants(ann), ann, c.session(ann), c.finish(c.begin(renamed, false)).Token)
		invitation := c.finish(c.begin(member("ann", "dev"), true)).Invitation
		annEnded, bobEnded := c.follow(ann, alloc), c.follow(bob, alloc)

		t.Log("the name of a token that she has created does not stand for her")
		c.succeed(c.root().RevokeUser(ctx, "other", api.WriteOptions{}))
		c.wantValid(true, ann)

		c.succeed(c.root().RevokeUser(ctx, "ann@example.com", api.WriteOptions{}))
		if !annEnded() || bobEnded() {
			t.Error("revoking a user must close exactly their streams")
		}
		c.wantValid(false, theirs...)
		c.wantValid(true, bob)
		_, err := c.accept(invitation)
		c.wantError(err, api.ErrForbidden, "does not exist")

		c.succeed(c.root().RevokeUser(ctx, "bob@example.com", api.WriteOptions{}))
		bobEnded()
	})
}

// descendants returns what a manager can make of a token, in every way that the API offers.
func (c *ssoCluster) descendants(parent *api.NewACLToken) (all []*api.NewACLToken) {
	c.t.Helper()
	ctx, as := c.t.Context(), c.as(parent.SecretID)
	add := func(t *api.NewACLToken, err error) {
		c.t.Helper()
		c.succeed(nil, err)
		all = append(all, t)
	}

	add(as.CreateACLToken(ctx, &api.ACLTokenRequest{Name: "lasting", Type: state.TokenManagement}))
	add(as.CreateACLToken(ctx, &api.ACLTokenRequest{Type: state.TokenManagement, ExpirationTTL: 100 * time.Hour}))
	c.succeed(as.UpdateACLToken(ctx, all[0].AccessorID, &api.ACLTokenRequest{Type: state.TokenManagement},
		api.WriteOptions{}))
	all = append(all, c.session(all[0]))

	once, err := as.CreateACLToken(ctx, &api.ACLTokenRequest{Type: state.TokenManagement})
	c.succeed(nil, err)
	c.succeed(as.UpdateACLToken(ctx, once.AccessorID,
		&api.ACLTokenRequest{Type: state.TokenOneTime, ExpirationTTL: time.Minute}, api.WriteOptions{}))
	add(c.as("").ExchangeACLToken(ctx, once.SecretID))

	for _, ttl := range []time.Duration{0, -1} { // renewable, and without expiry
		invitation, err := as.Invite(ctx, &api.InvitationRequest{Role: state.RoleUser, User: "other",
			Policies: []string{"management"}, TokenTTL: ttl})
		c.succeed(nil, err)
		time.Sleep(5 * time.Second) // accepting it late gains nothing
		add(c.accept(invitation))
	}
	return all
}

func TestNothingOutlivesAnSSOLogin(t *testing.T) {
	withSSO(t, func(t *testing.T, c *ssoCluster) {
		ctx, ann := t.Context(), c.signIn("ann", "admin")
		invitation := c.finish(c.begin(member("ann", "admin"), true)).Invitation
		time.Sleep(time.Minute)
		cli, err := c.accept(invitation)
		c.succeed(nil, err)

		session := c.session(ann)
		all := slices.Concat([]*api.NewACLToken{ann, cli, session}, c.descendants(ann), c.descendants(session))
		all = append(all, c.descendants(all[3])...)
		for i, token := range all {
			end := token.ExpirationTime
			if end == nil || end.Sub(*ann.ExpirationTime) > time.Second || token.Subject != "id-ann" {
				t.Errorf("token %d is %+v, but the login ends at %s", i, token.ACLTokenView, ann.ExpirationTime)
			}
			_, err := c.as(token.SecretID).RenewACLToken(ctx)
			c.wantError(err, api.ErrConflict, "cannot be renewed")
		}
		c.wantValid(true, all...)

		server, err := c.as(ann.SecretID).Invite(ctx, &api.InvitationRequest{Role: state.RoleServer})
		if err != nil || server.Expires > ann.ExpirationTime.UnixNano() || server.Issuer != "company" {
			t.Errorf("got the invitation %+v, %v", server, err)
		}

		c.succeed(c.root().DenySSO(ctx, "company", state.SSORule{Group: "admin"}, api.WriteOptions{}))
		c.wantValid(false, all...)
		left, _, err := c.root().Invitations(ctx, api.QueryOptions{})
		if err != nil || slices.ContainsFunc(left, func(i api.InvitationView) bool { return i.Issuer != "" }) {
			t.Errorf("got the invitations %+v, %v", left, err)
		}
	})
}

func TestPipelineLogsIn(t *testing.T) {
	withSSO(t, func(t *testing.T, c *ssoCluster) {
		ctx := t.Context()
		issuer, err := c.root().PutSSOIssuer(ctx, "ci", &api.SSOIssuerRequest{SSOSettings: state.SSOSettings{
			Kind: state.SSOGitHub, URL: c.provider.URL, CACert: c.provider.CACert,
		}})
		c.succeed(nil, err)
		ways, _, err := c.as("").SSOProviders(ctx, api.QueryOptions{})
		if err != nil || ways.Audience != issuer.Audience || issuer.Audience != "drover:"+clusterID(t, c.Cluster) ||
			len(ways.People) != 1 || ways.People[0].RedirectURL != "https://10.0.0.1:4646/ui/sso/callback" {
			t.Errorf("got %+v and %+v, %v", issuer, ways, err)
		}

		rule := state.SSORule{Claims: map[string]string{"ref": "refs/heads/main"}, Policies: []string{"deployer"}}
		_, err = c.root().AllowSSO(ctx, "ci", rule, api.WriteOptions{})
		c.wantError(err, api.ErrInvalid, "repository_id")
		rule.Claims["repository_id"] = "456789"
		c.allow("ci", rule)

		login := func(changes oidctest.Claims) (*api.NewACLToken, error) {
			return c.as("").LoginPipeline(ctx, c.provider.Sign(oidctest.With(c.provider.Token(issuer.Audience,
				oidctest.Claims{
					"sub": "repo:acme/shop:ref:refs/heads/main", "repository": "acme/shop", "repository_id": "456789",
					"ref": "refs/heads/main", "event_name": "push",
				}), changes)))
		}
		for want, changes := range map[string]oidctest.Claims{
			"repository_id=1":       {"repository_id": "1"},
			"ref=refs/heads/other":  {"ref": "refs/heads/other"},
			"expected audience":     {"aud": "drover:another-cluster"},
			`got ["drover"]`:        {"aud": oidctest.ClientID},
			"that names event_name": {"event_name": "pull_request_target"},
			"does not trust":        {"iss": "https://other.example.com"},
			"expired":               {"exp": time.Now().Add(-2 * time.Minute).Unix()},
		} {
			_, err := login(changes)
			c.wantError(err, api.ErrForbidden, want)
		}
		c.wantAudited("acme/shop", "sso.pipeline", "issuer ci", true)

		token, err := login(nil)
		if err != nil || token.ExpirationTime.Sub(token.CreateTime) != time.Hour {
			t.Fatalf("got %+v, %v", token, err)
		}
		job := &api.JobRegisterRequest{Job: unprivilegedJob(t)}
		c.succeed(c.as(token.SecretID).RegisterJob(ctx, job, api.WriteOptions{}))
		c.wantAudited("acme/shop", "RegisterJob", "web", false)
	})
}

func TestIssuersSurviveARestore(t *testing.T) {
	withSSO(t, func(t *testing.T, c *ssoCluster) {
		ctx, ann := t.Context(), c.signIn("ann", "admin")
		backup, membership := c.backup(c.via), c.saveForRestore()
		if bytes.Contains(backup, []byte(c.provider.URL)) {
			t.Error("the backup shows the issuer")
		}

		t.Log("the cluster's own backup does not bring a rule back")
		c.succeed(c.root().DenySSO(ctx, "company", state.SSORule{Group: "admin"}, api.WriteOptions{}))
		c.restore(c.via, backup)
		c.Eventually(time.Minute, func() error { return c.Run(c.via, Job("web", 0)) })
		c.wantValid(true, c.signIn("bob", "dev"))
		c.wantValid(false, ann)
		_, err := c.as("").FinishSSO(ctx, c.begin(member("ann", "admin"), false))
		c.wantError(err, api.ErrForbidden, "no rule")

		t.Log("people can sign in at a replacement while it is still passive")
		c.via.Die()
		c.via, c.nextMembership = c.Add(false), membership
		c.via.Start()
		c.Eventually(time.Minute, func() error { _, _, err := c.via.API.Jobs(ctx, api.QueryOptions{}); return err })
		c.wantValid(true, c.signIn("bob", "dev"))
	})
}

func TestRestoreReportsImportedIssuers(t *testing.T) {
	withSSO(t, func(t *testing.T, c *ssoCluster) {
		code, _, err := c.root().RecoveryCode(t.Context(), api.QueryOptions{})
		c.succeed(nil, err)
		data := c.backup(c.via)
		other := New(t, t.TempDir(), Options{Servers: 1, Subnet: "10.0.1"})
		defer other.Close()
		other.WaitReady(time.Minute)

		target := other.Nodes[0].API
		got, err := target.RestoreSnapshotWith(t.Context(), bytes.NewReader(data), int64(len(data)), code.Code)
		if err != nil || got.Issuers != 1 {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestRuleDoesNotTurnToBuiltInPolicy(t *testing.T) {
	withSSO(t, func(t *testing.T, c *ssoCluster) {
		own := &state.ACLPolicy{Name: state.PolicyCI, Node: "read"}
		c.succeed(c.root().PutACLPolicy(t.Context(), own, api.WriteOptions{}))
		c.allow("company", state.SSORule{Group: "ci", Policies: []string{own.Name}})
		_, err := c.root().DeleteACLPolicy(t.Context(), own.Name, api.WriteOptions{})
		c.wantError(err, api.ErrConflict, "a rule of issuer company")
	})
}
