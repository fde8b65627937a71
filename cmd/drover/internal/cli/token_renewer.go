package cli

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
)

const (
	// renewTimeout limits how long an automatic renewal can delay a command.
	renewTimeout = 3 * time.Second
	// renewRetryDelay is the delay after a failed automatic renewal.
	renewRetryDelay = time.Minute
)

// tokenRenewer is a transport that renews a login token when a response marks it as due, and warns if the token cannot
// be renewed. Renewal does not change the secret, so nothing is written locally.
type tokenRenewer struct {
	app  *App
	next http.RoundTripper

	mu        sync.Mutex // held during a renewal
	notBefore time.Time
	warned    sync.Once
}

// RoundTrip implements http.RoundTripper.
func (t *tokenRenewer) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := t.next.RoundTrip(req)
	if err == nil && res.StatusCode == http.StatusOK && t.app.responded != nil {
		t.app.responded()
	}
	if err != nil || strings.HasSuffix(req.URL.Path, "/self/renew") {
		return res, err
	}
	expires, _ := time.Parse(time.RFC3339, res.Header.Get(api.HeaderTokenExpires)) // sent with HeaderTokenDue
	switch res.Header.Get(api.HeaderTokenDue) {
	case api.TokenDueReplace:
		t.warn(expires, "cannot be renewed; sign in again, or ask an administrator for a new one")
	case api.TokenDueRenew:
		if res.Header.Get(api.HeaderKnownLeader) != "false" {
			t.renew(expires)
		}
	}
	return res, nil
}

func (t *tokenRenewer) renew(expires time.Time) {
	if !t.mu.TryLock() {
		return
	}
	defer t.mu.Unlock()
	if time.Now().Before(t.notBefore) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), renewTimeout)
	defer cancel()
	if _, err := t.app.CachedClient.RenewACLToken(ctx); err != nil {
		t.notBefore = time.Now().Add(renewRetryDelay)
		t.warn(expires, fmt.Sprintf("was not renewed (%s); try `drover acl token renew`", BriefError(err)))
		return
	}
	t.app.Conn.renewed.Store(true)
}

func (t *tokenRenewer) warn(expires time.Time, detail string) {
	t.warned.Do(func() {
		fmt.Fprintf(t.app.Err, "Warning: your token expires at %s and %s.\n",
			expires.Local().Format(time.RFC3339), detail)
	})
}

// CloseIdleConnections closes the idle connections of the underlying transport.
func (t *tokenRenewer) CloseIdleConnections() {
	(&http.Client{Transport: t.next}).CloseIdleConnections()
}
