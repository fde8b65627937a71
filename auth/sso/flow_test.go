package sso

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/drover-io/drover/internal/testing/oidctest"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

type (
	person  = oidctest.Person
	changes = oidctest.Claims
)

// login is one login at a mock provider, which a test may tamper with before it finishes.
type login struct {
	mock     *oidctest.Provider
	settings state.SSOSettings
	secret   string
	who      person
	tamper   func(*Attempt, *Callback)
	failing  map[string]error // by step
}

func newLogin(t *testing.T) *login {
	mock := oidctest.New(t)
	return &login{mock: mock, secret: oidctest.ClientSecret, failing: map[string]error{}, settings: state.SSOSettings{
		Kind: state.SSOPeople, URL: mock.URL, CACert: mock.CACert, ClientID: oidctest.ClientID,
		RedirectURL: "https://drover.example.com/ui/sso/callback",
	}}
}

func (l *login) discover(t *testing.T) (*Provider, error) {
	return Discover(t.Context(), l.settings, func(step string, err error) {
		l.failing[step] = err
		if err == nil {
			delete(l.failing, step)
		}
	})
}

func (l *login) run(t *testing.T) (Claims, error) {
	p, err := l.discover(t)
	if err != nil {
		return nil, err
	}

	attempt, address := p.Begin(time.Now())
	var back Callback
	back.State, back.Code = l.mock.Authorize(address, l.who)
	if l.tamper != nil {
		l.tamper(&attempt, &back)
	}
	return p.Finish(t.Context(), attempt, back, l.secret, time.Now())
}

func in(d time.Duration) int64 { return time.Now().Add(d).Unix() }

func with(c changes) func(*login) { return func(l *login) { l.who.Claims = c } }

func announcing(c changes) func(*login) { return func(l *login) { l.mock.Announce(c) } }

func tampered(f func(*Attempt, *Callback)) func(*login) { return func(l *login) { l.tamper = f } }

func signedWith(algorithm jose.SignatureAlgorithm, key any) func(*login) {
	return func(l *login) {
		l.who.Sign = func(c changes) string {
			return l.mock.SignWith(jose.SigningKey{Algorithm: algorithm, Key: key}, c)
		}
	}
}

func unsigned(l *login) {
	l.who.Sign = func(c changes) string {
		payload, _ := json.Marshal(c)
		encode := base64.RawURLEncoding.EncodeToString
		return encode([]byte(`{"alg":"none"}`)) + "." + encode(payload) + "."
	}
}

// signedWithPublishedSecret signs with a symmetric key that the provider lists among its public keys.
func signedWithPublishedSecret(l *login) {
	secret := []byte(strings.Repeat("s", 32))
	keys, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: secret}}})
	l.mock.Handle("/keys", oidctest.Respond(http.StatusOK, string(keys)))
	signedWith(jose.HS256, secret)(l)
}

