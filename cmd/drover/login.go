package main

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/clienttls"
	"github.com/drover-io/drover/internal/failover"
	"github.com/drover-io/drover/trust"
)

// loginWithin bounds how long a login may take.
const loginWithin = 30 * time.Second

func newLogin(a *app) *cobra.Command {
	var token, name string
	cmd := &cobra.Command{
		Use:   "login <address> --token <token>",
		Short: "Use a cluster from this machine",
		Long: `Exchange an invitation for a personal token, save it in a context and switch to that
context. The address is that of any server or of a load balancer, or several with
commas.

The context also stores the cluster's CA certificate, so none needs to be installed,
and the addresses of all servers, so commands keep working when one fails.`,
		Example:     "  drover login 10.0.0.1 --token dj1-…\n  drover login 10.0.0.1 --token dj1-… --name prod",
		Annotations: map[string]string{offline: "true"},
		Args:        arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if token == "" {
				return errors.New("--token is missing: `drover invite --user <name> --policy <policy>` prints one")
			}
			return a.login(cmd.Context(), args[0], token, name)
		},
	}
	cmd.Flags().StringVar(&token, "token", "", "`token` of the invitation")
	cmd.Flags().StringVar(&name, "name", "", "`name` of the context (default: the address)")
	return cmd
}

// login gets a token and saves it in a context.
func (a *app) login(ctx context.Context, addresses, token, name string) error {
	invitation, err := trust.ParseToken(token)
	if err != nil {
		return err
	}
	urls, err := loginURLs(addresses)
	if err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(hostPort(urls[0])) // it has a port
	a.saved = savedContext{
		Name: orElse(name, host), Address: strings.Join(urls, ","), Token: uuid.NewString(),
		ServerName: orElse(a.serverName, a.env("TLS_SERVER_NAME")),
	}
	if err := a.checkWritable(a.saved.Name); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, loginWithin)
	defer cancel()
	if a.saved.Authority, err = a.loginCA(ctx, invitation, urls); err != nil {
		return err
	}
	got, err := a.redeem(ctx, invitation)
	if err != nil {
		return err
	}
	if len(got.Policies) > 0 {
		a.saved.Namespace = api.PolicyScope(got.Policies[0])
	}
	if unlock, err := a.lockContexts(); err == nil { // without the lock too: the invitation is used up
		defer unlock()
	}
	if err := a.writeContext(a.saved); err != nil {
		return fmt.Errorf("write context %s: %w", a.saved.Name, err)
	}
	if err := a.setCurrentContext(a.saved.Name); err != nil {
		return err
	}
	fmt.Fprintf(a.out, "Logged in as %s (%s). Commands now ask %s, by the context %q.\n",
		orElse(got.Name, "nobody in particular"), strings.Join(got.Policies, ", "), a.saved.Address, a.saved.Name)
	switch {
	case got.RenewalPeriod > 0:
		fmt.Fprintf(a.out, "The token lasts %s, and commands renew it automatically.\n", lifetime(got.RenewalPeriod))
	case got.ExpirationTime != nil:
		fmt.Fprintf(a.out, "The token expires at %s.\n", expiry(got))
	}
	return nil
}

// loginURLs completes the addresses of a login with the scheme and the default port.
func loginURLs(list string) ([]string, error) {
	var urls []string
	for addr := range strings.SplitSeq(list, ",") {
		addr = strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(addr), "https://"), "/")
		if addr == "" || strings.Contains(addr, "/") {
			return nil, fmt.Errorf("invalid address %q: give it as host, host:port or https://host:port", addr)
		}
		if _, _, err := net.SplitHostPort(addr); err != nil {
			addr = net.JoinHostPort(strings.Trim(addr, "[]"), strconv.Itoa(config.Default().Ports.HTTP))
		}
		urls = append(urls, addr)
	}
	return parseAddresses(strings.Join(urls, ","), true)
}

// checkWritable fails before the invitation is used up if the context could not be saved.
func (a *app) checkWritable(name string) error {
	path, err := a.contextPath(name)
	if err != nil {
		return fmt.Errorf("%w, with --name", err)
	}
	probe := filepath.Join(filepath.Dir(path), ".login-"+uuid.NewString())
	if err := replaceFile(probe, nil); err != nil {
		return fmt.Errorf("cannot save a context: %w\n  Set XDG_CONFIG_HOME to a directory that you can write", err)
	}
	return os.Remove(probe)
}

// loginCA returns the CA to pin, as PEM: that of --ca-cert, or else the one whose fingerprint is in the invitation. It
// is "" for an agent with a certificate that this machine trusts anyway.
func (a *app) loginCA(ctx context.Context, invitation trust.Invitation, urls []string) (string, error) {
	if ca, err := a.namedCA(false); err != nil || ca.named {
		return clienttls.Encode(ca.certs), err
	}
	var errs []error
	for _, addr := range urls {
		der, err := a.visit(ctx, invitation, hostPort(addr), loginWithin/time.Duration(len(urls)+1))
		if err == nil && der == nil {
			return "", nil
		}
		if err == nil {
			return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), nil
		}
		errs = append(errs, fmt.Errorf("log in at %s: %w", hostPort(addr), err))
	}
	err := errors.Join(errs...)
	if ca, _ := a.namedCA(true); unknownCA(err) && ca.named { // the operator's own certificate, from a private CA
		return clienttls.Encode(ca.certs), nil
	}
	if unknownCA(err) {
		return "", fmt.Errorf("%w\n  Ask for a new invitation. If the servers have a certificate from a private CA, "+
			"add --ca-cert", err)
	}
	return "", err
}

func (a *app) visit(
	ctx context.Context, invitation trust.Invitation, addr string, limit time.Duration,
) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	dial := a.dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	raw, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer func() { _ = raw.Close() }()    // closed already after a handshake
	host, _, _ := net.SplitHostPort(addr) // it has a port
	return invitation.Visit(ctx, raw, orElse(a.saved.ServerName, host), time.Now())
}

// redeem exchanges the invitation for the token in a.saved, and notes the cluster's servers there.
func (a *app) redeem(ctx context.Context, invitation trust.Invitation) (*api.ACLTokenView, error) {
	a.asks = target{url: a.saved.Address, from: "drover login", next: "check the address"}
	given, err := parseAddresses(a.saved.Address, true)
	if err != nil {
		return nil, err
	}
	ca := trustedCA{system: a.saved.Authority == "", from: "--ca-cert", named: true}
	ca.certs, _ = clienttls.Parse([]byte(a.saved.Authority)) // none without one
	a.conn = &connection{given: given, ca: ca,
		verifier: &clienttls.Verifier{Given: eachName(given, hostPort), ServerName: a.saved.ServerName}}
	a.conn.verifier.Trust(ca.certs, ca.system)
	servers := failover.New(failover.Config{Given: given, Base: a.conn.verifier.Transport(a.dial)})
	c, err := api.New(api.Config{Addr: given[0], HTTPClient: &http.Client{Transport: servers}})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	got, err := c.Login(ctx, &api.LoginRequest{
		Invitation: invitation.ID, Secret: invitation.Secret, AccessorID: uuid.NewString(), SecretID: a.saved.Token,
	})
	if err != nil {
		return nil, err
	}
	if info, err := c.AccessInfo(ctx); err == nil { // else the next command learns them
		a.saved.learn(servers.Current(), info)
		a.saved.learnCA(info.CACert)
	}
	return got, nil
}
