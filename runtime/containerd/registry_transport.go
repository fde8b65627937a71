package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
)

// errStalled means that a response body delivered no data for too long.
var errStalled = errors.New("the download stalled")

// pullTransport cancels stalled responses, records refusals, observes rate limits, and keeps credentials from reaching
// other hosts.
type pullTransport struct {
	next   http.RoundTripper
	driver *Driver
	pull   *pullState
	mirror string // the mirror's host, or "" for the registry
	token  bool   // it carries the requests for tokens
}

// RoundTrip sends one request. A 429 becomes an error, because containerd would repeat the request at once.
func (t *pullTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	key := limitKey{host: req.URL.Host, owner: t.pull.owner, auth: t.pull.authHash()}
	if r, wait := t.driver.limits.check(key); wait > 0 {
		return nil, t.limited(r, wait)
	}

	resp, err := t.send(req)
	if err != nil {
		return nil, err
	}
	t.observe(req, resp)
	if resp.StatusCode < http.StatusBadRequest {
		return resp, nil
	}

	r := t.readRefusal(req, resp)
	switch resp.StatusCode {
	case http.StatusTooManyRequests:
		return nil, t.limited(r, t.driver.limits.record(key, r, t.driver.retry.max))
	case http.StatusServiceUnavailable:
		t.pull.recordRetryAfter(r.retryAfter)
	}
	if t.mirror == "" && !t.isChallenge(req, resp) {
		t.pull.refusal.Store(r)
	}
	return resp, nil
}

// limited records that a host takes no requests for a while, and returns the error for a request.
func (t *pullTransport) limited(r *refusal, wait time.Duration) error {
	if t.mirror == "" {
		t.pull.recordRetryAfter(wait)
		t.pull.refusal.Store(r)
	}
	return r
}

func (t *pullTransport) send(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	req = req.WithContext(ctx)
	if leaksCredentials(req) {
		req.Header = req.Header.Clone()
		req.Header.Del("Authorization")
	}
	resp, err := t.next.RoundTrip(req)
	if err != nil {
		cancel(nil)
		return nil, err
	}

	isBlob := !t.token && resp.StatusCode < http.StatusMultipleChoices &&
		strings.Contains(firstRequest(req).URL.Path, "/blobs/")
	resp.Body = &stallBody{ReadCloser: resp.Body, ctx: ctx, pull: t.pull, cancel: cancel, overhead: !isBlob}
	return resp, nil
}

// observe records what a response says about its host.
func (t *pullTransport) observe(req *http.Request, resp *http.Response) {
	if t.mirror != "" && resp.StatusCode < http.StatusMultipleChoices {
		t.pull.recordMirror(t.mirror)
	}
	if req.Header.Get("Range") == "" {
		return
	}

	unsupported := []int{http.StatusBadRequest, http.StatusRequestedRangeNotSatisfiable, http.StatusNotImplemented}
	if slices.Contains(unsupported, resp.StatusCode) {
		t.pull.rangeRefused.Store(true)
	}
	// Without the header, containerd skips the bytes that it has instead of failing.
	if resp.StatusCode == http.StatusOK && strings.HasPrefix(resp.Header.Get("Content-Range"), "bytes 0-") {
		resp.Header.Del("Content-Range")
	}
}

// firstRequest returns the request whose redirects have led to req.
func firstRequest(req *http.Request) *http.Request {
	for req.Response != nil {
		req = req.Response.Request
	}
	return req
}

// leaksCredentials reports whether a redirected request would send the first host's credentials to another one.
// net/http keeps the header for subdomains and for other ports, where other programs may be listening.
func leaksCredentials(req *http.Request) bool {
	first := firstRequest(req)
	login := req.Header.Get("Authorization")
	otherOrigin := first.URL.Host != req.URL.Host || (first.URL.Scheme == "https" && req.URL.Scheme != "https")
	return otherOrigin && login != "" && login == first.Header.Get("Authorization")
}

// stallBody is a response body that fails if no data arrives for a while.
type stallBody struct {
	io.ReadCloser
	ctx      context.Context
	pull     *pullState
	cancel   context.CancelCauseFunc
	overhead bool // its bytes are no progress of the download
}

// Read reads from the body, and cancels the request if it stalls.
func (b *stallBody) Read(p []byte) (int, error) {
	timer := time.AfterFunc(b.pull.stall, func() { b.cancel(errStalled) })
	defer timer.Stop()
	n, err := b.ReadCloser.Read(p)
	if !b.overhead {
		b.pull.receive(n)
	}
	if err != nil && err != io.EOF && errors.Is(context.Cause(b.ctx), errStalled) {
		return n, fmt.Errorf("%w: no data for %s", errStalled, b.pull.stall)
	}
	return n, err
}

// Close closes the body and releases the request's context.
func (b *stallBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
