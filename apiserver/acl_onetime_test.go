package apiserver

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Sessions returns the fixtures of the login link routes.
func (fixtureSets) Sessions() map[string]fixture {
	return map[string]fixture{
		"acl.token.link": {success: func(t *testing.T, m *matrix, _ *api.Route, addr string) {
			_, err := m.h.clientAt(addr, api.Config{}).CreateLoginLink(t.Context())
			wantCode(t, err, api.CodeInvalid) // the cluster is open
		}},
	}
}

// session logs a user in the way a browser does and returns the session's secret.
func (h *testCluster) session(user *api.Client) string {
	h.t.Helper()
	link, err := user.CreateLoginLink(h.t.Context())
	if err != nil {
		h.t.Fatal(err)
	}
	_, _, err = h.as("s1", link.OneTimeSecretID).ACLSelf(h.t.Context(), api.QueryOptions{})
	wantCode(h.t, err, api.CodeForbidden)
	if !strings.Contains(err.Error(), "cannot be used as a token") {
		h.t.Error(err)
	}
	got, err := h.as("c1", "").ExchangeACLToken(h.t.Context(), link.OneTimeSecretID)
	if err != nil {
		h.t.Fatal(err)
	}
	_, err = h.as("s2", "").ExchangeACLToken(h.t.Context(), link.OneTimeSecretID)
	wantCode(h.t, err, api.CodeForbidden)
	return got.SecretID
}

// TestLoginLinks checks that a session has the permissions of its user and cannot extend itself.
func TestLoginLinks(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		ctx, q := t.Context(), api.QueryOptions{}
		for name, user := range map[string]*api.Client{
			"root on a server": h.asRoot("s2"), "root on a worker": h.asRoot("c1"), "viewer": h.as("c1", "viewer"),
			"one namespace": h.as("s2", "elsewhere"), "management": h.as("s1", "management"),
		} {
			browser := h.as("s2", h.session(user))
			want, _, _ := user.ACLSelf(ctx, q)
			got, _, err := browser.ACLSelf(ctx, q)
			if err != nil || got.Management != want.Management || !slices.Equal(got.Capabilities, want.Capabilities) ||
				!slices.Equal(got.Namespaces, want.Namespaces) || got.ExpirationTime == nil {
				t.Errorf("%s: the session is %+v, %v; the user is %+v", name, got, err, want)
			}
			_, err = browser.CreateLoginLink(ctx)
			wantCode(t, err, api.CodeForbidden)
			for _, c := range []*api.Client{user, browser} {
				if _, err := c.EndSession(ctx, api.WriteOptions{}); err != nil {
					t.Errorf("%s: log out: %v", name, err)
				}
			}
			_, _, err = browser.ACLSelf(ctx, q)
			wantCode(t, err, api.CodeForbidden)
			if _, _, err := user.ACLSelf(ctx, q); err != nil {
				t.Errorf("%s: logging out has deleted the user's own token: %v", name, err)
			}
		}
		for _, token := range []string{"", "unknown", "expired", "revoked"} {
			_, err := h.as("s2", token).CreateLoginLink(ctx)
			wantCode(t, err, api.CodeForbidden)
		}
	})
}

// TestSessionIsRevokedWithItsToken checks that deleting a token invalidates its sessions, their streams and its unused
// links, and that the audit log names the token.
func TestSessionIsRevokedWithItsToken(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		ctx := t.Context()
		browser := h.as("s1", h.session(h.as("s1", "developer")))
		if _, err := browser.RegisterJob(ctx, &api.JobRegisterRequest{Job: testJob("web", 1)},
			api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		job, meta, err := browser.Job(ctx, "web", api.QueryOptions{})
		if err != nil || job.SubmittedBy != "token develope" {
			t.Fatalf("submitted by %+v, %v", job, err)
		}
		unused, err := h.as("s1", "developer").CreateLoginLink(ctx)
		if err != nil {
			t.Fatal(err)
		}
		waiting := make(chan error)
		go func() {
			_, _, err := browser.Job(ctx, "web", api.QueryOptions{Index: meta.Index + 100})
			waiting <- err
		}()
		time.Sleep(time.Second)
		h.must(state.DeleteACLToken{AccessorID: "developer"})
		deleted := time.Now()
		wantCode(t, <-waiting, api.CodeForbidden)
		if time.Since(deleted) > time.Second {
			t.Errorf("the blocking query lasted for another %s", time.Since(deleted))
		}
		_, _, err = browser.Job(ctx, "web", api.QueryOptions{})
		wantCode(t, err, api.CodeForbidden)
		if !strings.Contains(err.Error(), "was deleted") {
			t.Errorf("the error does not give the reason: %v", err)
		}
		_, err = h.as("s1", "").ExchangeACLToken(ctx, unused.OneTimeSecretID)
		wantCode(t, err, api.CodeForbidden)
	})
}

// TestLoginLinkExpires checks that a login link expires after two minutes.
func TestLoginLinkExpires(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		link, err := h.as("s1", "viewer").CreateLoginLink(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		h.advance(state.LoginLinkTTL)
		_, err = h.as("s1", "").ExchangeACLToken(t.Context(), link.OneTimeSecretID)
		wantCode(t, err, api.CodeForbidden)
		if !strings.Contains(err.Error(), "has expired") {
			t.Error(err)
		}
	})
}
