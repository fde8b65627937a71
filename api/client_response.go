package api

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// errorOf decodes an error response.
func errorOf(addr string, res *http.Response) error {
	data, err := io.ReadAll(io.LimitReader(res.Body, 64<<10))
	e := &Error{}
	if err == nil && json.Unmarshal(data, e) == nil && e.Code != "" {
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