// Each case differs from a valid login in one respect, so that only one check can refuse it.
func TestEachCheckRefuses(t *testing.T) {
	otherKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	const algorithms, sendsIssuer = "id_token_signing_alg_values_supported",
		"authorization_response_iss_parameter_supported"

	for name, c := range map[string]struct {
		change func(*login)
		want   string
	}{
		"signature":             {signedWith(jose.ES256, otherKey), "failed to verify"},
		"no signature":          {unsigned, "unexpected signature algorithm"},
		"symmetric algorithm":   {signedWithPublishedSecret, "unexpected signature algorithm"},
		"unannounced algorithm": {announcing(changes{algorithms: []string{"RS256"}}), "unexpected signature algorithm"},
		"issuer":                {with(changes{"iss": "https://other.example.com"}), "different provider"},
		"audience":              {with(changes{"aud": "other"}), "expected audience"},
		"second audience":       {with(changes{"aud": []string{"drover", "other"}}), "another party"},
		"azp":                   {with(changes{"azp": "other"}), "another party"},
		"expired":               {with(changes{"exp": in(-70 * time.Second)}), "expired"},
		"no expiry":             {with(changes{"exp": nil}), "expired"},
		"not before":            {with(changes{"nbf": in(3 * time.Minute)}), "not valid yet"},
		"issued later":          {with(changes{"iat": in(3 * time.Minute)}), "issued at"},
		"never issued":          {with(changes{"iat": nil}), "issued at"},
		"no subject":            {with(changes{"sub": nil}), "no valid subject"},
		"long subject":          {with(changes{"sub": strings.Repeat("s", 1025)}), "no valid subject"},
		"nonce":                 {with(changes{"nonce": "other"}), "nonce"},
		"no nonce":              {with(changes{"nonce": nil}), "nonce"},
		"UserInfo subject":      {func(l *login) { l.who.UserInfo = changes{"sub": "u2"} }, "another subject"},
		"no UserInfo subject":   {func(l *login) { l.who.UserInfo = changes{"sub": nil} }, "another subject"},
		"state":                 {tampered(func(_ *Attempt, b *Callback) { b.State = "other" }), "state"},
		"code":                  {tampered(func(_ *Attempt, b *Callback) { b.Code = "other" }), "invalid_grant"},
		"verifier":              {tampered(func(a *Attempt, _ *Callback) { a.Verifier += "x" }), "invalid_grant"},
		"slow":                  {tampered(func(a *Attempt, _ *Callback) { a.Expires = time.Now() }), "longer than"},
		"iss parameter":         {tampered(func(_ *Attempt, b *Callback) { b.Issuer = "https://a" }), "another issuer"},
		"no iss parameter":      {announcing(changes{sendsIssuer: true}), "another issuer"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLogin(t)
			c.change(l)
			claims, err := l.run(t)
			if claims != nil || err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, %v; want an error with %q", claims, err, c.want)
			}
			if errors.Is(err, ErrUnavailable) || len(l.failing) > 0 {
				t.Errorf("one refused login counts as a failure of the issuer: %v", l.failing)
			}
		})
	}
}

func TestValidLogins(t *testing.T) {
	const methods = "token_endpoint_auth_methods_supported"
	for name, change := range map[string]func(*login){
		"plain":             func(*login) {},
		"clock behind":      with(changes{"iat": in(30 * time.Second), "nbf": in(30 * time.Second)}),
		"clock ahead":       func(l *login) { l.who.Claims = changes{"exp": in(-10 * time.Second)} },
		"authorized party":  with(changes{"aud": []string{"drover", "project"}, "azp": "drover"}),
		"no UserInfo":       announcing(changes{"userinfo_endpoint": nil}),
		"secret in a form":  announcing(changes{methods: []string{"client_secret_post"}}),
		"named in callback": func(l *login) { l.tamper = func(_ *Attempt, b *Callback) { b.Issuer = l.mock.URL } },
	} {
		t.Run(name, func(t *testing.T) {
			l := newLogin(t)
			change(l)
			if claims, err := l.run(t); err != nil || claims.Subject() != "u1" {
				t.Errorf("got %v, %v", claims, err)
			}
		})
	}
}

func TestGoogleMayOmitTheScheme(t *testing.T) {
	l := newLogin(t)
	p, err := l.discover(t)
	if err != nil {
		t.Fatal(err)
	}

	for issuer, want := range map[string]bool{"https://accounts.google.com": true, "https://id.example.com": false} {
		p.settings.URL = issuer // the keys still come from the mock
		token := l.mock.Sign(l.mock.Token("drover", changes{"iss": strings.TrimPrefix(issuer, "https://")}))
		if _, err := p.Verify(t.Context(), token, "drover", time.Now()); (err == nil) != want {
			t.Errorf("%s: %v", issuer, err)
		}
	}
}

func TestGroupsScopeOnlyIfAnnounced(t *testing.T) {
	l := newLogin(t)
	for _, want := range []string{"openid profile email", "openid profile email groups"} {
		l.mock.Announce(changes{"scopes_supported": strings.Fields(want)})
		p, err := l.discover(t)
		if err != nil {
			t.Fatal(err)
		}

		_, address := p.Begin(time.Now())
		u, err := url.Parse(address)
		if err != nil || u.Query().Get("scope") != want || u.Query().Get("code_challenge_method") != "S256" {
			t.Errorf("got %s, %v; want the scopes %s", address, err, want)
		}
	}
}

