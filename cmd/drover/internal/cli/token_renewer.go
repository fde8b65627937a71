package cli

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

const (
	// renewWithin bounds how long an automatic renewal delays a command.
	renewWithin = 3 * time.Second
	// renewRetry is the pause after an automatic renewal that failed.
	renewRetry = time.Minute
)

// tokenKeeper is a transport that renews a login token when a response says that it is due, and warns of a fixed
// expiry. Renewal keeps the secret, so nothing is written on this machine.
type tokenKeeper struct {
	app  *App
	next http.RoundTripper

	busy      sync.Mutex // held during a renewal
	notBefore time.Time
	warned    sync.Once
}

// RoundTrip implements http.RoundTripper.
func (k *tokenKeeper) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := k.next.RoundTrip(req)
	if err != nil || strings.HasSuffix(req.URL.Path, "/self/renew") {
		return res, err
	}
	expires, _ := time.Parse(time.RFC3339, res.Header.Get(api.HeaderTokenExpires)) // sent with HeaderTokenDue
	switch res.Header.Get(api.HeaderTokenDue) {
	case api.TokenDueReplace:
		k.warn(expires, "cannot be renewed; ask an administrator for a new one")
	case api.TokenDueRenew:
		if res.Header.Get(api.HeaderKnownLeader) != "false" {
			k.renew(expires)
		}
	}
	return res, nil
}

func (k *tokenKeeper) renew(expires time.Time) {
	if !k.busy.TryLock() {
		return
	}
	defer k.busy.Unlock()
	if time.Now().Before(k.notBefore) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), renewWithin)
	defer cancel()
	if _, err := k.app.CachedClient.RenewACLToken(ctx); err != nil {
		k.notBefore = time.Now().Add(renewRetry)
		k.warn(expires, fmt.Sprintf("was not renewed (%s); try `drover acl token renew`", humanize.BriefError(err)))
	}
}

func (k *tokenKeeper) warn(expires time.Time, rest string) {
	k.warned.Do(func() {
		fmt.Fprintf(k.app.Err, "Warning: your token expires at %s and %s.\n",
			expires.Local().Format(time.RFC3339), rest)
	})
}

// CloseIdleConnections closes those of the next transport.
func (k *tokenKeeper) CloseIdleConnections() {
	(&http.Client{Transport: k.next}).CloseIdleConnections()
}
