package cli

import (
	"cmp"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"
	"uuid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/failover"
)

// loginTimeout limits the duration of a login.
const loginTimeout = 30 * time.Second

// Redeem exchanges an invitation for the token in a.Context, and adds the cluster's CA and servers to that context. It
// does not save the context. Repeating it with the same token succeeds.
func (a *App) Redeem(ctx context.Context, invitation trust.Invitation) (*api.ACLTokenView, error) {
	urls, err := ParseAddresses(a.Context.Address, true)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	if a.Context.Authority == "" {
		if a.Context.Authority, err = loginCA(ctx, a, invitation, urls); err != nil {
			return nil, err
		}
	}

	return a.obtainToken(ctx, "--ca-cert", func(ctx context.Context, c *api.Client) (*api.NewACLToken, error) {
		view, err := c.Login(ctx, &api.LoginRequest{
			Invitation: invitation.ID, Secret: invitation.Secret,
			AccessorID: uuid.New().String(), SecretID: a.Context.Token,
		})
		if err != nil {
			return nil, err
		}
		return &api.NewACLToken{ACLTokenView: *view, SecretID: a.Context.Token}, nil
	})
}

// Exchange trades a credential for a token. Its client has no token, and sends requests only to verified agents.
type Exchange func(context.Context, *api.Client) (*api.NewACLToken, error)

// LoginVerified is like Redeem for a credential that does not identify the cluster's CA. It trusts the CA from a flag
// or the environment, or else the system's CAs.
func (a *App) LoginVerified(ctx context.Context, exchange Exchange) (*api.ACLTokenView, error) {
	ca, err := a.ExplicitCA(true)
	if err != nil {
		return nil, err
	}
	a.Context.Authority = EncodeCertificates(ca.Certs)

	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	return a.obtainToken(ctx, ca.Source, exchange)
}

// loginCA returns the PEM of the CA to trust: the one from --ca-cert, or else the one whose fingerprint is in the
// invitation. It returns "" if the system already trusts the agent's certificate.
func loginCA(ctx context.Context, a *App, invitation trust.Invitation, urls []string) (string, error) {
	if ca, err := a.ExplicitCA(false); err != nil || ca.Explicit {
		return EncodeCertificates(ca.Certs), err
	}
	deadline, _ := ctx.Deadline() // Redeem sets one
	timeout := time.Until(deadline) / time.Duration(len(urls)+1)

	var errs []error
	for _, addr := range urls {
		der, err := fetchCA(ctx, a, invitation, HostPort(addr), timeout)
		if err == nil && der == nil {
			return "", nil
		}
		if err == nil {
			return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), nil
		}
		errs = append(errs, fmt.Errorf("log in at %s: %w", HostPort(addr), err))
	}
	err := errors.Join(errs...)
	// The servers may use an operator-provided certificate from a private CA.
	if ca, _ := a.ExplicitCA(true); IsUnknownCA(err) && ca.Explicit {
		return EncodeCertificates(ca.Certs), nil
	}
	if IsUnknownCA(err) {
		return "", fmt.Errorf("%w\n  Request a new invitation. If the servers use a certificate from a private CA, "+
			"add --ca-cert", err)
	}
	return "", err
}

// fetchCA performs a TLS handshake with addr and returns the DER of the CA that the invitation identifies. It returns
// nil if the system already trusts the certificate.
func fetchCA(
	ctx context.Context, a *App, invitation trust.Invitation, addr string, timeout time.Duration,
) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	dial := a.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	raw, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer func() { _ = raw.Close() }()    // already closed after a handshake
	host, _, _ := net.SplitHostPort(addr) // addr always includes a port
	return invitation.Visit(ctx, raw, cmp.Or(a.Context.ServerName, host), time.Now())
}