func TestFailuresOfTheIssuer(t *testing.T) {
	responding := func(path string, status int, body string) func(*login) {
		return func(l *login) { l.mock.Handle(path, oidctest.Respond(status, body)) }
	}
	redirecting := func(l *login) {
		l.mock.Handle("/token", http.RedirectHandler("/userinfo", http.StatusTemporaryRedirect).ServeHTTP)
	}
	const gitea = `{"error":"unauthorized_client","error_description":"invalid client secret"}`

	for name, c := range map[string]struct {
		change     func(*login)
		step, want string
	}{
		"down":            {responding("", 502, "\x1b[2Jdown"), StepDiscovery, "502 Bad Gateway:  [2Jdown"},
		"endless":         {responding("", 200, strings.Repeat(" ", 2<<20)), StepDiscovery, "too large"},
		"unknown CA":      {func(l *login) { l.settings.CACert = "" }, StepDiscovery, "--issuer-ca-cert"},
		"trailing slash":  {func(l *login) { l.settings.URL += "/" }, StepDiscovery, "calls itself https://127"},
		"all tenants":     {announcing(changes{"issuer": "https://a/{tenantid}/v2.0"}), StepDiscovery, "TENANT_ID"},
		"plain endpoint":  {announcing(changes{"token_endpoint": "http://127.0.0.1:1"}), StepDiscovery, "https://"},
		"script":          {announcing(changes{"authorization_endpoint": "javascript:a"}), StepDiscovery, "https://"},
		"no keys":         {responding("/keys", 404, ""), StepKeys, "404"},
		"wrong secret":    {func(l *login) { l.secret = "wrong" }, StepToken, "rejects the client"},
		"same in Gitea":   {responding("/token", 400, gitea), StepToken, "rejects the client"},
		"and in Keycloak": {responding("/token", 401, `{"error":"unauthorized_client"}`), StepToken, "rejects the"},
		"redirect":        {redirecting, StepToken, "307"},
		"no UserInfo":     {responding("/userinfo", 500, ""), StepUserInfo, "500"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLogin(t)
			c.change(l)
			_, err := l.run(t)
			if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if len(l.failing) != 1 || l.failing[c.step] == nil {
				t.Errorf("got the failures %v, want only %s", l.failing, c.step)
			}
		})
	}
}

func TestStalledResponseTimesOut(t *testing.T) {
	tier.Slow(t, "waits for the timeout of a request")
	l := newLogin(t)
	l.mock.Handle("/keys", func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})

	if _, err := l.run(t); !errors.Is(err, ErrUnavailable) || l.failing[StepKeys] == nil {
		t.Errorf("got %v and the failures %v", err, l.failing)
	}
}

func TestCheckSettings(t *testing.T) {
	for want, change := range map[string]func(*state.SSOSettings){
		"":                  func(s *state.SSOSettings) { s.URL = "http://127.0.0.1:3000" },
		"issuer URL must":   func(s *state.SSOSettings) { s.URL = "http://id.example.com" },
		"a host name":       func(s *state.SSOSettings) { s.URL = "https://ann:secret@id.example.com" },
		"redirect URL must": func(s *state.SSOSettings) { s.RedirectURL = "http://drover.example.com/" },
		"no query":          func(s *state.SSOSettings) { s.URL += "?a" },
		"needs a client ID": func(s *state.SSOSettings) { s.ClientID = "" },
		"has no client ID":  func(s *state.SSOSettings) { s.Kind = state.SSOGitLab },
		"the kind":          func(s *state.SSOSettings) { s.Kind = "saml" },
		"PEM":               func(s *state.SSOSettings) { s.CACert = "ca.pem" },
	} {
		s := state.SSOSettings{Kind: state.SSOPeople, URL: "https://id.example.com", ClientID: "a",
			RedirectURL: "https://drover.example.com/"}
		change(&s)
		err := CheckSettings(s)
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%+v: got %v, want %q", s, err, want)
		}
	}
}
