package forge

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	"unicode/utf8"
)

func TestEndpoints(t *testing.T) {
	for _, tt := range []struct{ remote, forge, want string }{
		{"git@github.com:acme/infra.git", "", "https://api.github.com/repos/acme/infra"},
		{"ssh://git@ssh.github.com:443/acme/infra", "", "https://api.github.com/repos/acme/infra"},
		{"https://GitHub.com/acme/infra/", "", "https://api.github.com/repos/acme/infra"},
		{"acme@acme.ghe.com:web/infra.git", "", "https://api.acme.ghe.com/repos/web/infra"},
		{"git@gitlab.com:acme/ops/infra.git", "", "https://gitlab.com/api/v4/projects/acme%2Fops%2Finfra"},
		{"ssh://git@git.example:2222/acme/infra.git", "", "https://git.example/api/v3/repos/acme/infra"},
		{"git@[2001:db8::1]:acme/infra.git", "", "https://[2001:db8::1]/api/v1/repos/acme/infra"},
		{"https://git.example:3000/tea/acme/infra.git", "", "https://git.example:3000/tea/api/v1/repos/acme/infra"},
		{"https://git.example/lab/a/b/c.git", "https://git.example/lab/",
			"https://git.example/lab/api/v4/projects/a%2Fb%2Fc"},
		{"git@git.example:lab/infra", "http://git.example:81/lab", "http://git.example:81/lab/api/v1/repos/lab/infra"},
		{"git://git.example/infra", "", "OWNER/NAME"},
		{"git@git.example:a/b", "https://me:hunter2@git.example", "must have the form"},
	} {
		found, err := Repository{URL: tt.remote, ForgeURL: tt.forge}.endpoints()
		if got := fmt.Sprint(found, err); !strings.Contains(got, tt.want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s at %q: got %s, want %s", tt.remote, tt.forge, got, tt.want)
		}
	}
}

// serve starts a forge with a private CA.
func serve(t *testing.T, h http.HandlerFunc) Repository {
	s := httptest.NewTLSServer(h)
	t.Cleanup(s.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	return Repository{URL: s.URL + "/acme/infra.git", Token: "s3cret", CACert: string(ca)}
}

func respond(w http.ResponseWriter, code int, body string) {
	w.WriteHeader(code)
	_, _ = fmt.Fprint(w, body)
}

func TestPostFindsTheAPI(t *testing.T) {
	for path, state := range map[string]string{
		"/api/v1/repos/acme/infra/statuses/abc":      "failure",
		"/api/v3/repos/acme/infra/statuses/abc":      "failure",
		"/api/v4/projects/acme%2Finfra/statuses/abc": "failed",
	} {
		var got map[string]string
		repo := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.EscapedPath() != path || r.Header.Get("Authorization") != "Bearer s3cret" {
				respond(w, http.StatusNotFound, `{"error":"404 Not Found"}`)
				return
			}
			_ = json.NewDecoder(r.Body).Decode(&got)
			respond(w, http.StatusCreated, "{}")
		})

		status := Status{Stack: "shop", Commit: "abc", State: Failure, Description: "🐛\n" + strings.Repeat("é", 200)}
		if err := Post(t.Context(), repo, status); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		text := got["description"]
		fits := utf8.RuneCountInString(text) == 140 && !strings.ContainsAny(text, "🐛\n")
		if got["state"] != state || got["context"] != "drover/shop" || !fits {
			t.Errorf("%s received %q", path, got)
		}
	}
}

func TestPostPassesOverOtherRefusals(t *testing.T) {
	for _, tt := range []struct {
		name      string
		otherCode int // of the paths that are not the API
		otherBody string
		code      int
		body      string
		want      string
	}{
		{"login required", 401, `{"error":"Sign in"}`, 201, "{}", "<nil>"},
		{"wrong token", 401, `{"error":"Sign in"}`, 401, `{"message":"Bad credentials"}`, "Bad credentials"},
		{"no access", 302, "", 404, `{"message":"Not Found"}`, "has access"},
		{"former API of GitLab", 404, `{"error":"404 Not Found"}`, 410, `{"error":"Use V4"}`, "has access"},
	} {
		repo := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/api/v3/") {
				respond(w, tt.code, tt.body)
			} else {
				respond(w, tt.otherCode, tt.otherBody)
			}
		})
		err := Post(t.Context(), repo, Status{Commit: "abc", State: Success})
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: got %v, want %q", tt.name, err, tt.want)
		}
	}
}

func TestPostReportsGiteasRefusal(t *testing.T) {
	for _, tt := range []struct {
		code       int
		body, want string
	}{
		{403, `{"message":"token lacks a scope"}`, "lacks a scope"},
		{307, "", "has moved"},
	} {
		repo := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/api/v1/") {
				respond(w, tt.code, tt.body)
			} else {
				http.NotFound(w, r)
			}
		})
		err := Post(t.Context(), repo, Status{Commit: "abc", State: Success})
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%d: got %v, want %q", tt.code, err, tt.want)
		}
	}
}

