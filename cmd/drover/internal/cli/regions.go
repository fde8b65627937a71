package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

// A group is a set of contexts, one for each region. Only the user's commands change a context's group and region.

const (
	// allRegions is the value of --region that selects every region of the group.
	allRegions = "*"
	// annotationAllRegions marks the commands that accept allRegions.
	annotationAllRegions = "all-regions"
)

// AcceptAllRegions marks a command that handles --region '*'. All other commands reject it.
func AcceptAllRegions(cmd *cobra.Command) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[annotationAllRegions] = "true"
}

// RequestedRegion returns the region that a flag or the environment selects, which may be "*", or "" if there is none.
// NOMAD_REGION=global is Nomad's default, and selects nothing.
func (a *App) RequestedRegion() string {
	name := a.ExplicitRegion()
	if nomad := a.Getenv("NOMAD_REGION"); name == "" && nomad != "global" {
		return nomad
	}
	return name
}

// ExplicitRegion is RequestedRegion without NOMAD_REGION, which is set in every task, such as a CI runner. Only an
// explicit region takes precedence over the regions that a job file names.
func (a *App) ExplicitRegion() string { return cmp.Or(a.region, a.Getenv("DROVER_REGION")) }

// AllRegions reports whether the user selected all regions.
func (a *App) AllRegions() bool { return a.RequestedRegion() == allRegions }

// expectedRegion returns the region that requests name. An agent in any other region rejects them.
func (a *App) expectedRegion() string {
	saved := a.Context.Region
	if a.Context.Group != "" && !a.contextApplies() {
		saved = "" // pairing or a login has set it, and the address is that of another cluster
	}

	switch {
	case a.AllRegions():
		return saved
	case a.grouped():
		return cmp.Or(a.RequestedRegion(), saved)
	}
	return cmp.Or(a.region, a.Env("REGION"), saved)
}

// grouped reports whether the active context's group applies. An explicit address selects a single cluster.
func (a *App) grouped() bool {
	return a.Context.Group != "" && a.Context.Region != "" && a.explicitAddress() == ""
}

func (a *App) explicitAddress() string { return cmp.Or(a.Address, a.Env("ADDR")) }

// UsesSavedContext reports whether the client connects to the cluster of a saved context. Call it after Client.
func (a *App) UsesSavedContext() bool {
	return a.Context.Name != "" && a.credentials == nil && a.contextApplies()
}

// GroupContexts returns the saved contexts of a group.
func (a *App) GroupContexts(group string) ([]SavedContext, error) {
	all, err := a.Contexts()
	return slices.DeleteFunc(all, func(c SavedContext) bool {
		return group == "" || c.Group != group || c.Region == ""
	}), err
}

// group returns the contexts in the group of the active one.
func (a *App) group() ([]SavedContext, error) {
	if a.credentials != nil {
		return a.credentials, nil
	}
	return a.GroupContexts(a.Context.Group)
}

// RegionNames returns the sorted regions of the current group, or none if there is no group. It contacts no agent.
func (a *App) RegionNames() ([]string, error) {
	if !a.grouped() {
		return nil, nil
	}

	members, err := a.group()
	names := Names(members, func(c SavedContext) string { return c.Region })
	slices.Sort(names)
	return slices.Compact(names), err
}

// RegionContext returns the context of a region in the current group. It has the namespace of the active context, so
// that a name means the same job whichever way its region is selected.
func (a *App) RegionContext(name string) (SavedContext, error) {
	if name == a.Context.Region {
		return a.Context, nil
	}

	members, err := a.group()
	if err != nil {
		return SavedContext{}, err
	}

	found := slices.DeleteFunc(slices.Clone(members), func(c SavedContext) bool { return c.Region != name })
	switch len(found) {
	case 0:
		known := Names(members, func(c SavedContext) string { return c.Region })
		return SavedContext{}, fmt.Errorf("you have no credentials for region %q, only for %s\n  %s",
			name, Join(known), a.MissingRegionHint())
	case 1:
		found[0].Namespace = a.Context.Namespace
		return found[0], nil
	}
	return SavedContext{}, fmt.Errorf("contexts %q and %q are both for region %q\n  Remove one from the group: "+
		"drover context set %[2]s --group ''", found[0].Name, found[1].Name, name)
}

// MissingRegionHint tells the user how to get credentials for more regions.
func (a *App) MissingRegionHint() string {
	switch {
	case a.explicitAddress() != "":
		return "An address selects a single region: use contexts or DROVER_CREDENTIALS instead"
	case a.credentials != nil:
		return "Replace DROVER_CREDENTIALS with the output of `drover --region '*' acl token create`"
	}
	return "Log in with an invitation from `drover --region '*' invite --user`, or group your contexts with " +
		"`drover context set <context> --group " + ShellQuote(cmp.Or(a.Context.Group, "prod")) +
		" --region <region>`"
}