// obtainToken connects with a.Context, and records the token from exchange and the cluster's servers in that context.
// caSource names the origin of its CA in messages.
func (a *App) obtainToken(ctx context.Context, caSource string, exchange Exchange) (*api.ACLTokenView, error) {
	a.Target = Target{URL: a.Context.Address, Source: "drover login", Hint: "check the address"}
	given, err := ParseAddresses(a.Context.Address, true)
	if err != nil {
		return nil, err
	}
	ca := TrustedCA{System: a.Context.Authority == "", Source: caSource, Explicit: true}
	ca.Certs, _ = ParseCertificates([]byte(a.Context.Authority)) // empty if the context has no CA
	a.Conn = &Connection{URLs: given, CA: ca,
		Verifier: &TLSVerifier{Given: Names(given, HostPort), ServerName: a.Context.ServerName}}
	a.Conn.Verifier.Trust(ca.Certs, ca.System)
	servers := failover.New(failover.Config{Given: given, Base: a.Conn.Verifier.Transport(a.Dial)})

	// A redirect could repeat the credential over plain HTTP.
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	client := &http.Client{Transport: servers, CheckRedirect: noRedirects}
	c, err := api.New(api.Config{Addr: given[0], HTTPClient: client})
	if err != nil {
		return nil, err
	}
	defer c.Close()

	token, err := exchange(ctx, c)
	if err != nil {
		return nil, err
	}
	if info, err := c.AccessInfo(ctx); err == nil { // on failure, the next command discovers the servers
		a.Context.UpdateServers(servers.Current(), info)
		a.Context.UpdateCA(info.CACert)
	}

	a.Context.Token, a.Context.Invitation = token.SecretID, ""
	a.Context.Renewal = renewal{}.after(time.Now(), &token.ACLTokenView, nil)
	if len(token.Policies) > 0 {
		a.Context.Namespace = cmp.Or(a.Context.Namespace, api.PolicyScope(token.Policies[0]))
	}
	return &token.ACLTokenView, nil
}

// pendingLogin is a transport that redeems the invitation of a context before its first request. The region was
// unreachable when the user logged in.
type pendingLogin struct {
	app  *App
	conn *Connection
	next http.RoundTripper

	turn chan struct{} // held during an attempt; guards done
	done bool
}

// RoundTrip implements http.RoundTripper.
func (p *pendingLogin) RoundTrip(req *http.Request) (*http.Response, error) {
	if err := p.finish(req.Context()); err != nil {
		if req.Body != nil {
			_ = req.Body.Close() // required of a RoundTripper; err is more useful
		}
		return nil, fmt.Errorf("finish the login to region %s: %w", p.app.Context.Region, err)
	}
	return p.next.RoundTrip(req)
}

func (p *pendingLogin) finish(request context.Context) error {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-request.Done():
		return context.Cause(request)
	}
	if p.done {
		return nil
	}

	saved := p.app.Context
	invitation, err := trust.ParseToken(saved.Invitation)
	if err != nil {
		return err
	}

	// Drop the request's values, so that its httptrace hooks do not mistake the login for the request.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer context.AfterFunc(request, cancel)()

	login := &App{Context: saved, Dial: p.app.Dial, Getenv: func(string) string { return "" }}
	if _, err := login.Redeem(ctx, invitation); err != nil {
		return err
	}

	p.done = true
	if !p.conn.CA.Explicit {
		p.conn.Verifier.Trust(login.Conn.CA.Certs, login.Conn.CA.System)
	}
	_ = p.app.UpdateContext(saved.Name, func(c *SavedContext) { // otherwise the next command repeats the login
		if c.Invitation == saved.Invitation && c.Address == saved.Address {
			redeemed := login.Context
			redeemed.Group, redeemed.Region, redeemed.Namespace = c.Group, c.Region, c.Namespace
			*c = redeemed
		}
	})
	return nil
}

// CloseIdleConnections closes the idle connections of the underlying transport.
func (p *pendingLogin) CloseIdleConnections() {
	(&http.Client{Transport: p.next}).CloseIdleConnections()
}
