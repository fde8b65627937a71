package main

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/clienttls"
	"github.com/drover-io/drover/internal/failover"
)

// connection is how a command reaches its cluster over TCP.
type connection struct {
	given    []string // the URLs that the user or the context named
	ca       trustedCA
	verifier *clienttls.Verifier
	servers  *failover.Transport // nil if exactly one agent is meant
}

// client returns the client of the agent to ask. It does not connect.
func (a *app) client() (*api.Client, error) {
	if a.asked != nil {
		return a.asked, nil
	}
	var err error
	if a.asks, err = a.target(); err != nil {
		return nil, err
	}
	cfg := api.Config{
		Addr: a.asks.url, Token: a.askedToken(), Namespace: a.inNamespace(),
		Region: orElse(a.region, orElse(a.env("REGION"), a.saved.Region)),
	}
	if strings.ContainsFunc(cfg.Token, unicode.IsControl) {
		return nil, errors.New("the token contains a line break or another control character\n" +
			"  Set --token or DROVER_TOKEN to the Secret ID only")
	}
	if strings.HasPrefix(cfg.Addr, "unix://") {
		_, err = a.namedCA(false) // not needed, but a wrong flag is still an error
	} else if cfg.HTTPClient, err = a.connect(); err == nil {
		if len(a.conn.given) > 1 || a.impliesTLS() {
			a.asks.url = a.conn.given[0]
		}
		cfg.Addr = a.asks.url
	}
	if err != nil {
		return nil, err
	}
	if a.asked, err = api.New(cfg); err != nil {
		return nil, fmt.Errorf("%s: %w", a.asks.from, err)
	}
	return a.asked, nil
}

// connect prepares a.conn for the addresses in a.asks.
func (a *app) connect() (*http.Client, error) {
	given, err := parseAddresses(a.asks.url, a.impliesTLS())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", a.asks.from, err)
	}
	c := &connection{given: given}
	if c.ca, err = a.chooseCA(given); err != nil {
		return nil, err
	}
	c.verifier = &clienttls.Verifier{Given: eachName(given, hostPort), ServerName: a.askedServerName()}
	c.verifier.Trust(c.ca.certs, c.ca.system)
	if c.ca.named {
		c.verifier.Outdated = sync.OnceFunc(func() {
			fmt.Fprintf(a.err, "Warning: the cluster has replaced the CA that %s names. It is still accepted; "+
				"update it with the output of `drover operator ca cert`.\n", c.ca.from)
		})
	}
	var transport http.RoundTripper = c.verifier.Transport(a.dial)
	cfg := failover.Config{Given: given, Base: transport}
	if a.asks.context {
		cfg.Learned = a.saved.Servers
		cfg.ClusterID = a.saved.ClusterID
		cfg.Preferred = a.saved.LastServer
		cfg.Learn, cfg.Selected = true, a.contextLearner(c)
	}
	if (a.asks.context || len(given) > 1) && !meansOneAgent(a.cmd) {
		c.servers = failover.New(cfg)
		transport = c.servers
	}
	a.conn = c
	return &http.Client{Transport: &tokenKeeper{app: a, next: transport}}, nil
}

// agentURL is the address of the agent that requests go to now.
func (a *app) agentURL() string {
	if a.conn != nil && a.conn.servers != nil {
		return orElse(a.conn.servers.Current(), a.asks.url)
	}
	return a.asks.url
}

// meansOneAgent reports whether a command acts on "the agent you are connected to". Such a command goes to the first
// address only: after a failover it would drain or remove another machine.
func meansOneAgent(cmd *cobra.Command) bool {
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
func (a *app) impliesTLS() bool {
	return a.caCert != "" || a.caPath != "" || a.getenv("DROVER_CACERT") != ""
}

// parseAddresses splits a comma-separated list into URLs without a path.
func parseAddresses(list string, secure bool) ([]string, error) {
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
		return nil, errors.New("there is no address: give one as https://host:port")
	}
	return urls, nil
}

// hostPort is what is dialed for a URL that parseAddresses returned.
func hostPort(addr string) string {
	u, err := url.Parse(addr)
	if err != nil {
		return addr
	}
	return net.JoinHostPort(u.Hostname(), orElse(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme]))
}

// contextApplies reports whether the token and the CA of the context belong to the addresses in use.
func (a *app) contextApplies() bool {
	if a.saved.Address == "" || a.asks.url == a.saved.Address {
		return true
	}
	asked, err := parseAddresses(a.asks.url, a.impliesTLS())
	own, _ := parseAddresses(a.saved.Address, false) // none for a socket
	known := slices.Concat(own, a.saved.Servers)
	return err == nil && !slices.ContainsFunc(asked, func(addr string) bool { return !slices.Contains(known, addr) })
}

// askedToken is the token to use. That of a context only goes to the servers of the context.
func (a *app) askedToken() string {
	token := orElse(a.token, a.env("TOKEN"))
	if token == "" && a.contextApplies() {
		token = a.saved.Token
	}
	return strings.TrimSpace(token) // a secret that was stored from a file often ends with a newline
}

// askedServerName is the name that the certificate must have instead of the address's host, "" for none.
func (a *app) askedServerName() string {
	name := orElse(a.serverName, a.env("TLS_SERVER_NAME"))
	if name == "" && a.contextApplies() {
		return a.saved.ServerName
	}
	return name
}
