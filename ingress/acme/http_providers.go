package acme

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/libdns/cloudflare"
	"github.com/libdns/libdns"
)

const (
	cloudflareAPI    = "https://api.cloudflare.com/client/v4"
	maxResponseBytes = 1 << 20
)

// send sends a request to a provider. It does not follow redirects, which could disclose the credentials, and its
// errors omit the URL, which may contain one.
func send(req *http.Request) (*http.Response, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	res, err := transport.RoundTrip(req)
	if err == nil {
		res.Body = http.MaxBytesReader(nil, res.Body, maxResponseBytes)
	}
	return res, err
}

// Webhook is a Provider that calls an HTTP endpoint, with the protocol of lego's httpreq provider. Its secret is the
// password for basic authentication.
type Webhook struct {
	URL      string // /present and /cleanup are appended to its path
	Username string // "" means no authentication
	Raw      bool   // send the challenge instead of the record
}

// Create implements Provider.
func (p Webhook) Create(ctx context.Context, r Record, secret string) error {
	return p.call(ctx, "present", r, secret)
}

// Remove implements Provider.
func (p Webhook) Remove(ctx context.Context, r Record, secret string) error {
	return p.call(ctx, "cleanup", r, secret)
}

func (p Webhook) call(ctx context.Context, action string, r Record, password string) error {
	message := map[string]string{"fqdn": r.Name, "value": r.Value()}
	if p.Raw {
		token, _, _ := strings.Cut(r.KeyAuth, ".")
		message = map[string]string{"domain": r.Domain, "token": token, "keyAuth": r.KeyAuth}
	}
	body, _ := json.Marshal(message) // never fails
	endpoint, joinErr := url.JoinPath(p.URL, action)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, bytes.NewReader(body))
	if joinErr != nil || err != nil {
		return errors.New("ingress.acme.dns.url is not a valid URL")
	}
	req.Header.Set("Content-Type", "application/json")
	if p.Username != "" {
		req.SetBasicAuth(p.Username, password)
	}
	res, err := send(req)
	if err != nil {
		return fmt.Errorf("call the webhook: %w", err)
	}
	defer res.Body.Close()
	_, _ = io.Copy(io.Discard, res.Body) // not reported, because it may repeat the credentials
	if res.StatusCode/100 != 2 {
		return fmt.Errorf("the webhook responded to /%s with status %d", action, res.StatusCode)
	}
	return nil
}

// Cloudflare is a Provider for zones at Cloudflare. Its secret is an API token.
type Cloudflare struct {
	URL string // of the API; "" means Cloudflare's
}

// Create implements Provider.
func (p Cloudflare) Create(ctx context.Context, r Record, secret string) error {
	return p.call(ctx, r, secret, (*cloudflare.Provider).AppendRecords)
}

// Remove implements Provider.
func (p Cloudflare) Remove(ctx context.Context, r Record, secret string) error {
	return p.call(ctx, r, secret, (*cloudflare.Provider).DeleteRecords)
}

func (p Cloudflare) call(ctx context.Context, r Record, token string,
	method func(*cloudflare.Provider, context.Context, string, []libdns.Record) ([]libdns.Record, error),
) error {
	client := &cloudflareClient{base: strings.TrimSuffix(p.URL, "/")}
	record := libdns.TXT{Name: libdns.RelativeName(r.Name, r.Zone), TTL: recordTTL, Text: r.Value()}
	_, err := method(&cloudflare.Provider{APIToken: token, HTTPClient: client}, ctx, strings.TrimSuffix(r.Zone, "."),
		[]libdns.Record{record})
	if err == nil {
		err = client.failure // DeleteRecords ignores a failure to find the record
	}
	if err != nil {
		return fmt.Errorf("call Cloudflare's API: %w%s", err, client.advice())
	}
	return nil
}

// cloudflareClient sends the requests of one operation.
type cloudflareClient struct {
	base    string // replaces cloudflareAPI unless it is ""
	failure error  // of the last request that failed
	status  int    // of its response; 0 if there was none
}

// advice returns what to do about a failed operation, as the end of its error message.
func (c *cloudflareClient) advice() string {
	switch {
	case c.status == http.StatusTooManyRequests:
		return "; the account has reached Cloudflare's rate limit"
	case c.status >= http.StatusInternalServerError:
		return "; Cloudflare is not available"
	case c.status == http.StatusUnauthorized, c.status == http.StatusForbidden, c.failure == nil:
		// Without a failed request, the zone is missing from those that the token can list.
		return "; the token needs the permissions Zone:Read and DNS:Edit for this zone"
	}
	return ""
}

// Do implements cloudflare.HTTPClient.
func (c *cloudflareClient) Do(req *http.Request) (res *http.Response, err error) {
	if c.base != "" {
		if req.URL, err = url.Parse(c.base + strings.TrimPrefix(req.URL.String(), cloudflareAPI)); err != nil {
			return nil, errors.New("ingress.acme.dns.url is not a valid URL")
		}
		req.Host = ""
	}
	if res, err = send(req); err != nil {
		c.failure, c.status = err, 0
	} else if res.StatusCode/100 != 2 {
		c.failure, c.status = fmt.Errorf("status %d", res.StatusCode), res.StatusCode
	}
	return res, err
}
