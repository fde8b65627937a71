package sso

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/drover-io/drover/state"
)

const (
	requestTimeout   = 6 * time.Second // a login makes up to four requests
	maxResponseBytes = 1 << 20
)

// Steps of a login that can fail independently. The discovery document is served while a client secret is wrong.
const (
	StepDiscovery = "discovery"
	StepKeys      = "keys"
	StepToken     = "token"
	StepUserInfo  = "userinfo"
)

// ErrUnavailable marks a failure of the issuer or of its settings. Any other error refuses only the one login.
var ErrUnavailable = errors.New("cannot use the issuer")

// Provider is an issuer whose discovery document has just been read.
type Provider struct {
	settings state.SSOSettings
	observe  func(step string, err error)
	client   *http.Client
	oidc     *oidc.Provider
	metadata struct {
		Keys        string   `json:"jwks_uri"`
		Scopes      []string `json:"scopes_supported"`
		AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
		Algorithms  []string `json:"id_token_signing_alg_values_supported"`
		SendsIssuer bool     `json:"authorization_response_iss_parameter_supported"`
	}
}

// Discover reads an issuer's discovery document. It and the Provider report the result of each contact to observe.
func Discover(ctx context.Context, s state.SSOSettings, observe func(step string, err error)) (*Provider, error) {
	p := &Provider{settings: s, observe: observe, client: newClient(s)}
	return p, p.contacted(StepDiscovery, p.discover(ctx))
}

func (p *Provider) discover(ctx context.Context) (err error) {
	p.oidc, err = oidc.NewProvider(oidc.ClientContext(ctx, p.client), p.settings.URL)
	if mismatch, ok := errors.AsType[*oidc.IssuerMismatchError](err); ok {
		if strings.Contains(mismatch.Discovered, "{tenantid}") {
			return errors.New("this address serves all tenants of Entra ID; use " +
				"https://login.microsoftonline.com/TENANT_ID/v2.0")
		}
		return fmt.Errorf("the provider calls itself %s; use exactly that URL", mismatch.Discovered)
	}
	if err != nil {
		return err
	}
	if err := p.oidc.Claims(&p.metadata); err != nil {
		return err
	}

	endpoints := []string{p.metadata.Keys}
	if p.settings.Kind == state.SSOPeople {
		endpoints = append(endpoints, p.oidc.Endpoint().AuthURL, p.oidc.Endpoint().TokenURL)
	}
	if userInfo := p.oidc.UserInfoEndpoint(); userInfo != "" && p.settings.Kind == state.SSOPeople {
		endpoints = append(endpoints, userInfo)
	}
	for _, endpoint := range endpoints {
		if _, err := parseURL(endpoint, strings.HasPrefix(p.settings.URL, "http:")); err != nil {
			return fmt.Errorf("its endpoint %q %w", endpoint, err)
		}
	}
	return nil
}

// contacted reports the result of a step, and returns its error in a form that can be shown.
func (p *Provider) contacted(step string, err error) error {
	if err == nil {
		p.observe(step, nil)
		return nil
	}

	reason := printable(err.Error(), 400) // it may quote a response
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		reason += " (add its CA with --issuer-ca-cert)"
	}
	p.observe(step, errors.New(reason))
	return fmt.Errorf("%w: %s", ErrUnavailable, reason)
}

// parseURL accepts HTTPS and, if allowed, HTTP on this machine.
func parseURL(text string, allowLoopback bool) (*url.URL, error) {
	u, err := url.Parse(text)
	if err == nil && u.Hostname() != "" && u.User == nil {
		addr, _ := netip.ParseAddr(u.Hostname())
		loopback := addr.IsLoopback() || u.Hostname() == "localhost"
		if u.Scheme == "https" || (u.Scheme == "http" && loopback && allowLoopback) {
			return u, nil
		}
	}
	return nil, errors.New("must start with https:// and a host name")
}

// CheckSettings returns an error unless the settings of an issuer are complete and safe.
func CheckSettings(s state.SSOSettings) error {
	_, isPipeline := pipelineOf(s.Kind)
	urls := [][2]string{{"issuer", s.URL}}
	switch {
	case isPipeline && s.ClientID+s.RedirectURL+s.GroupsClaim != "":
		return errors.New("an issuer for pipelines has no client ID, redirect URL or groups claim")
	case isPipeline:
	case s.Kind != state.SSOPeople:
		return fmt.Errorf("the kind must be %s, %s or %s", state.SSOPeople, state.SSOGitHub, state.SSOGitLab)
	case s.ClientID == "":
		return errors.New("an issuer for people needs a client ID")
	default:
		urls = append(urls, [2]string{"redirect", s.RedirectURL})
	}

	for _, u := range urls {
		if _, err := parseURL(u[1], true); err != nil {
			return fmt.Errorf("the %s URL %w", u[0], err)
		}
		if strings.ContainsAny(u[1], "?#") {
			return fmt.Errorf("the %s URL must have no query or fragment", u[0])
		}
	}

	hasCertificate := x509.NewCertPool().AppendCertsFromPEM([]byte(s.CACert))
	if s.CACert != "" && (!hasCertificate || strings.Contains(s.CACert, "PRIVATE KEY")) {
		return errors.New("the CA must consist of certificates in PEM format, without a private key")
	}
	return nil
}

// newClient returns a client that follows no redirect, which could lead a secret elsewhere, and keeps no connection.
func newClient(s state.SSOSettings) *http.Client {
	t := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10}
	if s.CACert != "" {
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		roots.AppendCertsFromPEM([]byte(s.CACert))
		t.TLSClientConfig = &tls.Config{RootCAs: roots}
	}

	return &http.Client{
		Transport: boundedTransport{t}, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// boundedTransport limits the size of responses, which the libraries read completely.
type boundedTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t boundedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.next.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponseBytes)
	}
	return resp, err
}
