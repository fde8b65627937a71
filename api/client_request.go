package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// apiCall describes a request before it is encoded and sent.
type apiCall struct {
	route        string
	id           string // replaces {id} in the path
	query        url.Values
	namespace    string
	requestID    string
	body         any       // sent as JSON
	stream       io.Reader // raw body of length bytes
	length       int64
	wait         time.Duration // wait time of a blocking query
	rangeStart   int64         // first byte of a range request
	recoveryCode string        // recovery code of a snapshot
	csiSecrets   string        // see HeaderCSISecrets
	idempotent   bool          // safe to retry even if the route is not
	authorized   bool          // see HeaderAllowed
}

// readInto sends a read request and decodes the response into a T.
func readInto[T any](
	ctx context.Context, c *Client, route, id string, q QueryOptions, extra url.Values,
) (T, QueryMeta, error) {
	x := apiCall{route: route, id: id, namespace: q.Namespace, query: q.query()}
	maps.Copy(x.query, extra)
	if q.Index > 0 && c.routes[route].Blocking {
		x.wait = cmp.Or(q.Wait, DefaultWait)
		x.query.Set("index", strconv.FormatUint(q.Index, 10))
		x.query.Set("wait", x.wait.String())
	}
	var out T
	meta, err := c.call(ctx, x, &out)
	return out, meta, err
}

// writeInto sends a write request and decodes the response into a T.
func writeInto[T any](
	ctx context.Context, c *Client, route, id string, w WriteOptions, query url.Values, body any,
) (*T, error) {
	if w.FailFast && slices.Contains(c.routes[route].Query, "fail_fast") {
		withFlag := url.Values{"fail_fast": {"true"}}
		maps.Copy(withFlag, query)
		query = withFlag
	}
	return callInto[T](ctx, c, apiCall{
		route: route, id: id, namespace: w.Namespace, query: query, body: body,
		requestID: cmp.Or(w.RequestID, NewRequestID()),
	})
}

// callInto sends x and decodes the response into a T.
func callInto[T any](ctx context.Context, c *Client, x apiCall) (*T, error) {
	out := new(T)
	if _, err := c.call(ctx, x, out); err != nil {
		return nil, err
	}
	return out, nil
}

// call sends x and decodes the response into out.
func (c *Client) call(ctx context.Context, x apiCall, out any) (QueryMeta, error) {
	res, err := c.do(ctx, x)
	if err != nil {
		return QueryMeta{}, err
	}
	defer func() { _ = res.Body.Close() }() // the body has been read
	meta := metaOf(res.Header)
	if out == nil {
		_, err = io.Copy(io.Discard, res.Body)
	} else {
		err = decodeResponse(res, out)
	}
	if err != nil {
		return meta, fmt.Errorf("read the response from %s: %w", c.cfg.Addr, err)
	}
	return meta, nil
}

func (c *Client) open(ctx context.Context, x apiCall) (io.ReadCloser, error) {
	res, err := c.do(ctx, x)
	if err != nil {
		return nil, err
	}
	return res.Body, nil
}

// send sends x, retrying when that is safe. The caller must close the response body.
func (c *Client) send(ctx context.Context, x apiCall) (*http.Response, error) {
	rt := c.routes[x.route]
	req, err := c.request(rt, x)
	if err != nil {
		return nil, err
	}
	cancel := context.CancelFunc(func() {})
	if limit := x.timeout(rt); limit > 0 {
		ctx, cancel = context.WithTimeout(ctx, limit)
	}
	var ambiguousErr error // error of an attempt that may have been applied
	for attempt := 0; ; attempt++ {
		res, err := c.sendOnce(ctx, rt, req)
		if err == nil {
			res.Body = &cancelBody{ReadCloser: res.Body, cancel: cancel}
			return res, nil
		}
		if errors.Is(err, ErrUnknownOutcome) {
			ambiguousErr = err
		}
		if attempt >= c.cfg.Retries || x.stream != nil || !mayRetry(rt, x, err) ||
			pause.For(ctx, retryDelay(attempt, err)) != nil {
			cancel()
			if ambiguousErr != nil && notAttempted(err) {
				err = ambiguousErr
			}
			return nil, withRequestID(err, x.requestID)
		}
	}
}

// maxRetryAfter limits the delay that a response can request.
const maxRetryAfter = time.Minute

// retryDelay returns the delay after a failed attempt. Clients that were rejected together return at different times.
func retryDelay(attempt int, err error) time.Duration {
	if e, ok := errors.AsType[*Error](err); ok && e.RetryAfter > 0 {
		return e.RetryAfter + rand.N(e.RetryAfter/2)
	}
	return time.Duration(attempt+1) * 100 * time.Millisecond
}

// notAttempted reports whether a request did not reach the leader. Such an error does not reveal the outcome of earlier
// attempts.
func notAttempted(err error) bool {
	return errors.Is(err, ErrUnreachable) || errors.Is(err, ErrNoLeader) || errors.Is(err, ErrBusy) ||
		errors.Is(err, ErrUnavailable)
}