func TestGitLabRefusesRepeatedState(t *testing.T) {
	for shown, wantErr := range map[string]bool{"running": false, "failed": true} {
		repo := serve(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case !strings.HasPrefix(r.URL.Path, "/api/v4/"):
				http.NotFound(w, r)
			case r.Method == http.MethodPost:
				respond(w, http.StatusBadRequest, `{"message":"Cannot transition status"}`)
			default:
				respond(w, http.StatusOK, `[{"name":"drover/shop","status":"`+shown+`"}]`)
			}
		})
		err := Post(t.Context(), repo, Status{Stack: "shop", Commit: "abc", State: Pending})
		if (err != nil) != wantErr {
			t.Errorf("with a status that is %s: %v", shown, err)
		}
	}
}

func TestPostFailures(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("a redirect was followed")
	}))
	defer elsewhere.Close()

	for _, tt := range []struct {
		code               int
		header, body, want string
		temporary          bool
	}{
		{307, "Location", "", "has moved", false},
		{200, "", "<html>Sign in", "did not respond like", false},
		{401, "", `{"message":"bad token s3cret"}`, "bad token ***", false},
		{404, "", `{"message":"Not Found"}`, "has access", false},
		{403, "Retry-After", `{"message":"slow down"}`, "slow down", true},
		{403, "", `{"message":"secondary rate limit"}`, "secondary", true},
		{403, "", "", "Forbidden", false},
		{409, "", `{"message":{"base":["locked"]}}`, "locked", true},
		{502, "", "", "Bad Gateway", true},
	} {
		repo := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			if tt.header != "" {
				w.Header().Set(tt.header, elsewhere.URL)
			}
			respond(w, tt.code, tt.body)
		})
		err := Post(t.Context(), repo, Status{Commit: "abc", State: Success})
		if err == nil || !strings.Contains(err.Error(), tt.want) || Temporary(err) != tt.temporary {
			t.Errorf("%d: got %v (temporary: %t), want %q", tt.code, err, Temporary(err), tt.want)
		}
	}
}

func TestPostVerifiesTheCertificate(t *testing.T) {
	repo := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("the token was sent") })
	repo.CACert = ""
	if err := Post(t.Context(), repo, Status{Commit: "abc", State: Success}); err == nil {
		t.Error("Post succeeded")
	}
}

func TestVerify(t *testing.T) {
	// The example of GitHub's documentation.
	const (
		secret    = "It's a Secret to Everybody"
		body      = "Hello, World!"
		signature = "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"
	)
	for _, tt := range []struct {
		header, value, body, secret string
		want                        bool
	}{
		{HeaderSignature, signature, body, secret, true},
		{HeaderSignature, signature, body + " ", secret, false},
		{HeaderSignature, signature, body, "other", false},
		{HeaderToken, secret, "", secret, true},
		{HeaderToken, secret + "x", "", secret, false},
		{HeaderSignature, "sha256=b613679a0814d9ec772f95d778c35fc5ff1697c493715653c6c712144292c5ad", "", "", false},
	} {
		h := http.Header{}
		h.Set(tt.header, tt.value)
		if got, err := Verify(h, strings.NewReader(tt.body), tt.secret); got != tt.want || err != nil {
			t.Errorf("%+v: got %t, %v", tt, got, err)
		}
	}

	unread := iotest.ErrReader(fmt.Errorf("the body was read"))
	if ok, err := Verify(http.Header{HeaderSignature: {"sha256=00"}}, unread, secret); ok || err != nil {
		t.Errorf("malformed signature: got %t, %v", ok, err)
	}
}

func FuzzRepository(f *testing.F) {
	f.Add("git@[::1]:a/b.git", "https://example.com/a")
	f.Fuzz(func(t *testing.T, remote, forge string) {
		if found, err := (Repository{URL: remote, ForgeURL: forge}).endpoints(); err == nil && len(found) == 0 {
			t.Error("no endpoint and no error")
		}
	})
}

func TestRetryAfter(t *testing.T) {
	for _, tt := range []struct {
		code       int
		retryAfter string
		want       time.Duration
	}{
		{403, "", time.Minute}, {403, "300", 5 * time.Minute}, {429, "1", time.Minute}, {429, "999999", time.Hour},
		{502, "", 0},
	} {
		repo := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", tt.retryAfter)
			respond(w, tt.code, `{"message":"slow down"}`)
		})
		if got := RetryAfter(Post(t.Context(), repo, Status{Commit: "abc", State: Success})); got != tt.want {
			t.Errorf("%d with %q: got %s, want %s", tt.code, tt.retryAfter, got, tt.want)
		}
	}
}
