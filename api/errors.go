package api

import (
	"fmt"
	"net/http"
	"time"

	"github.com/drover-io/drover/state/cause"
)

// Error codes. Scripts can rely on them, whereas messages may change.
const (
	CodeInvalid        = "invalid"            // 400: the request is malformed
	CodeUnauthorized   = "unauthorized"       // 401: the signature or token of a webhook is wrong
	CodeForbidden      = "forbidden"          // 403: the caller lacks the capability or claims to be another node
	CodeNotFound       = "not_found"          // 404: no such job, node or allocation
	CodeNoRoute        = "no_route"           // 404: no such path
	CodeMethod         = "method_not_allowed" // 405: the path does not support this method
	CodeConflict       = "conflict"           // 409: the request conflicts with the current state
	CodeLength         = "length_required"    // 411: Content-Length is required; no longer returned
	CodeTooLarge       = "too_large"          // 413: the body or a part of it exceeds its limit
	CodeBusy           = "busy"               // 429: too many concurrent requests; nothing was done
	CodeTooSlow        = "too_slow"           // 429: the reader of a stream fell too far behind
	CodeInternal       = "internal"           // 500: a bug in Drover; see the agent's log
	CodeUnreachable    = "unreachable"        // 502: the responsible agent cannot be reached
	CodeNoLeader       = "no_leader"          // 503: no leader was found in time; nothing was done
	CodeNotLeader      = "not_leader"         // 503: a forwarded request reached a server that is not the leader
	CodeNotOwner       = "not_owner"          // 503: a forwarded request reached the wrong agent
	CodeBehind         = "behind"             // 503: this server has not reached the requested index yet
	CodeUnavailable    = "unavailable"        // 503: the agent is stopping or lacks the required role
	CodeUnknownOutcome = "unknown_outcome"    // 504: the write may have happened; retry with the same request ID
	CodeTimeout        = "timeout"            // 504: the request timed out
)

// Sentinel errors for errors.Is, for use by clients and servers. Errors with the same code match.
var (
	ErrInvalid        = &Error{Code: CodeInvalid, Message: "invalid request"}
	ErrForbidden      = &Error{Code: CodeForbidden, Message: "not allowed"}
	ErrNotFound       = &Error{Code: CodeNotFound, Message: "not found"}
	ErrConflict       = &Error{Code: CodeConflict, Message: "conflict"}
	ErrTooLarge       = &Error{Code: CodeTooLarge, Message: "too large"}
	ErrBusy           = &Error{Code: CodeBusy, Message: "busy"}
	ErrTooSlow        = &Error{Code: CodeTooSlow, Message: "too slow"}
	ErrUnreachable    = &Error{Code: CodeUnreachable, Message: "unreachable"}
	ErrNoLeader       = &Error{Code: CodeNoLeader, Message: "no leader"}
	ErrNotLeader      = &Error{Code: CodeNotLeader, Message: "not the leader"}
	ErrNotOwner       = &Error{Code: CodeNotOwner, Message: "not the owner of the allocation"}
	ErrBehind         = &Error{Code: CodeBehind, Message: "behind the requested index"}
	ErrUnavailable    = &Error{Code: CodeUnavailable, Message: "unavailable"}
	ErrUnknownOutcome = &Error{Code: CodeUnknownOutcome, Message: "the outcome is unknown"}
	ErrTimeout        = &Error{Code: CodeTimeout, Message: "timed out"}
)

// Error is the response to every failed request.
type Error struct {
	Code      string // a Code constant
	Message   string // one sentence: what went wrong, and where
	Next      string `json:",omitempty"` // suggested next step
	RequestID string `json:",omitempty"` // ID of the failed write; reuse it to retry

	Notes []TextNote `json:",omitempty"` // all diagnostics of a file that could not be parsed

	Cause         cause.Code `json:",omitempty"` // distinguishes errors that have the same Code
	RequiredLevel int        `json:",omitempty"` // the feature level that the request needs, if the cluster is below it

	// RetryAfter is the delay from the response's Retry-After header, or 0. The client sets it.
	RetryAfter time.Duration `json:"-"`
}

// NewError returns an error with a code, a suggested next step (which may be empty) and a formatted message.
func NewError(code, next, format string, args ...any) *Error {
	return &Error{Code: code, Next: next, Message: fmt.Sprintf(format, args...)}
}

// Error returns the message followed by the suggested next step.
func (e *Error) Error() string {
	if e.Next == "" {
		return e.Message
	}
	return e.Message + "; " + e.Next
}

// Is reports whether target is an Error with the same code.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code
}

// Status returns the HTTP status for the error's code.
func (e *Error) Status() int {
	switch e.Code {
	case CodeInvalid:
		return http.StatusBadRequest
	case CodeUnauthorized:
		return http.StatusUnauthorized
	case CodeForbidden:
		return http.StatusForbidden
	case CodeNotFound, CodeNoRoute:
		return http.StatusNotFound
	case CodeMethod:
		return http.StatusMethodNotAllowed
	case CodeConflict:
		return http.StatusConflict
	case CodeLength:
		return http.StatusLengthRequired
	case CodeTooLarge:
		return http.StatusRequestEntityTooLarge
	case CodeBusy, CodeTooSlow:
		return http.StatusTooManyRequests
	case CodeUnreachable:
		return http.StatusBadGateway
	case CodeNoLeader, CodeNotLeader, CodeNotOwner, CodeBehind, CodeUnavailable:
		return http.StatusServiceUnavailable
	case CodeUnknownOutcome, CodeTimeout:
		return http.StatusGatewayTimeout
	}
	return http.StatusInternalServerError
}
