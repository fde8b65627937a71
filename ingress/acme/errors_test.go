package acme

import (
	"net/http"
	"testing"
	"time"

	"golang.org/x/crypto/acme"
)

func TestRetryAfter(t *testing.T) {
	for _, c := range []struct {
		status         int
		header, detail string
		want           time.Duration
		account        bool
	}{
		{429, "7200", "too many certificates", 2 * time.Hour, false},
		{429, "Mon, 01 Jan 2001 03:00:00 GMT", "", 3 * time.Hour, false},
		{429, "36", "too many new orders (300) from this account", 36 * time.Second, true},
		{429, "", "", time.Hour, false},
		{429, "-1", "", time.Hour, false},
		{429, "99999999999999999999999", "", maxRetryAfter, false},
		{503, "600", "", 10 * time.Minute, true},
		{503, "", "", 0, false},
	} {
		h := http.Header{"Retry-After": {c.header}, "Date": {"Mon, 01 Jan 2001 00:00:00 GMT"}}
		got := newError("order", &acme.Error{StatusCode: c.status, Detail: c.detail, Header: h}, false)
		if got.RetryAfter != c.want || got.Account != c.account {
			t.Errorf("%+v: got %s, account: %t", c, got.RetryAfter, got.Account)
		}
		if retried := retryBackoff(1, nil, &http.Response{StatusCode: c.status,
			Header: h}) > 0; retried != (c.want == 0) {
			t.Errorf("%+v: retried at once: %t", c, retried)
		}
	}
}
