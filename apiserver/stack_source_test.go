package apiserver

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/forge"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/state"
)

type sourcesFake struct{ wakes atomic.Int64 }

func (f *sourcesFake) Wake(string, string) { f.wakes.Add(1) }

func (f *sourcesFake) Sync(context.Context, string, string) (*state.SourceRun, error) {
	return &state.SourceRun{Commit: "abc", Applied: true}, nil
}

func followRequest() *api.StackFollowRequest {
	return &api.StackFollowRequest{URL: "https://git.example/acme/infra.git", Policy: "developer",
		Password: new("hunter2"), StatusToken: new("hunter3"), Args: &[]string{"--var", "password=hunter4"}}
}

// follow gives the stack "site" a source, and returns the leader's controller.
func (h *testCluster) follow() *sourcesFake {
	h.t.Helper()
	h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
	_, err := h.as("s1", "management").FollowStack(h.t.Context(), "site", followRequest(), api.WriteOptions{})
	h.check(err)

	fake := new(sourcesFake)
	h.agents["s1"].server.b.Sources = fake
	return fake
}

func (h *testCluster) sourceSecrets() stacksource.Secrets {
	h.t.Helper()
	s, err := stacksource.Open(h.current(), h.current().StackSource("default", "site"), fakeUnseal)
	h.check(err)
	return s
}

func signed(secret string, body []byte) http.Header {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(body)
	return http.Header{forge.HeaderSignature: {fmt.Sprintf("sha256=%x", mac.Sum(nil))}}
}

const siteWebhook = "/v1/stack/site/webhook"

// StackSources returns the fixtures of the routes of stacks that follow Git.
func (fixtureSets) StackSources() map[string]fixture {
	site := func(m *matrix) string {
		if m.h.current().StackSource("default", "site") == nil {
			m.h.follow()
		}
		return "site"
	}
	existing := fixture{id: site, unknown: api.CodeNotFound}

	return map[string]fixture{
		"stack.source": existing, "stack.unfollow": existing, "stack.sync": existing, "stack.pause": existing,
		"stack.resume": existing,
		"stack.follow": {id: site, anyID: "it creates the source", body: func(*matrix) any { return followRequest() }},
		"stack.webhook.secret": {id: site, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.StackWebhookRequest{} }},
		"stack.webhook": {id: site, unknown: api.CodeUnauthorized,
			success: func(t *testing.T, m *matrix, _ *api.Route, addr string) {
				site(m)
				header := signed(m.h.sourceSecrets().WebhookSecret, nil)
				if res, data := m.h.raw(addr, http.MethodPost, siteWebhook, header, nil); res.StatusCode != 202 {
					t.Errorf("%s: %s", res.Status, data)
				}
			}},
	}
}

func TestWebhook(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		fake, payload := h.follow(), []byte(strings.Repeat("not JSON ", 300_000))
		old := h.sourceSecrets().WebhookSecret
		rotate, once := &api.StackWebhookRequest{Rotate: true}, api.WriteOptions{RequestID: "r1"}
		hook, err := h.as("s2", "management").StackWebhook(t.Context(), "site", rotate, once)
		h.check(err)
		again, err := h.as("s2", "management").StackWebhook(t.Context(), "site", rotate, once)
		if err != nil || *again != *hook || !strings.HasSuffix(hook.URL, siteWebhook) {
			t.Fatalf("got %+v, and on a retry %+v, %v", hook, again, err)
		}

		for name, tt := range map[string]struct {
			path   string
			header http.Header
			want   int
		}{
			"signature":         {siteWebhook, signed(hook.Secret, payload), 202},
			"token":             {siteWebhook, http.Header{forge.HeaderToken: {hook.Secret}}, 202},
			"replaced secret":   {siteWebhook, signed(old, payload), 401},
			"another body":      {siteWebhook, signed(hook.Secret, nil), 401},
			"another namespace": {siteWebhook + "?namespace=other", signed(hook.Secret, payload), 401},
			"no source":         {"/v1/stack/other/webhook", signed("", payload), 401},
		} {
			for _, at := range []string{"s1:4646", "s2:4646", "c1:4646"} {
				before, index := fake.wakes.Load(), h.lastIndex()
				res, data := h.raw(at, http.MethodPost, tt.path, tt.header, payload)
				woke := fake.wakes.Load() > before
				if res.StatusCode != tt.want || woke != (tt.want == 202) || h.lastIndex() != index {
					t.Errorf("%s at %s: %s, woke: %t: %s", name, at, res.Status, woke, data)
				}
			}
		}
	})
}