// InRegion returns a copy of a that talks to one region of the current group, in the current namespace. Without a
// group, the copy talks to the same agent, which must be in that region. Copies can be used concurrently.
func (a *App) InRegion(name string) (*App, error) {
	b := a.disconnected()
	b.region = name
	if !a.grouped() || name == a.Context.Region {
		return b, nil
	}

	c, err := a.RegionContext(name)
	if err != nil {
		return nil, err
	}
	b.useOnly(c)
	return b, nil
}

// InContext returns a copy of a that uses nothing but the given context to connect.
func (a *App) InContext(c SavedContext) *App {
	b := a.disconnected()
	b.region, b.credentials = "", nil
	b.hideEnv("REGION")
	b.useOnly(c)
	return b
}

// disconnected returns a copy of a without its client.
func (a *App) disconnected() *App {
	b := *a
	b.CachedClient, b.Conn, b.Target = nil, nil, Target{}
	b.responded = nil
	return &b
}

// useOnly activates c, and drops the connection settings of flags and the environment, which are for another cluster.
func (a *App) useOnly(c SavedContext) {
	a.Context = c
	a.Address, a.Token, a.ServerName = "", "", ""
	a.caCert, a.caPath = "", ""
	a.hideEnv("ADDR", "TOKEN", "CACERT", "CAPATH", "TLS_SERVER_NAME")
}

// hideEnv makes the environment variables that Env reads for the given names appear unset.
func (a *App) hideEnv(names ...string) {
	getenv := a.Getenv
	a.Getenv = func(name string) string {
		prefix, rest, _ := strings.Cut(name, "_")
		if (prefix == "DROVER" || prefix == "NOMAD") && slices.Contains(names, rest) {
			return ""
		}
		return getenv(name)
	}
}

// SelectContext activates the context that flags and the environment select, which is that of the requested region.
func (a *App) SelectContext() error {
	if err := a.loadContext(); err != nil {
		return err
	}

	name := a.RequestedRegion()
	switch {
	case name == allRegions && a.Cmd.Annotations[annotationAllRegions] == "":
		return a.oneRegionError("`" + a.Cmd.CommandPath() + "`")
	case name == "", name == allRegions, name == a.Context.Region, !a.grouped():
		return nil
	case a.contextName != "" && a.region == "":
		return fmt.Errorf("context %q is for region %s, but DROVER_REGION or NOMAD_REGION selects region %q\n  Unset "+
			"the variable, or add --region", a.contextName, a.Context.Region, name)
	}

	c, err := a.RegionContext(name)
	if err != nil {
		return err
	}
	if a.hasConnectionFlags() {
		return fmt.Errorf("--token and the TLS flags apply to region %s of the current context, and are not sent to "+
			"region %s\n  To use them there, replace --region with --context %s", a.Context.Region, name, c.Name)
	}

	a.useOnly(c)
	return nil
}

func (a *App) hasConnectionFlags() bool {
	return cmp.Or(a.Token, a.caCert, a.caPath, a.ServerName) != ""
}

// oneRegionError returns the error for something that does not accept all regions.
func (a *App) oneRegionError(what string) error {
	text := what + " works in one region at a time, and does not accept the region '*'\n  Select one with --region"
	if names, err := a.RegionNames(); err == nil && len(names) > 0 {
		text += ": " + strings.Join(names, ", ")
	}
	return errors.New(text)
}

// wrongRegionHint returns a hint if the agent of a context rejected a request because it is in another region.
func (a *App) wrongRegionHint(e *api.Error) string {
	lacksGroup := !a.grouped() && a.UsesSavedContext() && a.ExplicitRegion() != "" && !a.AllRegions()
	namesRegion := a.grouped() || lacksGroup
	if e.Code != api.CodeInvalid || a.Conn == nil || !namesRegion {
		return ""
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	c, err := api.New(api.Config{Addr: a.Conn.URLs[0], HTTPClient: &http.Client{Transport: a.Conn.transport}})
	if err != nil {
		return ""
	}

	ui, err := c.UIConfig(ctx)
	switch {
	case err != nil || ui.Name == a.expectedRegion():
		return ""
	case a.credentials != nil || lacksGroup:
		return a.MissingRegionHint()
	}
	return fmt.Sprintf("if the region was renamed, update its context: drover context set %s --region=%s",
		a.Context.Name, ShellQuote(ui.Name))
}

// RegionTransport returns the URL of the agent's API, and a transport that sends requests as the client does: it
// verifies certificates, fails over between servers, and adds and renews the token.
func (a *App) RegionTransport() (base *url.URL, rt http.RoundTripper, err error) {
	if _, err := a.Client(); err != nil {
		return nil, nil, err
	}

	if a.Conn != nil {
		base, err = url.Parse(a.Conn.URLs[0])
		return base, tokenSender{a.CurrentToken(), a.Conn.transport}, err
	}

	socket := strings.TrimPrefix(a.Target.URL, "unix://")
	rt = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
	return &url.URL{Scheme: "http", Host: "localhost"}, tokenSender{a.CurrentToken(), rt}, nil
}

// tokenSender is a transport that sets the token of each request.
type tokenSender struct {
	token string
	next  http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t tokenSender) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	if t.token != "" {
		req.Header.Set(api.TokenHeader, t.token)
	}
	return t.next.RoundTrip(req)
}
