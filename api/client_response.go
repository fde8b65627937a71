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

// errorOf reads the error that an agent answered.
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
	return NewError(CodeInternal, "check that a drover agent listens there",
		"%s answered %s: %s", addr, res.Status, text)
}

// maxRest bounds what is read behind an answer's JSON, so that its connection can be used again.
const maxRest = 1 << 20

// decodeAnswer decodes an answer and reads it to its end.
func decodeAnswer(res *http.Response, out any) error {
	if err := json.NewDecoder(res.Body).Decode(out); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, io.LimitReader(res.Body, maxRest))
	return err
}

// metaOf reads the headers of an answer.
func metaOf(h http.Header) QueryMeta {
	index, _ := strconv.ParseUint(h.Get(HeaderIndex), 10, 64) // absent where there is no index: 0
	total, _ := strconv.Atoi(h.Get(HeaderTotal))              // absent where nobody counted: 0
	return QueryMeta{
		Index: index, KnownLeader: h.Get(HeaderKnownLeader) == "true", NextToken: h.Get(HeaderNextToken),
		LastContact: milliseconds(h.Get(HeaderLastContact)), Agent: h.Get(HeaderAgent), Total: total,
	}
}

// cancelBody ends its request's context when the body is closed.
type cancelBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (b *cancelBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}

// connError is a request without an answer.
type connError struct {
	wire  *Error
	sent  bool // the request may have arrived
	cause error
}

func newConnError(addr string, rt *Route, sent bool, cause error) error {
	e := &connError{sent: sent, cause: cause}
	var u *url.Error
	if errors.As(cause, &u) {
		cause = u.Err // without the method and the URL, which say nothing to a user
	}
	switch {
	case sent && rt.Write:
		e.wire = NewError(CodeUnknownOutcome, "send it again with the same request ID",
			"%s did not answer, the write may have happened: %s", addr, cause)
	case errors.Is(cause, context.DeadlineExceeded) && sent:
		e.wire = NewError(CodeTimeout, "try again, or ask another agent",
			"the agent at %s did not answer in time", addr)
	default:
		e.wire = NewError(CodeUnreachable, "start an agent there, or name another with --address or DROVER_ADDR",
			"cannot reach the agent at %s: %s", addr, cause)
	}
	return e
}

func (e *connError) Error() string { return e.wire.Error() }

// Unwrap gives errors.Is and errors.As both the error with its code and the network's.
func (e *connError) Unwrap() []error { return []error{e.wire, e.cause} }
