package apiserver

import (
	"context"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Users returns the fixture of the route that removes a user.
func (fixtureSets) Users() map[string]fixture {
	return map[string]fixture{
		"acl.user.revoke": {body: func(m *matrix) any {
			m.h.userToken("carol", "laptop", 0)
			return api.RevokeUserRequest{Name: "carol"}
		}},
	}
}

// userToken creates a developer's token whose accessor ID and secret are id.
func (h *testCluster) userToken(name, id string, ttl time.Duration) {
	h.must(state.PutACLToken{Time: time.Now().UnixNano(), Token: &state.ACLToken{AccessorID: id, Name: name,
		SecretHash: HashSecret(id), Type: state.TokenClient, Policies: []string{"developer"}, TTL: ttl}})
}

// TestRevokeUser checks that one request ends all access of one user, and of no other.
func TestRevokeUser(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		ctx, alloc, admin := t.Context(), h.place("web", "c1").ID, h.as("c1", "management")
		h.userToken("carol", "laptop", 0)
		h.userToken("carol", "desktop", 0)
		h.userToken("carol2", "other", 0)
		session := h.session(h.as("s1", "laptop"))
		h.userToken("carol", "old", time.Second)
		for _, user := range []string{"carol", "carol2"} {
			h.must(state.Invite{Time: time.Now().UnixNano(), Invitation: state.Invitation{ID: user, Uses: 1,
				SecretHash: HashSecret("s"), TTL: time.Hour, Role: state.RoleUser, User: user,
				Policies: []string{"viewer"}}})
		}
		h.agents["c1"].logs = func(ctx context.Context, _ api.LogsRequest, w io.Writer) error {
			_, _ = w.Write([]byte("line\n"))
			<-ctx.Done()
			return nil
		}

		closed := make(chan string, 8)
		for token, path := range map[string]string{
			"laptop":  "/v1/client/fs/logs/" + alloc + "?task=server&follow=true",
			"desktop": "/v1/event/stream",
			session:   "/v1/event/stream",
		} {
			go func() {
				h.access(h.net.Dial, "s2:4646", http.MethodGet, path, "", http.Header{api.TokenHeader: {token}})
				closed <- path
			}()
		}
		h.advance(5 * time.Second)
		if len(closed) > 0 {
			t.Fatalf("%s has ended too early", <-closed)
		}

		_, err := admin.RevokeUser(ctx, "", api.WriteOptions{})
		wantCode(t, err, api.CodeInvalid)
		revoked, err := admin.RevokeUser(ctx, "carol", api.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		var types []string
		for _, token := range revoked.Tokens {
			types = append(types, token.Type)
		}
		if !slices.Equal(types, []string{"client", "client", "session"}) || len(revoked.Invitations) != 1 {
			t.Errorf("revoked %+v", revoked)
		}

		h.advance(time.Second)
		if len(closed) != 3 {
			t.Errorf("%d of 3 streams were closed", len(closed))
		}
		snap := h.current()
		for _, secret := range []string{"laptop", "desktop", "old", session, "other", "developer"} {
			want := secret == "other" || secret == "developer"
			if got := snap.ACLToken(HashSecret(secret)) != nil; got != want {
				t.Errorf("token %s exists: %t", secret, got)
			}
		}
		for user, want := range map[string]bool{"carol": false, "carol2": true} {
			if _, err := snap.Invited(user, HashSecret("s")); (err == nil) != want {
				t.Errorf("invitation of %s: %v", user, err)
			}
		}

		_, err = admin.RevokeUser(ctx, "carol", api.WriteOptions{})
		if e := wantCode(t, err, api.CodeNotFound); e.Next != "did you mean carol2?" {
			t.Errorf("next is %q", e.Next)
		}
	})
}
