package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// publicURLTimeout limits the test of whether the API's public host name can be reached.
const publicURLTimeout = 3 * time.Second

// NewUICommand returns the `ui` command.
func NewUICommand(a *cli.App) *cobra.Command {
	var show bool
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Open the web UI",
		Long: `Open the web UI in a browser, or print a link where there is none. The link logs you
in, once and within two minutes. The session has your permissions. It ends after 12
hours, or earlier if your token expires or is deleted.`,
		Example:    "  drover ui\n  sudo drover ui --show-url",
		SuggestFor: []string{"web", "dashboard", "browser"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			link, err := uiLink(ctx, a, c)
			if err != nil {
				return err
			}
			if !show && a.IsTerminal() && browse(a, link) {
				_, err = fmt.Fprintln(a.Out, "Opened the web UI in your browser.")
				return err
			}
			_, err = fmt.Fprintln(a.Out, link)
			return err
		}),
	}
	cmd.Flags().BoolVar(&show, "show-url", false, "print the address, open no browser")
	cli.AddIgnoredFlags(cmd.Flags(), "authenticate")
	return cmd
}

// uiLink returns the address of the web UI. The one-time token is in the fragment, which browsers put in no request and
// in no Referer.
func uiLink(ctx context.Context, a *cli.App, c *api.Client) (string, error) {
	me, _, err := c.ACLSelf(ctx, api.QueryOptions{})
	if err != nil {
		return "", err
	}
	login := &api.LoginLink{}
	if !me.Open {
		if login, err = loginLink(ctx, a, c, me); err != nil {
			return "", err
		}
	}
	link, err := browserURL(ctx, a, c, login.PublicURL)
	if err != nil {
		return "", err
	}
	link += "/ui/"
	if login.WorkerID != "" {
		link += "clients/" + url.PathEscape(login.WorkerID)
		fmt.Fprintln(a.Err, "Root of a worker sees only this node. For the whole cluster, run `drover ui` on a server.")
	}
	if login.OneTimeSecretID != "" {
		link += "#login=" + login.OneTimeSecretID
	}
	return link, nil
}

// loginLink creates a one-time token. If the user cannot have one, it warns and returns an empty LoginLink.
func loginLink(ctx context.Context, a *cli.App, c *api.Client, me *api.ACLSelf) (*api.LoginLink, error) {
	login, err := c.CreateLoginLink(ctx)
	if !errors.Is(err, api.ErrForbidden) && !errors.Is(err, api.ErrConflict) && !errors.Is(err, api.ErrInvalid) {
		return login, err
	}
	switch {
	case me.Management && me.AccessorID == "": // below level 4, only root of a server can log in with a link
		self, err := c.AgentSelf(ctx)
		if err != nil {
			return nil, err
		}
		t, err := c.CreateACLToken(ctx, &api.ACLTokenRequest{Name: "root@" + self.Name, Type: state.TokenOneTime,
			ExpirationTTL: state.LoginLinkTTL})
		if err != nil {
			return nil, err
		}
		return &api.LoginLink{OneTimeSecretID: t.SecretID}, nil
	case me.AccessorID == "" && errors.Is(err, api.ErrForbidden):
		fmt.Fprintln(a.Err, "Warning: you have no token, so this link does not log you in. "+
			"Use sudo on a server, set DROVER_TOKEN, or run `drover login`.")
	default:
		fmt.Fprintln(a.Err, "Warning: this link does not log you in; paste a token into the login page. "+
			"Login links need all servers at cluster level 4, and a token that is not a session of the web UI.")
	}
	return &api.LoginLink{}, nil
}

// browserURL returns the address under which the user's browser reaches the API. public is the one with an ACME
// certificate, or "".
func browserURL(ctx context.Context, a *cli.App, c *api.Client, public string) (string, error) {
	used := a.AgentURL()
	if !strings.Contains(used, "://") {
		used = "http://" + used
	}
	// An address that the user has chosen is known to work from this machine; the public one may be firewalled.
	if !strings.HasPrefix(used, "unix:") && a.Target.Source != cli.SourceLocal {
		if public != "" && respondsWithTrustedCertificate(ctx, public) {
			return public, nil
		}
		u, err := url.Parse(used)
		if err != nil {
			return "", err
		}
		return u.Scheme + "://" + u.Host, nil
	}
	// On a node, the browser is usually on another machine, which reaches neither the socket nor the loopback address.
	if public != "" {
		return public, nil
	}
	ui, err := c.UIConfig(ctx)
	if err == nil && ui.Address == "" { // an agent of level 3
		var self *api.AgentSelf
		if self, err = c.AgentSelf(ctx); err == nil {
			ui.Address = self.HTTPAddr
		}
	}
	if at, bad := netip.ParseAddrPort(ui.Address); ui.HTTPS && (bad != nil || !at.Addr().IsLoopback()) {
		return "https://" + ui.Address, err
	}
	return "http://" + ui.Address, err
}

// respondsWithTrustedCertificate reports whether an agent responds at a URL with a certificate that this machine
// trusts. The request has no token.
func respondsWithTrustedCertificate(ctx context.Context, address string) bool {
	c, err := api.New(api.Config{Addr: address, Retries: -1})
	if err != nil {
		return false
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, publicURLTimeout)
	defer cancel()
	_, err = c.UIConfig(ctx)
	return err == nil
}

// browse opens a link in a browser. It is false where there is none.
func browse(a *cli.App, link string) bool {
	if cmp.Or(a.Getenv("DISPLAY"), a.Getenv("WAYLAND_DISPLAY")) == "" || os.Geteuid() == 0 {
		return false
	}
	return exec.Command("xdg-open", link).Run() == nil
}