func TestSlowWebhookIsCutOff(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.follow()
		for _, at := range []string{"s1:4646", "c1:4646"} {
			conn, err := h.net.Dial(t.Context(), at)
			h.check(err)
			go func() { // ends when the connection is closed
				_, _ = fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: s1\r\nContent-Length: 9000000\r\n%s: %s\r\n\r\n%s",
					siteWebhook, forge.HeaderSignature, signed("", nil).Get(forge.HeaderSignature),
					strings.Repeat("x", 1<<20))
			}()

			start := time.Now()
			_, _ = io.ReadAll(conn)
			_ = conn.Close()
			if waited := time.Since(start); waited > time.Minute {
				t.Errorf("%s kept the request for %s", at, waited)
			}
		}
	})
}

func TestSourceReadsRevealNoSecrets(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.follow()
		h.must(state.ApplyJobs{Namespace: "default", Stack: "site", Jobs: []state.AppliedJob{{Job: testJob("db", 1)}}})
		secrets := h.sourceSecrets()

		for _, path := range []string{
			"/v1/stacks", "/v1/stack/site", "/v1/stack/site/source", "/v1/applications", "/v1/application/site",
		} {
			_, data := h.raw("s1:4646", http.MethodGet, path, http.Header{api.TokenHeader: {"developer"}}, nil)
			if !strings.Contains(string(data), "waiting") {
				t.Errorf("%s lacks the source: %s", path, data)
			}
			for _, secret := range []string{"hunter", secrets.AgeIdentity, secrets.WebhookSecret, "Sealed"} {
				if strings.Contains(string(data), secret) {
					t.Errorf("%s reveals %s: %s", path, secret, data)
				}
			}
		}
	})
}

func TestFollowChecksThePolicy(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.follow()
		for _, policy := range []string{"nobody", "viewer", "developer@nowhere", "developer@default"} {
			req := followRequest()
			req.Policy = policy
			_, err := h.as("s1", "management").FollowStack(t.Context(), "site", req, api.WriteOptions{Namespace: "x"})
			wantCode(t, err, api.CodeInvalid)
		}
	})
}

func TestListFollowsTheSources(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.follow()
		c := h.client("s1")
		_, meta, err := c.Stacks(t.Context(), api.QueryOptions{})
		h.check(err)

		time.AfterFunc(time.Second, func() { h.must(state.PauseStackSource{Namespace: "default", Name: "site"}) })
		start := time.Now()
		list, _, err := c.Stacks(t.Context(), api.QueryOptions{Index: meta.Index})
		if err != nil || len(list) != 1 || list[0].SourceStatus != "paused" || time.Since(start) > 2*time.Second {
			t.Errorf("after %s: %+v, %v", time.Since(start), list, err)
		}

		_, err = c.UnfollowStack(t.Context(), "site", api.WriteOptions{})
		list, _, listErr := c.Stacks(t.Context(), api.QueryOptions{})
		if err := errors.Join(err, listErr); err != nil || len(list) > 0 {
			t.Errorf("after unfollowing: %+v, %v", list, err)
		}
	})
}

func TestManualApplyMentionsTheSource(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.follow()
		var index uint64
		for _, stack := range []string{"site", ""} { // the job stays in its stack
			req := &api.ApplyRequest{Stack: stack, Jobs: []api.ApplyJob{{Job: testJob("db", 1), JobModifyIndex: index}}}
			resp, err := h.client("s1").ApplyJobs(t.Context(), req, api.WriteOptions{})
			h.check(err)
			if got := strings.Join(resp.Jobs[0].Warnings, "\n"); strings.Count(got, "the next commit") != 1 {
				t.Errorf("with the stack %q: %q", stack, got)
			}
			index = resp.Jobs[0].JobModifyIndex
		}
	})
}
