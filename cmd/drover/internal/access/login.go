package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/google/uuid"
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/clienttls"
	"github.com/drover-io/drover/internal/network/ports"
	"github.com/drover-io/drover/trust"
)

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
it, and the addresses of all servers, so commands keep working when a server fails.

An invitation from "drover --region '*' invite" saves a group of contexts, one for each
region. They are named after the regions, or NAME-REGION with --name. The invitation of
an unreachable region is kept, and the first command that reaches the region uses it.`,
		Example:     "  drover login 10.0.0.1 --token dj1-…\n  drover login 10.0.0.1 --token dj1-… --name prod",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if token == "" {
				return errors.New("--token is required: create an invitation with `drover invite --user <name> " +
					"--policy <policy>`")
			}
			if strings.HasPrefix(strings.TrimSpace(token), cli.InvitationsPrefix) {
				return loginToRegions(cmd.Context(), a, args[0], token, name)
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
	aclToken, err := a.Redeem(ctx, invitation)
	if err != nil {
		return err
	}
	keepGroup(a, &a.Context)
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
	printLifetime(a, aclToken)
	return nil
}

// keepGroup keeps a context in its group when the user logs in to the same cluster again.
func keepGroup(a *cli.App, c *cli.SavedContext) {
	old, err := a.ReadContext(c.Name)
	if err != nil || old.Group == "" {
		return
	}

	cas, _ := clienttls.Parse([]byte(c.Authority)) // empty if the system's CAs have verified the address
	if old.Address == c.Address || old.Trusts(cas) {
		c.Group, c.Region = old.Group, old.Region
	}
}

func printLifetime(a *cli.App, aclToken *api.ACLTokenView) {
	switch {
	case aclToken.RenewalPeriod > 0:
		fmt.Fprintf(a.Out, "The token is valid for %s, and commands renew it automatically.\n",
			formatLifetime(aclToken.RenewalPeriod))
	case aclToken.ExpirationTime != nil:
		fmt.Fprintf(a.Out, "The token expires at %s.\n", formatExpiry(aclToken))
	}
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
