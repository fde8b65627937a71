package access

import (
	"cmp"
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

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/clienttls"
	"github.com/drover-io/drover/cmd/drover/internal/failover"
	"github.com/drover-io/drover/internal/ports"
	"github.com/drover-io/drover/trust"
)

// loginTimeout limits the duration of a login.
const loginTimeout = 30 * time.Second

// NewLoginCommand returns the `login` command.
func NewLoginCommand(a *cli.App) *cobra.Command {
	var token, name string
	cmd := &cobra.Command{
		Use:   "login <address> --token <token>",
		Short: "Log in to a cluster with an invitation",
		Long: `Exchange an invitation for a personal token, save the token in a context and switch
to that context. The address can be any server, a load balancer, or a
comma-separated list. "drover invite --user" creates the invitation.

The context also stores the cluster's CA certificate, so you do not need to install
it, and the addresses of all servers, so commands keep working when a server fails.`,
		Example:     "  drover login 10.0.0.1 --token dj1-…\n  drover login 10.0.0.1 --token dj1-… --name prod",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if token == "" {
				return errors.New("--token is required: create an invitation with `drover invite --user <name> " +
					"--policy <policy>`")
			}
			return login(cmd.Context(), a, args[0], token, name)
		},
	}
	cmd.Flags().StringVar(&token, "token", "", "invitation `token`")
	cmd.Flags().StringVar(&name, "name", "", "`name` of the context (default: the address)")
	return cmd
}

// login gets a token and saves it in a context.
func login(ctx context.Context, a *cli.App, addresses, token, name string) error {
	invitation, err := trust.ParseToken(token)
	if err != nil {
		return err
	}
	urls, err := loginURLs(addresses)
	if err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(cli.HostPort(urls[0])) // HostPort always includes a port
	a.Context = cli.SavedContext{
		Name: cmp.Or(name, host), Address: strings.Join(urls, ","), Token: uuid.NewString(),
		ServerName: cmp.Or(a.ServerName, a.Env("TLS_SERVER_NAME")),
	}
	if err := checkWritable(a, a.Context.Name); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	if a.Context.Authority, err = loginCA(ctx, a, invitation, urls); err != nil {
		return err
	}
	aclToken, err := redeem(ctx, a, invitation)
	if err != nil {
		return err
	}
	if len(aclToken.Policies) > 0 {
		a.Context.Namespace = api.PolicyScope(aclToken.Policies[0])
	}
	if unlock, err := a.LockContexts(); err == nil { // proceed without the lock if necessary: the invitation is spent
		defer unlock()
	}
	if err := a.WriteContext(a.Context); err != nil {
		return fmt.Errorf("write context %s: %w", a.Context.Name, err)
	}
	if err := a.SetCurrentContext(a.Context.Name); err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "Logged in as %s (%s). Commands now connect to %s using context %q.\n",
		cmp.Or(aclToken.Name, "an unnamed user"), strings.Join(aclToken.Policies, ", "), a.Context.Address,
		a.Context.Name)
	switch {
	case aclToken.RenewalPeriod > 0:
		fmt.Fprintf(a.Out, "The token is valid for %s, and commands renew it automatically.\n",
			formatLifetime(aclToken.RenewalPeriod))
	case aclToken.ExpirationTime != nil:
		fmt.Fprintf(a.Out, "The token expires at %s.\n", formatExpiry(aclToken))
	}
	return nil
}

// loginURLs parses a list of addresses and adds the scheme and the default port.
func loginURLs(list string) ([]string, error) {
	var urls []string
	for addr := range strings.SplitSeq(list, ",") {
		addr = strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(addr), "https://"), "/")
		if addr == "" || strings.Contains(addr, "/") {
			return nil, fmt.Errorf("invalid address %q: expected host, host:port or https://host:port", addr)
		}
		if _, _, err := net.SplitHostPort(addr); err != nil {
			addr = net.JoinHostPort(strings.Trim(addr, "[]"), strconv.Itoa(ports.HTTP))
		}
		urls = append(urls, addr)
	}
	return cli.ParseAddresses(strings.Join(urls, ","), true)
}

