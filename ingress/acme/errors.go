package acme

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/acme"
)

const (
	// defaultRetryAfter applies to a rate limit error without a Retry-After header.
	defaultRetryAfter = time.Hour
	// maxRetryAfter exceeds the period of every rate limit of Let's Encrypt.
	maxRetryAfter = 8 * 24 * time.Hour
)

// Error describes a failed order.
type Error struct {
	Validated  bool          // the CA was asked to validate a name, so the failure may count against its limits
	RetryAfter time.Duration // how long the CA has asked to wait; 0 if it has not
	Account    bool          // RetryAfter applies to all orders of the account
	HTTP01     bool          // the order failed during an HTTP-01 challenge
	err        error
}

// Error returns the step that failed and the reason.
func (e *Error) Error() string { return e.err.Error() }

// Unwrap returns the underlying error.
func (e *Error) Unwrap() error { return e.err }

func newError(step string, err error, validated bool) *Error {
	e := &Error{Validated: validated, RetryAfter: retryAfter(err), err: fmt.Errorf("%s: %w", step, simplifyError(err))}
	// A limit is assumed to concern only the ordered names, so that one name cannot stop the orders for all others.
	if response, ok := errors.AsType[*acme.Error](err); ok && e.RetryAfter > 0 {
		e.Account = response.StatusCode == http.StatusServiceUnavailable ||
			strings.Contains(response.Detail, "too many new orders")
	}
	return e
}

// retryAfter returns how long the response that caused err asks the client to wait, or 0.
func retryAfter(err error) time.Duration {
	response, ok := errors.AsType[*acme.Error](err)
	if !ok {
		return 0
	}
	if wait, found := parseRetryAfter(response.Header); found {
		return wait
	}
	if response.StatusCode == http.StatusTooManyRequests || strings.HasSuffix(response.ProblemType, ":rateLimited") {
		return defaultRetryAfter
	}
	return 0
}

// parseRetryAfter parses a Retry-After header. A date is compared with the CA's clock, if the response reveals it.
func parseRetryAfter(h http.Header) (wait time.Duration, found bool) {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 64); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(min(seconds, uint64(maxRetryAfter/time.Second))) * time.Second, true
	}
	date, err := http.ParseTime(text)
	if err != nil {
		return 0, false
	}
	now, err := http.ParseTime(h.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return max(0, min(date.Sub(now), maxRetryAfter)), true
}

// retryBackoff retries a request a few times, which a stale nonce requires. If the CA reports a rate limit or asks for
// a long wait, the order fails instead, so that the operator sees it.
func retryBackoff(tries int, _ *http.Request, res *http.Response) time.Duration {
	wait, _ := parseRetryAfter(res.Header)
	if tries > 5 || res.StatusCode == http.StatusTooManyRequests || wait > 5*time.Second {
		return -1
	}
	return max(wait, time.Duration(tries)*200*time.Millisecond)
}

// simplifyError reduces an ACME error to the CA's message.
func simplifyError(err error) error {
	if z, ok := errors.AsType[*acme.AuthorizationError](err); ok && len(z.Errors) > 0 {
		err = z.Errors[0]
	}
	if acmeErr, ok := errors.AsType[*acme.Error](err); ok && acmeErr.Detail != "" {
		return fmt.Errorf("the CA responded: %s", acmeErr.Detail)
	}
	return err
}
