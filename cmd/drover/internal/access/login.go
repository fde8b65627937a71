package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// NewLoginCommand returns the `login` command.
func NewLoginCommand(a *cli.App) *cobra.Command {
	var token, name, audience string
	var ci bool
	cmd := &cobra.Command{
		Use:   "login <address>",
		Short: "Log in to a cluster",
		Long: `Exchange an invitation for a personal token, save the token in a context and switch
to that context. The address can be any server, a load balancer, or a
comma-separated list. "drover invite --user" creates the invitation.

Without --token, the command prints the address of a page for single sign-on, and reads
the invitation that the page shows. The browser can be on another machine. Signing in
again at the same address updates the context of the previous sign-in.

The context also stores the cluster's CA certificate, so you do not need to install
it, and the addresses of all servers, so commands keep working when a server fails.

An invitation from "drover --region '*' invite" saves a group of contexts, one for each
region. They are named after the regions, or NAME-REGION with --name. The invitation of
an unreachable region is kept, and the first command that reaches the region uses it.

With --ci, a job of GitHub Actions or GitLab CI logs in with its own ID token. Unless
the cluster has a public certificate, this requires --ca-cert or DROVER_CACERT.`,
		Example: "  drover login 10.0.0.1 --token dj1-…\n  drover login 10.0.0.1 --token dj1-… --name prod\n" +
			"  drover login drover.example.com\n  drover login drover.example.com --ci",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch given := cmd.Flags().Changed; {
			case given("audience") && (!ci || audience == ""):
				return errors.New("--audience requires --ci and a value, which `drover sso list` shows")
			case ci:
				return loginPipeline(cmd.Context(), a, args[0], name, audience)
			case given("token") && token == "":
				return errors.New("--token is empty; is a shell variable unset?")
			}
			return login(cmd.Context(), a, args[0], token, name)
		},
	}
	cmd.Flags().StringVar(&token, "token", "", "invitation `token`")
	cmd.Flags().StringVar(&name, "name", "", "`name` of the context (default: the address)")
	cmd.Flags().BoolVar(&ci, "ci", false, "log in with the ID token of a GitHub Actions or GitLab CI job")
	cmd.Flags().StringVar(&audience, "audience", "", "with --ci, refuse a cluster that has another `audience`")
	cmd.MarkFlagsMutuallyExclusive("token", "ci")
	return cmd
}

// login exchanges an invitation for a token, and saves that in a context. It prompts for a missing invitation.
func login(ctx context.Context, a *cli.App, addresses, token, name string) (err error) {
	if token == "" {
		if token, err = promptForInvitation(ctx, a, addresses); err != nil {
			return err
		}
	}
	if strings.HasPrefix(strings.TrimSpace(token), cli.InvitationsPrefix) {
		return loginToRegions(ctx, a, addresses, token, name)
	}

	invitation, err := trust.ParseToken(token)
	if err != nil {
		return err
	}
	if err := prepareLogin(a, addresses, name); err != nil {
		return err
	}

	aclToken, err := a.Redeem(ctx, invitation)
	if err != nil {
		return err
	}

	a.Context.Issuer = aclToken.Issuer
	if name == "" && aclToken.Issuer != "" {
		a.Context.Name = cmp.Or(previousSignIn(a), a.Context.Name)
	}
	return saveLogin(a, aclToken)
}

// previousSignIn returns the name of the only context with the address and the issuer of a.Context, or "". A CA would
// not identify the cluster, because a rehearsal has that of its original.
func previousSignIn(a *cli.App) string {
	saved, _ := a.Contexts() // without them, the login gets the default name
	saved = slices.DeleteFunc(saved, func(c cli.SavedContext) bool {
		return c.Address != a.Context.Address || c.Issuer != a.Context.Issuer
	})
	if len(saved) != 1 {
		return ""
	}
	return saved[0].Name
}

// promptForInvitation sends the user to the web UI. It contacts no server, because only the invitation can verify one.
func promptForInvitation(ctx context.Context, a *cli.App, addresses string) (string, error) {
	urls, err := loginURLs(addresses)
	if err != nil {
		return "", err
	}
	fmt.Fprintf(a.Err, "Open this page in a browser on any machine, sign in, and paste the invitation that it shows:"+
		"\n\n  %s/ui/sso/cli\n\n", urls[0])

	token, err := a.ReadSecret(ctx, "Invitation (hidden): ")
	if err == nil && token == "" {
		err = errors.New("no invitation was entered\n  Without single sign-on, create one with `drover invite --user " +
			"<name> --policy <policy>`. In a pipeline, add --ci")
	}
	return token, err
}

// prepareLogin sets a.Context to a new context, and checks that it can be saved.
func prepareLogin(a *cli.App, addresses, name string) error {
	urls, err := loginURLs(addresses)
	if err != nil {
		return err
	}

	host, _, _ := net.SplitHostPort(cli.HostPort(urls[0])) // HostPort always includes a port
	a.Context = cli.SavedContext{
		Name: cmp.Or(name, host), Address: strings.Join(urls, ","), Token: uuid.New().String(),
		ServerName: cmp.Or(a.ServerName, a.Env("TLS_SERVER_NAME")),
	}
	return checkWritable(a, a.Context.Name)
}

// saveLogin saves a.Context and switches to it.
func saveLogin(a *cli.App, aclToken *api.ACLTokenView) error {
	keepSettings(a, &a.Context, aclToken.Policies)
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

	if aclToken.Issuer != "" && a.Env("TOKEN") != "" {
		fmt.Fprintln(a.Err, "Warning: DROVER_TOKEN or NOMAD_TOKEN is set, and commands use it instead of this login.")
	}
	return nil
}

// keepSettings keeps the group of a context when the user logs in to the same cluster again, and its namespace unless
// the new policies are limited to others.
func keepSettings(a *cli.App, c *cli.SavedContext, policies []string) {
	old, err := a.ReadContext(c.Name)
	cas, _ := cli.ParseCertificates([]byte(c.Authority)) // empty if the system's CAs have verified the address
	if err != nil || (old.Address != c.Address && !old.Trusts(cas)) {
		return
	}

	if old.Group != "" {
		c.Group, c.Region = old.Group, old.Region
	}
	scopes := cli.Names(policies, api.PolicyScope)
	if slices.Contains(scopes, "") || slices.Contains(scopes, old.Namespace) {
		c.Namespace = old.Namespace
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
			addr = net.JoinHostPort(strings.Trim(addr, "[]"), strconv.Itoa(state.DefaultHTTPPort))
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
	probe := filepath.Join(filepath.Dir(path), ".login-"+uuid.New().String())
	if err := cli.WritePrivateFile(probe, nil); err != nil {
		return fmt.Errorf("cannot save a context: %w\n  Set XDG_CONFIG_HOME to a writable directory", err)
	}
	return os.Remove(probe)
}
