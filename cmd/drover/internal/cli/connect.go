package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/failover"
)

// Connection describes how a command reaches its cluster over TCP.
type Connection struct {
	URLs     []string // as configured by the user or the context
	CA       TrustedCA
	Verifier *TLSVerifier
	servers  *failover.Transport // nil if the command must not fail over

	transport http.RoundTripper // of the client
	renewed   atomic.Bool       // this command has renewed the token
}

// Client returns the API client, creating it on first use. It does not connect.
func (a *App) Client() (*api.Client, error) {
	if a.CachedClient != nil {
		return a.CachedClient, nil
	}
	var err error
	if a.Target, err = a.ResolveTarget(); err != nil {
		return nil, err
	}
	cfg := api.Config{
		Addr: a.Target.URL, Token: a.CurrentToken(), Namespace: a.CurrentNamespace(),
		Region: a.expectedRegion(),
	}
	if strings.ContainsFunc(cfg.Token, unicode.IsControl) {
		return nil, errors.New("the token contains a line break or another control character\n" +
			"  Set --token or DROVER_TOKEN to the Secret ID only")
	}
	if strings.HasPrefix(cfg.Addr, "unix://") {
		_, err = a.ExplicitCA(false) // not needed, but a wrong flag is still an error
	} else if cfg.HTTPClient, err = a.connect(); err == nil {
		if len(a.Conn.URLs) > 1 || a.impliesTLS() {
			a.Target.URL = a.Conn.URLs[0]
		}
		cfg.Addr = a.Target.URL
	}
	if err != nil {
		return nil, err
	}
	if a.CachedClient, err = api.New(cfg); err != nil {
		return nil, fmt.Errorf("%s: %w", a.Target.Source, err)
	}
	return a.CachedClient, nil
}

// connect sets a.Conn and returns an HTTP client for the addresses in a.Target.
func (a *App) connect() (*http.Client, error) {
	given, err := ParseAddresses(a.Target.URL, a.impliesTLS())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", a.Target.Source, err)
	}
	c := &Connection{URLs: given}
	if c.CA, err = a.chooseCA(given); err != nil {
		return nil, err
	}
	c.Verifier = &TLSVerifier{Given: Names(given, HostPort), ServerName: a.expectedServerName()}
	c.Verifier.Trust(c.CA.Certs, c.CA.System)
	if c.CA.Explicit {
		c.Verifier.Outdated = sync.OnceFunc(func() {
			fmt.Fprintf(a.Err, "Warning: the cluster has rotated the CA in %s. The old CA is still accepted; replace "+
				"it with the output of `drover operator ca cert`.\n", c.CA.Source)
		})
	}
	var transport http.RoundTripper = c.Verifier.Transport(a.Dial)
	cfg := failover.Config{Given: given, Base: transport}
	pending := a.Context.Invitation != "" && a.CurrentToken() == a.Context.Token
	if a.Target.context && !pending {
		cfg.Learned = a.Context.Servers
		cfg.ClusterID = a.Context.ClusterID
		cfg.Preferred = a.Context.LastServer
		cfg.Learn, cfg.Selected = true, a.contextUpdater(c)
	}
	if (a.Target.context || len(given) > 1) && !targetsConnectedAgent(a.Cmd) {
		c.servers = failover.New(cfg)
		transport = c.servers
	}
	if pending {
		transport = &pendingLogin{app: a, conn: c, next: transport, turn: make(chan struct{}, 1)}
	}
	c.transport = &tokenRenewer{app: a, next: transport}
	a.Conn = c
	return &http.Client{Transport: c.transport}, nil
}

// AgentURL returns the address of the agent that requests currently go to.
func (a *App) AgentURL() string {
	if a.Conn != nil && a.Conn.servers != nil {
		return cmp.Or(a.Conn.servers.Current(), a.Target.URL)
	}
	return a.Target.URL
}

// targetsConnectedAgent reports whether cmd acts on the agent that it connects to. Such a command uses only the first
// address, because after a failover it would drain or remove a different node.
func targetsConnectedAgent(cmd *cobra.Command) bool {
	if cmd == nil {
		return false
	}
	fs := cmd.Flags()
	switch cmd.CommandPath() {
	case "drover agent leave":
		return !slices.ContainsFunc([]string{"node", "server", "node-id", "server-id"}, fs.Changed)
	case "drover operator api":
		return strings.Contains(fs.Arg(0), "agent/leave")
	}
	self, _ := fs.GetBool("self") // false for a command without that flag
	return self
}

// impliesTLS reports whether an address without a scheme means HTTPS. NOMAD_CACERT does not count: it may be left over
// from another cluster.
func (a *App) impliesTLS() bool {
	return a.caCert != "" || a.caPath != "" || a.Getenv("DROVER_CACERT") != ""
}

// ParseAddresses splits a comma-separated list into URLs without a path.
func ParseAddresses(list string, secure bool) ([]string, error) {
	var urls []string
	for _, addr := range strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(", \t\r\n", r) }) {
		if strings.HasPrefix(addr, "unix://") {
			return nil, fmt.Errorf("%q is a socket and cannot be one of several addresses", addr)
		}
		if _, err := api.New(api.Config{Addr: addr}); err != nil {
			return nil, err
		}
		if !strings.Contains(addr, "://") {
			scheme := "http://"
			if secure || len(urls) > 0 && strings.HasPrefix(urls[0], "https:") {
				scheme = "https://"
			}
			addr = scheme + addr
		}
		u, err := url.Parse(addr)
		if err != nil {
			return nil, err
		}
		if addr = u.Scheme + "://" + u.Host; !slices.Contains(urls, addr) {
			urls = append(urls, addr)
		}
	}
	if len(urls) == 0 {
		return nil, errors.New("no address given: expected https://host:port")
	}
	return urls, nil
}

// HostPort returns the address to dial for a URL that ParseAddresses returned.
func HostPort(addr string) string {
	u, err := url.Parse(addr)
	if err != nil {
		return addr
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme]))
}

// contextApplies reports whether the token and the CA of the context belong to the addresses in use.
func (a *App) contextApplies() bool {
	if a.Context.Address == "" || a.Target.URL == a.Context.Address {
		return true
	}
	requested, err := ParseAddresses(a.Target.URL, a.impliesTLS())
	saved, _ := ParseAddresses(a.Context.Address, false) // empty for a socket address
	known := slices.Concat(saved, a.Context.Servers)
	return err == nil && !slices.ContainsFunc(requested, func(addr string) bool {
		return !slices.Contains(known, addr)
	})
}

// CurrentToken returns the token to send. A context's token is sent only to the servers of that context.
func (a *App) CurrentToken() string {
	token := cmp.Or(a.Token, a.Env("TOKEN"))
	if token == "" && a.contextApplies() {
		token = a.Context.Token
	}
	return strings.TrimSpace(token) // a secret that was stored from a file often ends with a newline
}

// expectedServerName returns the name to verify in the certificate instead of the address's host, or "" if none is
// configured.
func (a *App) expectedServerName() string {
	name := cmp.Or(a.ServerName, a.Env("TLS_SERVER_NAME"))
	if name == "" && a.contextApplies() {
		return a.Context.ServerName
	}
	return name
}