// checkWritable returns an error if the context cannot be saved. It runs before the invitation is redeemed.
func checkWritable(a *cli.App, name string) error {
	path, err := a.ContextPath(name)
	if err != nil {
		return fmt.Errorf("%w; set the name with --name", err)
	}
	probe := filepath.Join(filepath.Dir(path), ".login-"+uuid.NewString())
	if err := cli.WritePrivateFile(probe, nil); err != nil {
		return fmt.Errorf("cannot save a context: %w\n  Set XDG_CONFIG_HOME to a writable directory", err)
	}
	return os.Remove(probe)
}

// loginCA returns the PEM of the CA to trust: the one from --ca-cert, or else the one whose fingerprint is in the
// invitation. It returns "" if the system already trusts the agent's certificate.
func loginCA(ctx context.Context, a *cli.App, invitation trust.Invitation, urls []string) (string, error) {
	if ca, err := a.ExplicitCA(false); err != nil || ca.Explicit {
		return clienttls.Encode(ca.Certs), err
	}
	var errs []error
	for _, addr := range urls {
		der, err := fetchCA(ctx, a, invitation, cli.HostPort(addr), loginTimeout/time.Duration(len(urls)+1))
		if err == nil && der == nil {
			return "", nil
		}
		if err == nil {
			return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), nil
		}
		errs = append(errs, fmt.Errorf("log in at %s: %w", cli.HostPort(addr), err))
	}
	err := errors.Join(errs...)
	// The servers may use an operator-provided certificate from a private CA.
	if ca, _ := a.ExplicitCA(true); cli.IsUnknownCA(err) && ca.Explicit {
		return clienttls.Encode(ca.Certs), nil
	}
	if cli.IsUnknownCA(err) {
		return "", fmt.Errorf("%w\n  Request a new invitation. If the servers use a certificate from a private CA, "+
			"add --ca-cert", err)
	}
	return "", err
}

// fetchCA performs a TLS handshake with addr and returns the DER of the CA that the invitation identifies. It returns
// nil if the system already trusts the certificate.
func fetchCA(
	ctx context.Context, a *cli.App, invitation trust.Invitation, addr string, timeout time.Duration,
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

// redeem exchanges the invitation for the token in a.Context, and records the cluster's servers in that context.
func redeem(ctx context.Context, a *cli.App, invitation trust.Invitation) (*api.ACLTokenView, error) {
	a.Target = cli.Target{URL: a.Context.Address, Source: "drover login", Hint: "check the address"}
	given, err := cli.ParseAddresses(a.Context.Address, true)
	if err != nil {
		return nil, err
	}
	ca := cli.TrustedCA{System: a.Context.Authority == "", Source: "--ca-cert", Explicit: true}
	ca.Certs, _ = clienttls.Parse([]byte(a.Context.Authority)) // empty if the context has no CA
	a.Conn = &cli.Connection{URLs: given, CA: ca,
		Verifier: &clienttls.Verifier{Given: cli.Names(given, cli.HostPort), ServerName: a.Context.ServerName}}
	a.Conn.Verifier.Trust(ca.Certs, ca.System)
	servers := failover.New(failover.Config{Given: given, Base: a.Conn.Verifier.Transport(a.Dial)})
	c, err := api.New(api.Config{Addr: given[0], HTTPClient: &http.Client{Transport: servers}})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	token, err := c.Login(ctx, &api.LoginRequest{
		Invitation: invitation.ID, Secret: invitation.Secret, AccessorID: uuid.NewString(), SecretID: a.Context.Token,
	})
	if err != nil {
		return nil, err
	}
	if info, err := c.AccessInfo(ctx); err == nil { // on failure, the next command discovers the servers
		a.Context.UpdateServers(servers.Current(), info)
		a.Context.UpdateCA(info.CACert)
	}
	return token, nil
}
