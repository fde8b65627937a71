package api

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api/pinned"
)

// Config holds the agent address and the credentials of a Client.
type Config struct {
	Addr      string // "http://127.0.0.1:4646", "127.0.0.1:4646" or "unix:///run/drover.sock"
	Token     string // sent with every request; "" for none
	Namespace string // default namespace of calls; empty for the server's default
	Region    string // empty for the agent's region
	NodeID    string // for agents only: the calling node, sent to peer listeners

	HTTPClient *http.Client // nil to let New create one
	Dial       func(ctx context.Context, network, addr string) (net.Conn,
		error) // nil means TCP; ignored with HTTPClient
	Crowd bool // has no effect
	// Authority is the PEM-encoded CA certificate that verifies an https:// address, as saved by `drover login`. If it
	// is empty, the system's root CAs are used.
	Authority string
	Retries   int // retries of idempotent requests; 0 means 2, -1 means none
}

// DefaultAddr is the default address of an agent's API.
const DefaultAddr = "http://127.0.0.1:4646"

// Client sends API requests to one agent. It is safe for concurrent use.
type Client struct {
	cfg    Config
	base   url.URL
	http   *http.Client
	routes map[string]*Route

	levelChecked *atomic.Bool // the cluster was not found to be too old
}

// New returns a client for cfg. It does not connect to the agent.
func New(cfg Config) (*Client, error) {
	if cfg.Addr == "" {
		cfg.Addr = DefaultAddr
	}
	if cfg.Retries == 0 {
		cfg.Retries = 2
	}
	base, socket, err := parseAddr(cfg.Addr)
	if err != nil {
		return nil, err
	}
	c := &Client{cfg: cfg, base: base, http: cfg.HTTPClient, routes: routesByName(), levelChecked: new(atomic.Bool)}
	if c.http == nil {
		t := newTransport(cfg.Dial, socket)
		if cfg.Authority != "" {
			roots := x509.NewCertPool()
			if !roots.AppendCertsFromPEM([]byte(cfg.Authority)) {
				return nil,
					errors.New("the CA certificate is not valid PEM; run `drover login` to save the correct one")
			}
			t.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12,
				NextProtos: pinned.NextProtosForPEM([]byte(cfg.Authority))}
		}
		c.http = &http.Client{Transport: t}
	}
	return c, nil
}

// routesByName returns the route table, which all clients share and none modifies.
var routesByName = sync.OnceValue(func() map[string]*Route {
	all, byName := Routes(), map[string]*Route{}
	for i := range all {
		byName[all[i].Name] = &all[i]
	}
	return byName
})

// parseAddr splits an agent's address into the base of its URLs and, for unix://, the socket's path.
func parseAddr(addr string) (base url.URL, socket string, err error) {
	if path, ok := strings.CutPrefix(addr, "unix://"); ok {
		if path == "" {
			return base, "", fmt.Errorf("parse address %q: the path of the socket is missing", addr)
		}
		return url.URL{Scheme: "http", Host: "localhost"}, path, nil
	}
	if !strings.Contains(addr, "://") {
		addr = "http://" + addr
	}
	u, err := url.Parse(addr)
	if err != nil {
		return base, "", fmt.Errorf("parse address: %w; use http://host:port or unix:///path", err)
	}
	if u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return base, "", fmt.Errorf("parse address %q: expected http://host:port or unix:///path", addr)
	}
	return url.URL{Scheme: u.Scheme, Host: u.Host}, "", nil
}

// newTransport returns a transport that connects with dial, to the Unix socket if one is given.
func newTransport(
	dial func(ctx context.Context, network, addr string) (net.Conn, error), socket string,
) *http.Transport {
	if dial == nil {
		dial = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
	}
	raw := dial
	dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // a dead host never responds
		defer cancel()
		return raw(ctx, network, addr)
	}
	if socket != "" {
		tcp := dial
		dial = func(ctx context.Context, _, _ string) (net.Conn, error) { return tcp(ctx, "unix", socket) }
	}
	return &http.Transport{
		DialContext: dial, MaxIdleConnsPerHost: 16, IdleConnTimeout: 50 * time.Second, // below the server's 60 s
		DisableCompression: true, MaxResponseHeaderBytes: MaxHeaderBytes,
	}
}

// At returns a copy of the client that connects to another agent and shares the connection pool.
func (c *Client) At(addr string) (*Client, error) {
	base, socket, err := parseAddr(addr)
	if err != nil {
		return nil, err
	}
	if socket != "" {
		return nil, fmt.Errorf("use address %q: a client cannot be redirected to a Unix socket", addr)
	}
	other := *c
	other.cfg.Addr, other.base, other.levelChecked = addr, base, new(atomic.Bool)
	return &other, nil
}

// Addr returns the address of the agent.
func (c *Client) Addr() string { return c.cfg.Addr }

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// As returns a copy of the client that identifies itself to peer listeners as another node and shares the connection
// pool. It is meant for programs that simulate many nodes.
func (c *Client) As(nodeID string) *Client {
	other := *c
	other.cfg.NodeID = nodeID
	return &other
}
