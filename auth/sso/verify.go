package sso

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

const (
	clockTolerance  = time.Minute
	maxSubjectBytes = 1024 // section 2 allows 255, but pipelines include the names of repository and branch
)

// UnverifiedIssuer returns the iss claim of an ID token, in order to select the keys that verify it.
func UnverifiedIssuer(idToken string) string {
	_, rest, _ := strings.Cut(idToken, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	payload, _ := base64.RawURLEncoding.DecodeString(encoded)

	var claims struct{ Iss string }
	_ = json.Unmarshal(payload, &claims) // no issuer has an empty URL
	return claims.Iss
}

// keySet tells a failure to fetch the keys from a wrong signature, which the library's verifier reports alike.
type keySet struct {
	p           *Provider
	unavailable error
}

// VerifySignature implements oidc.KeySet.
func (k *keySet) VerifySignature(ctx context.Context, jwt string) ([]byte, error) {
	keys := oidc.NewRemoteKeySet(oidc.ClientContext(ctx, k.p.client), k.p.metadata.Keys)
	payload, err := keys.VerifySignature(ctx, jwt)
	k.unavailable = k.p.contacted(StepKeys, errors.Unwrap(err)) // only the error of a fetch has a cause
	return payload, err
}

// algorithms returns the public-key algorithms that the issuer announces. If there is none, the library expects RS256.
func (p *Provider) algorithms() []string {
	return slices.DeleteFunc(slices.Clone(p.metadata.Algorithms), func(name string) bool {
		return name == "none" || strings.HasPrefix(name, "HS")
	})
}

// Verify checks an ID token as in section 3.1.3.7, except for the nonce, and returns its claims.
func (p *Provider) Verify(ctx context.Context, idToken, audience string, now time.Time) (Claims, error) {
	// The library checks algorithm, signature, issuer and audience. It also accepts Google's issuer without a scheme.
	keys := &keySet{p: p}
	config := &oidc.Config{ClientID: audience, SupportedSigningAlgs: p.algorithms(), SkipExpiryCheck: true}
	token, err := oidc.NewVerifier(p.settings.URL, keys, config).Verify(ctx, idToken)
	if keys.unavailable != nil {
		return nil, keys.unavailable
	}
	if err != nil {
		return nil, fmt.Errorf("the ID token is not valid: %s", printable(err.Error(), 400))
	}

	claims, err := readClaims(token)
	if err != nil {
		return nil, err
	}
	_, hasParty := claims["azp"]
	switch {
	case (hasParty || len(token.Audience) > 1) && claims.text("azp") != audience:
		return nil, fmt.Errorf("the ID token was issued to another party; its only audience must be %s", audience)
	case claims.Subject() == "" || len(claims.Subject()) > maxSubjectBytes:
		return nil, errors.New("the ID token has no valid subject")
	}
	if err := checkTimes(token, claims, now); err != nil {
		return nil, fmt.Errorf("%w, and the cluster's date is %s", err, now.UTC().Format(time.RFC3339))
	}
	return claims, nil
}

func checkTimes(token *oidc.IDToken, claims Claims, now time.Time) error {
	notBefore, _ := strconv.ParseFloat(claims.text("nbf"), 64) // optional
	latest := now.Add(clockTolerance)
	switch {
	case !now.Add(-clockTolerance).Before(token.Expiry):
		return fmt.Errorf("the ID token expired at %s", token.Expiry.UTC().Format(time.RFC3339))
	case token.IssuedAt.IsZero() || token.IssuedAt.After(latest):
		return fmt.Errorf("the ID token was issued at %s", token.IssuedAt.UTC().Format(time.RFC3339))
	case notBefore > float64(latest.Unix()):
		return errors.New("the ID token is not valid yet")
	}
	return nil
}