// timeout returns how long to wait for a response: the agent's own limit plus some slack, or 0 for no limit.
func (x apiCall) timeout(rt *Route) time.Duration {
	slack := 2 * LeaderWait
	switch {
	case rt.Write && rt.Where != AtOwner:
		return LeaderWait + slack
	case x.wait > 0 && !rt.Blocking: // a poll carries its own wait
		return x.wait + slack
	case rt.Timeout > 0:
		return rt.Timeout + x.wait + slack
	}
	return 0
}

// withRequestID adds the request ID to an error.
func withRequestID(err error, id string) error {
	var e *Error
	if errors.As(err, &e) && e.RequestID == "" {
		e.RequestID = id
	}
	return err
}

// mayRetry reports whether a retry is both useful and safe. A busy agent did not process the request, but a broken
// connection may have delivered it.
func mayRetry(rt *Route, x apiCall, err error) bool {
	if errors.Is(err, ErrBusy) {
		return true
	}
	var connErr *connError
	return errors.As(err, &connErr) && connErr.sent && (rt.Retry || x.idempotent)
}

// request builds the HTTP request for x.
func (c *Client) request(rt *Route, x apiCall) (*http.Request, error) {
	path, err := expand(rt.Path, x.id)
	if err != nil {
		return nil, err
	}
	body := x.stream
	if x.body != nil {
		data, err := json.Marshal(x.body)
		if err != nil {
			return nil, fmt.Errorf("encode the body of %s: %w", rt.Name, err)
		}
		body = bytes.NewReader(data)
	}
	if query := c.queryOf(x).Encode(); query != "" {
		path += "?" + query
	}
	req, err := http.NewRequest(rt.Method, c.base.String()+path, body)
	if err != nil {
		return nil, fmt.Errorf("create the request %s: %w", rt.Name, err)
	}
	if x.stream != nil {
		req.ContentLength = x.length
	}
	c.setHeaders(req.Header, x)
	return req, nil
}

// queryOf returns the query of x with the client's namespace and region added.
func (c *Client) queryOf(x apiCall) url.Values {
	q := url.Values{}
	maps.Copy(q, x.query)
	if ns := cmp.Or(x.namespace, c.cfg.Namespace); ns != "" {
		q.Set("namespace", ns)
	}
	if c.cfg.Region != "" {
		q.Set("region", c.cfg.Region)
	}
	return q
}

func (c *Client) setHeaders(h http.Header, x apiCall) {
	h.Set(HeaderClient, "go")
	h.Set(HeaderLevel, strconv.Itoa(state.MaxLevel))
	if x.recoveryCode != "" {
		h.Set(HeaderRecovery, x.recoveryCode)
	}
	if x.authorized {
		h.Set(HeaderAllowed, "true")
		h.Set(HeaderForwarded, c.cfg.NodeID)
	}
	if x.csiSecrets != "" {
		h.Set(HeaderCSISecrets, x.csiSecrets)
	}
	if x.body != nil {
		h.Set("Content-Type", "application/json")
	}
	if c.cfg.Token != "" {
		h.Set(TokenHeader, c.cfg.Token)
	}
	if c.cfg.NodeID != "" {
		h.Set(HeaderNodeID, c.cfg.NodeID)
	}
	if x.requestID != "" {
		h.Set(HeaderRequestID, x.requestID)
	}
	if x.rangeStart > 0 {
		h.Set("Range", fmt.Sprintf("bytes=%d-", x.rangeStart))
	}
}

// expand substitutes id into a route's path.
func expand(path, id string) (string, error) {
	if !strings.Contains(path, "{id}") {
		return path, nil
	}
	if id == "" || id == "." || id == ".." {
		return "", NewError(CodeInvalid, "specify the ID of a job, node or allocation", "%q is not an ID", id)
	}
	return strings.Replace(path, "{id}", url.PathEscape(id), 1), nil
}

// sendOnce sends req without retrying.
func (c *Client) sendOnce(ctx context.Context, rt *Route, req *http.Request) (*http.Response, error) {
	var sent atomic.Bool // set by the transport's goroutine
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	req = req.WithContext(ctx)
	if req.GetBody != nil {
		body, err := req.GetBody()
		if err != nil {
			return nil, fmt.Errorf("rewind the body of %s: %w", rt.Name, err)
		}
		req.Body = body
	}
	res, err := c.http.Do(req)
	if err != nil {
		return nil, newConnError(c.cfg.Addr, rt, sent.Load(), err)
	}
	isHealthReport := rt.Name == "agent.health" && res.Header.Get(HeaderAgent) != "" &&
		res.Header.Get(HeaderError) == ""
	if res.StatusCode < 300 || isHealthReport {
		return res, nil
	}
	defer func() { _ = res.Body.Close() }()
	return nil, errorOf(c.cfg.Addr, res)
}

