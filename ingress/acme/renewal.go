package acme

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"golang.org/x/crypto/acme"
)

const renewalInfoTimeout = 15 * time.Second

// RenewalInfo is a CA's suggestion of when to renew a certificate (ARI, RFC 9773). The window of a revoked certificate
// is in the past.
type RenewalInfo struct {
	Start, End     time.Time     // zero if the CA has no suggestion
	ExplanationURL string        // may be empty
	RetryAfter     time.Duration // when to ask again; 0 if the CA does not say
}

// RenewalInfo requests the suggestion for the first certificate of a PEM chain. It needs no account. It returns an
// error only for a temporary failure, and sets RetryAfter even then.
func (s *Session) RenewalInfo(ctx context.Context, chain []byte) (RenewalInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, renewalInfoTimeout)
	defer cancel()

	id := certificateID(chain)
	if id == "" {
		return RenewalInfo{}, nil
	}
	base, wait, err := s.renewalURL(ctx)
	if base == "" {
		return RenewalInfo{RetryAfter: wait}, err
	}

	var body struct {
		SuggestedWindow struct{ Start, End time.Time }
		ExplanationURL  string
	}
	found, wait, err := s.getJSON(ctx, strings.TrimSuffix(base, "/")+"/"+id, &body)
	window := body.SuggestedWindow
	if !found || window.Start.IsZero() || !window.End.After(window.Start) {
		return RenewalInfo{RetryAfter: wait}, err
	}
	return RenewalInfo{Start: window.Start, End: window.End, ExplanationURL: body.ExplanationURL, RetryAfter: wait}, nil
}

// renewalURL returns the directory's renewalInfo, which the library does not report, or "" if there is none.
func (s *Session) renewalURL(ctx context.Context) (url string, retryAfter time.Duration, err error) {
	s.renewalMu.Lock()
	defer s.renewalMu.Unlock()

	if s.renewalBase == nil {
		var directory struct{ RenewalInfo string }
		if _, wait, err := s.getJSON(ctx, s.Directory, &directory); err != nil {
			return "", wait, err
		}
		s.renewalBase = &directory.RenewalInfo
	}
	return *s.renewalBase, 0, nil
}

// getJSON decodes a resource of the CA. A response that would be the same on a retry is not an error.
func (s *Session) getJSON(ctx context.Context, url string, v any) (found bool, retryAfter time.Duration, err error) {
	transport, err := s.transport()
	if err != nil {
		return false, 0, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false, 0, nil // the CA has published an invalid URL
	}
	req.Header.Set("User-Agent", userAgent)
	res, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return false, 0, err
	}
	defer func() { _ = res.Body.Close() }() // the body is only read

	retryAfter, _ = parseRetryAfter(res.Header)
	if res.StatusCode >= http.StatusInternalServerError || res.StatusCode == http.StatusTooManyRequests {
		return false, retryAfter, fmt.Errorf("%s responded with status %d", url, res.StatusCode)
	}
	text, err := io.ReadAll(io.LimitReader(res.Body, maxResponseBytes))
	return err == nil && res.StatusCode == http.StatusOK && json.Unmarshal(text, v) == nil, retryAfter, err
}

// certificateID returns the identifier of a chain's first certificate (RFC 9773, 4.1), or "" if it has none.
func certificateID(chain []byte) string {
	block, _ := pem.Decode(chain)
	if block == nil {
		return ""
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil || len(leaf.AuthorityKeyId) == 0 {
		return ""
	}

	// In DER, a positive number starts with a zero bit.
	serial := leaf.SerialNumber.FillBytes(make([]byte, leaf.SerialNumber.BitLen()/8+1))
	return base64.RawURLEncoding.EncodeToString(leaf.AuthorityKeyId) + "." +
		base64.RawURLEncoding.EncodeToString(serial)
}

// newOrder creates an order, and names the certificate that it replaces if the CA supports that.
func (s *Session) newOrder(ctx context.Context, r Request) (*acme.Order, error) {
	names, id := acme.DomainIDs(r.Names...), certificateID(r.Replaces)
	if id == "" {
		return s.c.AuthorizeOrder(ctx, names)
	}
	if base, _, _ := s.renewalURL(ctx); base == "" { // a failure must not prevent the renewal
		return s.c.AuthorizeOrder(ctx, names)
	}

	order, err := s.c.AuthorizeOrder(context.WithValue(ctx, replacesKey{}, id), names)

	// The CA refuses if an interrupted order has replaced the certificate, or if another account has ordered it.
	if _, refused := errors.AsType[*acme.Error](err); refused && retryAfter(err) == 0 {
		return s.c.AuthorizeOrder(ctx, names)
	}
	return order, err
}

// replacesKey is the context key for the identifier of the certificate that an order replaces.
type replacesKey struct{}

// replacingTransport adds the field "replaces" to orders, because the library has no option for it.
type replacingTransport struct {
	http.RoundTripper
	key *ecdsa.PrivateKey // the account's, on P-256
}

// RoundTrip implements http.RoundTripper.
func (t replacingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	id, _ := req.Context().Value(replacesKey{}).(string)
	if id == "" || req.Method != http.MethodPost {
		return t.RoundTripper.RoundTrip(req)
	}

	body, err := t.addReplaces(req.Body, id)
	if err = errors.Join(err, req.Body.Close()); err != nil {
		return nil, fmt.Errorf("name the replaced certificate: %w", err)
	}
	next, err := http.NewRequestWithContext(req.Context(), req.Method, req.URL.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	next.Header = req.Header
	return t.RoundTripper.RoundTrip(next)
}

// addReplaces changes the payload of a JWS, and signs it again with ES256 (RFC 7518, 3.4).
func (t replacingTransport) addReplaces(signed io.Reader, id string) ([]byte, error) {
	var jws map[string]string
	if err := json.NewDecoder(signed).Decode(&jws); err != nil {
		return nil, err
	}
	var order map[string]any
	payload := base64.NewDecoder(base64.RawURLEncoding, strings.NewReader(jws["payload"]))
	if err := json.NewDecoder(payload).Decode(&order); err != nil {
		return nil, err
	}

	order["replaces"] = id
	text, err := json.Marshal(order)
	if err != nil {
		return nil, err
	}
	jws["payload"] = base64.RawURLEncoding.EncodeToString(text)

	digest := sha256.Sum256([]byte(jws["protected"] + "." + jws["payload"]))
	r, s, err := ecdsa.Sign(rand.Reader, t.key, digest[:])
	if err != nil {
		return nil, err
	}
	const size = 32
	signature := append(r.FillBytes(make([]byte, size)), s.FillBytes(make([]byte, size))...)
	jws["signature"] = base64.RawURLEncoding.EncodeToString(signature)
	return json.Marshal(jws)
}
