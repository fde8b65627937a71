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
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/uiproxy"
	"github.com/drover-io/drover/ui"
)

// publicURLTimeout limits the check of whether the API's public host name is reachable.
const publicURLTimeout = 3 * time.Second

// NewUICommand returns the `ui` command.
func NewUICommand(a *cli.App) *cobra.Command {
	var show bool
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Open the web UI",
		Long: `Open the web UI in a browser, or print a link if no browser is available. The link
logs you in; it works once and expires after two minutes. The session has your
permissions. It expires after 12 hours, or earlier if your token expires or is revoked.

On another machine, run "drover login" first.

With --region '*', the command serves one web UI for all your regions on a loopback
port, and keeps running until you interrupt it.`,
		Example:    "  drover ui\n  sudo drover ui --show-url\n  drover --region '*' ui",
		SuggestFor: []string{"web", "dashboard", "browser"},
		Args:       cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.AllRegions() {
				return serveRegionsUI(cmd.Context(), a, show)
			}

			c, err := a.Client()
			if err != nil {
				return err
			}
			link, err := uiLink(cmd.Context(), a, c)
			if err != nil {
				return err
			}
			return presentLink(a, link, show)
		},
	}
	cmd.Flags().BoolVar(&show, "show-url", false, "print the link instead of opening a browser")
	cli.AddIgnoredFlags(cmd.Flags(), "authenticate")
	cli.AcceptAllRegions(cmd)
	return cmd
}

// presentLink opens a link in a browser, or prints it.
func presentLink(a *cli.App, link string, show bool) error {
	if !show && a.IsTerminal() && openBrowser(a, link) {
		link = "Opened the web UI in your browser."
	}
	_, err := fmt.Fprintln(a.Out, link)
	return err
}

// serveRegionsUI serves the web UI for all regions until ctx is canceled.
func serveRegionsUI(ctx context.Context, a *cli.App, show bool) error {
	regions, err := proxiedRegions(a)
	if err != nil {
		return err
	}
	proxy, err := uiproxy.Listen(ui.Bundle(), regions)
	if err != nil {
		return err
	}
	fmt.Fprintln(a.Err, "Serving the web UI for all regions. Press Ctrl-C to stop.")

	// xdg-open may return only when the browser exits, so the server starts first.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	served := make(chan error, 1)
	go func() { served <- proxy.Serve(ctx) }() // ends when ctx is canceled

	if err := presentLink(a, proxy.Link(), show); err != nil {
		return err
	}
	return <-served
}

// proxiedRegions returns the user's regions. The UI shows the error of a region that has no usable credentials.
func proxiedRegions(a *cli.App) ([]uiproxy.Region, error) {
	names, err := a.RegionNames()
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return nil, errors.New("the current context is not in a group of regions\n  " + a.MissingRegionHint())
	}

	regions := make([]uiproxy.Region, len(names))
	for i, name := range names {
		r := &regions[i]
		r.Name = name

		var app *cli.App
		if app, r.Err = a.InRegion(name); r.Err == nil {
			r.Base, r.Transport, r.Err = app.RegionTransport()
		}
	}
	return regions, nil
}

// uiLink returns the URL of the web UI. The one-time token is in the fragment, which browsers never send in a request
// or a Referer header.
func uiLink(ctx context.Context, a *cli.App, c *api.Client) (string, error) {
	self, _, err := c.ACLSelf(ctx, api.QueryOptions{})
	if err != nil {
		return "", err
	}
	login := &api.LoginLink{}
	if !self.Open {
		if login, err = loginLink(ctx, a, c, self); err != nil {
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
		fmt.Fprintln(a.Err,
			"Root on a worker can see only this node. To see the whole cluster, run `drover ui` on a server.")
	}
	if login.OneTimeSecretID != "" {
		link += "#login=" + login.OneTimeSecretID
	}
	return link, nil
}

// loginLink creates a one-time token. If the user cannot have one, it warns and returns an empty LoginLink.
func loginLink(ctx context.Context, a *cli.App, c *api.Client, self *api.ACLSelf) (*api.LoginLink, error) {
	login, err := c.CreateLoginLink(ctx)
	if !errors.Is(err, api.ErrForbidden) && !errors.Is(err, api.ErrConflict) && !errors.Is(err, api.ErrInvalid) {
		return login, err
	}

	if self.AccessorID == "" && errors.Is(err, api.ErrForbidden) {
		fmt.Fprintln(a.Err, "Warning: you have no token, so this link does not log you in. "+
			"Use sudo on a server, set DROVER_TOKEN, or run `drover login`.")
	} else {
		fmt.Fprintln(a.Err, "Warning: this link does not log you in; paste a token into the login page. Login links "+
			"require a token that is not a web UI session.")
	}
	return &api.LoginLink{}, nil
}

// browserURL returns the URL at which the user's browser can reach the API. public is the URL that has an ACME
// certificate, or "".
func browserURL(ctx context.Context, a *cli.App, c *api.Client, public string) (string, error) {
	agentURL := a.AgentURL()
	if !strings.Contains(agentURL, "://") {
		agentURL = "http://" + agentURL
	}
	// An address that the user configured is known to work from this machine, but the public one may be firewalled.
	if !strings.HasPrefix(agentURL, "unix:") && a.Target.Source != cli.SourceLocal {
		if public != "" && respondsWithTrustedCertificate(ctx, public) {
			return public, nil
		}
		u, err := url.Parse(agentURL)
		if err != nil {
			return "", err
		}
		return u.Scheme + "://" + u.Host, nil
	}
	// On a node, the browser usually runs on another machine, which can reach neither the socket nor loopback.
	if public != "" {
		return public, nil
	}
	ui, err := c.UIConfig(ctx)
	if addr, parseErr := netip.ParseAddrPort(ui.Address); ui.HTTPS && (parseErr != nil || !addr.Addr().IsLoopback()) {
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

// openBrowser opens link in a browser and reports whether that succeeded.
func openBrowser(a *cli.App, link string) bool {
	isWeb := strings.HasPrefix(link, "https://") || strings.HasPrefix(link, "http://") // the openers also run programs
	if !isWeb || os.Geteuid() == 0 {
		return false
	}

	onDesktop := a.Getenv("SSH_CONNECTION") == ""
	switch runtime.GOOS {
	case "darwin":
		return onDesktop && exec.Command("open", link).Run() == nil
	case "windows":
		return onDesktop && exec.Command("rundll32", "url.dll,FileProtocolHandler", link).Run() == nil
	}
	hasDisplay := cmp.Or(a.Getenv("DISPLAY"), a.Getenv("WAYLAND_DISPLAY")) != ""
	return hasDisplay && exec.Command("xdg-open", link).Run() == nil
}
