package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/entrypoint"
)

const (
	// challengePort is where a certificate authority sends HTTP-01 challenges.
	challengePort = "80"
	// challengeRetry is how often a server retries that port while another process holds it.
	challengeRetry          = time.Second
	challengeTimeout        = 5 * time.Second
	challengeConnsPerClient = 16
)

// apiCertificates caches the decrypted ACME certificates of the API.
type apiCertificates struct {
	mu     sync.Mutex
	byHost map[string]decryptedCertificate
}

type decryptedCertificate struct {
	issued *state.IssuedCertificate
	pair   *tls.Certificate
}

// get returns the certificate for a server name, or nil if the API has none for it.
func (c *apiCertificates) get(snap *state.Snapshot, serverName string) (*tls.Certificate, error) {
	row := snap.Certificate(strings.ToLower(serverName))
	if row == nil || !row.API || snap.Usable(row) == nil {
		return nil, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if cached := c.byHost[row.Host]; cached.issued == row.Issued {
		return cached.pair, nil
	}
	key, err := trust.Open(snap.DataKey(row.Issued.Key.DataKey).Key, row.Host, row.Issued.Key.Sealed)
	if err != nil {
		return nil, fmt.Errorf("decrypt the key of certificate %s: %w", row.Host, err)
	}
	pair, err := tls.X509KeyPair(row.Issued.Chain, key)
	if err != nil {
		return nil, fmt.Errorf("read certificate %s: %w", row.Host, err)
	}
	if c.byHost == nil {
		c.byHost = map[string]decryptedCertificate{}
	}
	c.byHost[row.Host] = decryptedCertificate{row.Issued, &pair}
	return &pair, nil
}

// pendingChallenges returns the API's hosts whose certificates are being ordered, or nil if there are none.
func pendingChallenges(snap *state.Snapshot) *proxy.Ordered {
	account, hosts := snap.ACMEAccount(), map[string]string{}
	for _, c := range snap.APICertificates() {
		if c.Renew && account != nil {
			hosts[c.Host] = account.Thumbprint
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	return &proxy.Ordered{Thumbprints: hosts}
}

// serveChallenges listens on port 80 while an API certificate is being ordered, until ctx is canceled. If the ingress
// proxy holds that port, the proxy serves the challenges instead.
func (a *Agent) serveChallenges(ctx context.Context) error {
	var pending atomic.Pointer[proxy.Ordered]
	leavesPort := func(port int) bool { return a.client != nil && a.client.LeavesPort(port) }
	var stop func() // nil while the port is closed
	defer func() {
		if stop != nil {
			stop()
		}
	}()
	for ctx.Err() == nil {
		changed := a.server.Store().Watch(state.KeyKeyring())
		var retry <-chan time.Time
		switch current := pendingChallenges(a.server.Store().Snapshot()); {
		case current != nil:
			pending.Store(current)
			if stop == nil {
				stop = a.listenForChallenges(ctx, &pending, leavesPort)
			}
			retry = time.After(challengeRetry)
		case stop != nil:
			stop()
			stop = nil
		}
		select {
		case <-ctx.Done():
		case <-changed.C():
		case <-retry:
		}
		changed.Stop()
	}
	return ctx.Err()
}

// listenForChallenges starts the challenge server and returns a function that stops it, or nil if the port cannot be
// opened, or if leavesPort reports that it belongs to another program.
func (a *Agent) listenForChallenges(
	ctx context.Context, pending *atomic.Pointer[proxy.Ordered], leavesPort func(int) bool,
) (stop func()) {
	if leavesPort(entrypoint.HTTPPort) {
		return nil
	}

	host, _, _ := net.SplitHostPort(a.cfg.BindAddrs().HTTP) // valid, because the agent listens on it
	l, err := a.network.Listen(ctx, net.JoinHostPort(host, challengePort))
	if err != nil {
		if !errors.Is(err, syscall.EADDRINUSE) {
			// No condition: the order then fails, and the overview reports its certificate.
			a.log.Warn("cannot serve ACME challenges for the API certificate", "error", err)
		}
		return nil
	}
	s := &http.Server{
		Handler: a.panics.Handler(panics.API, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !pending.Load().AnswerChallenge(w, r) {
				http.NotFound(w, r)
			}
		})),
		ReadTimeout: challengeTimeout, WriteTimeout: challengeTimeout, MaxHeaderBytes: api.MaxHeaderBytes,
		ErrorLog: a.panics.ServerLog(panics.API, io.Discard),
	}
	s.SetKeepAlivesEnabled(false)
	limited := &limit.Listener{Listener: l, Rejected: func(client string) { a.rejections.add("http", client) },
		Limit: func(c net.Conn) (string, int) {
			return limit.Client(c.RemoteAddr().String()), challengeConnsPerClient
		}}
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.Serve(limited) }) // a failure also fails the order, which reports it
	return func() {
		_ = s.Close() // there is nothing to flush
		wg.Wait()
	}
}
