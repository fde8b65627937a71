package sso

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// attemptTTL is how long a person may take at the provider.
const attemptTTL = 10 * time.Minute

// Attempt is a login that has begun. The browser keeps it, and must be unable to read or change it.
type Attempt struct {
	State, Nonce, Verifier string
	Expires                time.Time
}

// Callback has the parameters with which the browser returns from the provider.
type Callback struct {
	State, Code, Issuer string
}

func (p *Provider) config(secret string) *oauth2.Config {
	c := &oauth2.Config{
		ClientID: p.settings.ClientID, ClientSecret: secret, RedirectURL: p.settings.RedirectURL,
		Endpoint: p.oidc.Endpoint(), Scopes: []string{oidc.ScopeOpenID, "profile", "email"},
	}
	if slices.Contains(p.metadata.Scopes, "groups") { // Google refuses it
		c.Scopes = append(c.Scopes, "groups")
	}

	// The library would try both styles, but a code works only once.
	methods := p.metadata.AuthMethods
	c.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	if secret != "" && (len(methods) == 0 || slices.Contains(methods, "client_secret_basic")) {
		c.Endpoint.AuthStyle = oauth2.AuthStyleInHeader
	}
	return c
}

// Begin starts the authorization code flow with PKCE, and returns the address for the browser.
func (p *Provider) Begin(now time.Time) (a Attempt, url string) {
	a = Attempt{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(),
		Expires: now.Add(attemptTTL)}
	return a, p.config("").AuthCodeURL(a.State, oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier))
}

// Finish redeems the code, and returns the claims of the ID token and of UserInfo.
func (p *Provider) Finish(ctx context.Context, a Attempt, back Callback, secret string, now time.Time) (Claims, error) {
	// All issuers share one redirect URL, so one could otherwise be sent the code of another (RFC 9207).
	namesIssuer := back.Issuer != "" || p.metadata.SendsIssuer
	switch {
	case now.After(a.Expires):
		return nil, fmt.Errorf("the login took longer than %.0f minutes", attemptTTL.Minutes())
	case back.State != a.State:
		return nil, errors.New("the provider's response belongs to another login: its state differs")
	case namesIssuer && back.Issuer != p.settings.URL:
		return nil, errors.New("the response comes from another issuer")
	}

	ctx = oidc.ClientContext(ctx, p.client)
	token, err := p.config(secret).Exchange(ctx, back.Code, oauth2.VerifierOption(a.Verifier))
	if err := p.exchanged(err); err != nil {
		return nil, err
	}

	idToken, _ := token.Extra("id_token").(string)
	claims, err := p.Verify(ctx, idToken, p.settings.ClientID, now)
	if err != nil {
		return nil, err
	}
	if claims.text("nonce") != a.Nonce {
		return nil, errors.New("the ID token belongs to another login: its nonce differs")
	}
	return p.addUserInfo(ctx, claims, token)
}

// exchanged interprets the response of the token endpoint. Anyone can present a wrong code, so that is no failure of
// the issuer.
func (p *Provider) exchanged(err error) error {
	refusal, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok {
		return p.contacted(StepToken, err)
	}

	status := refusal.Response.StatusCode
	reason := printable(refusal.ErrorCode+" "+refusal.ErrorDescription, 300)
	// Gitea sends the same code and status for a wrong secret as for a wrong authorization code.
	wrongSecret := refusal.ErrorCode == "invalid_client" || refusal.ErrorDescription == "invalid client secret"
	switch {
	case wrongSecret || (status == http.StatusUnauthorized && refusal.ErrorCode != "invalid_grant"):
		return p.contacted(StepToken, fmt.Errorf("it rejects the client ID or secret: %s", reason))
	case refusal.ErrorCode == "" || status >= http.StatusInternalServerError:
		return p.contacted(StepToken, fmt.Errorf("its token endpoint responds with %s", refusal.Response.Status))
	}
	return fmt.Errorf("the provider refused the authorization code: %s", reason)
}

func (p *Provider) addUserInfo(ctx context.Context, claims Claims, token *oauth2.Token) (Claims, error) {
	if p.oidc.UserInfoEndpoint() == "" {
		return claims, nil
	}
	info, err := p.oidc.UserInfo(ctx, oauth2.StaticTokenSource(token))
	if err := p.contacted(StepUserInfo, err); err != nil {
		return nil, err
	}

	more, err := readClaims(info)
	if err != nil {
		return nil, err
	}
	if more.Subject() != claims.Subject() { // section 5.3.2
		return nil, errors.New("the provider's UserInfo is about another subject than the ID token")
	}
	return claims.withUserInfo(more), nil
}