// TokenHeader is the header that carries the token of a request.
const TokenHeader = "X-Drover-Token"

// RawRequest builds a request for any API path, such as "/v1/jobs?prefix=a". It adds the client's token, and the
// client's namespace and region unless the path sets them. body may be nil.
func (c *Client) RawRequest(
	ctx context.Context, method, path string, header http.Header, body []byte,
) (*http.Request, error) {
	u, err := url.Parse(path)
	if err != nil {
		return nil, fmt.Errorf("parse path: %w", err)
	}
	q := u.Query()
	for name, value := range map[string]string{"namespace": c.cfg.Namespace, "region": c.cfg.Region} {
		if value != "" && !q.Has(name) {
			q.Set(name, value)
		}
	}
	u.Scheme, u.Host, u.RawQuery = c.base.Scheme, c.base.Host, q.Encode()
	var r io.Reader
	if body != nil {
		r = bytes.NewReader(body)
	}
	req, err := http.NewRequestWithContext(ctx, method, u.String(), r)
	if err != nil {
		return nil, fmt.Errorf("create the request: %w", err)
	}
	req.Header.Set(HeaderClient, "go")
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.cfg.Token != "" {
		req.Header.Set(TokenHeader, c.cfg.Token)
	}
	for name, values := range header {
		req.Header[name] = values
	}
	return req, nil
}

// RawDo sends a request built by RawRequest, without retrying. It returns the response regardless of its status. The
// caller must close the response body.
func (c *Client) RawDo(req *http.Request) (*http.Response, error) {
	res, err := c.http.Do(req)
	if err != nil {
		return nil, newConnError(c.cfg.Addr, &Route{}, false, err)
	}
	return res, nil
}

// errorOf decodes an error response.
func errorOf(addr string, res *http.Response) error {
	data, err := io.ReadAll(io.LimitReader(res.Body, 64<<10))
	e := &Error{}
	if err == nil && json.Unmarshal(data, e) == nil && e.Code != "" {
		seconds, _ := strconv.ParseUint(res.Header.Get("Retry-After"), 10, 16) // 0 if the header is absent
		e.RetryAfter = min(time.Duration(seconds)*time.Second, maxRetryAfter)
		return e
	}
	text := strings.TrimSpace(string(data))
	if len(text) > 200 {
		text = strings.ToValidUTF8(text[:200], "") + "…"
	}
	return NewError(CodeInternal, "check that a Drover agent is listening at that address",
		"%s responded with %s: %s", addr, res.Status, text)
}

// maxDrainBytes limits the data that is discarded after a response's JSON so that the connection can be reused.
const maxDrainBytes = 1 << 20

// decodeResponse decodes a JSON response into out and drains the body.
func decodeResponse(res *http.Response, out any) error {
	if err := json.NewDecoder(res.Body).Decode(out); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, io.LimitReader(res.Body, maxDrainBytes))
	return err
}

// metaOf parses the query metadata from response headers.
func metaOf(h http.Header) QueryMeta {
	index, _ := strconv.ParseUint(h.Get(HeaderIndex), 10, 64) // 0 if the header is absent
	total, _ := strconv.Atoi(h.Get(HeaderTotal))              // 0 if the header is absent
	return QueryMeta{
		Index: index, KnownLeader: h.Get(HeaderKnownLeader) == "true", NextToken: h.Get(HeaderNextToken),
		LastContact: milliseconds(h.Get(HeaderLastContact)), Agent: h.Get(HeaderAgent), Total: total,
	}
}

// cancelBody cancels the request's context when the body is closed.
type cancelBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (b *cancelBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}

// connError is the error of a request that got no response.
type connError struct {
	wire  *Error
	sent  bool // the request may have arrived
	cause error
}

func newConnError(addr string, rt *Route, sent bool, cause error) error {
	e := &connError{sent: sent, cause: cause}
	var u *url.Error
	if errors.As(cause, &u) {
		cause = u.Err // the method and URL would not help the user
	}
	switch {
	case sent && rt.Write:
		e.wire = NewError(CodeUnknownOutcome, "retry with the same request ID",
			"%s did not respond, so the write may have been applied: %s", addr, cause)
	case errors.Is(cause, context.DeadlineExceeded) && sent:
		e.wire = NewError(CodeTimeout, "retry, or use another agent",
			"the agent at %s did not respond in time", addr)
	default:
		e.wire = NewError(CodeUnreachable,
			"start an agent at that address, or select another with --address or DROVER_ADDR",
			"cannot reach the agent at %s: %s", addr, cause)
	}
	return e
}

func (e *connError) Error() string { return e.wire.Error() }

// Unwrap exposes both the API error and the network error to errors.Is and errors.As.
func (e *connError) Unwrap() []error { return []error{e.wire, e.cause} }
