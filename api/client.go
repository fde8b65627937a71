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
	"time"

	"github.com/drover-io/drover/internal/pinned"
)

// Config says which agent a Client talks to, and as whom.
type Config struct {
	Addr      string // "http://127.0.0.1:4646", "127.0.0.1:4646" or "unix:///run/drover.sock"
	Token     string // sent with every request; "" for none
	Namespace string // used where a call names none; "" means the server's default
	Region    string // "" means the agent's own
	NodeID    string // agents only: for whom the client speaks on a peer listener

	HTTPClient *http.Client // nil means one of the client's own
	Dial       func(ctx context.Context, network, addr string) (net.Conn,
		error) // nil means TCP; ignored with HTTPClient
	Crowd bool // has no effect
	// Authority, a certificate in PEM, is whom the client believes that an https:// address is the cluster's: what
	// `drover login` notes. "" means those that the machine believes.
	Authority string
	Retries   int // of requests that are safe to send twice; 0 means 2, -1 none
}

// DefaultAddr is where an agent listens unless told otherwise.
const DefaultAddr = "http://127.0.0.1:4646"

// Client asks one agent. It may be used from any goroutine.
type Client struct {
	cfg    Config
	base   url.URL
	http   *http.Client
	routes map[string]*Route
}

// New makes a client. It does not connect.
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
	c := &Client{cfg: cfg, base: base, http: cfg.HTTPClient, routes: map[string]*Route{}}
	if c.http == nil {
		t := newTransport(cfg.Dial, socket)
		if cfg.Authority != "" {
			roots := x509.NewCertPool()
			if !roots.AppendCertsFromPEM([]byte(cfg.Authority)) {
				return nil, errors.New("the authority is not a certificate in PEM: `drover login` notes the right one")
			}
			t.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12,
				NextProtos: pinned.NextProtosForPEM([]byte(cfg.Authority))}
		}
		c.http = &http.Client{Transport: t}
	}
	for _, r := range Routes() {
		c.routes[r.Name] = &r
	}
	return c, nil
}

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
		return base, "", fmt.Errorf("parse address: %w; give it as http://host:port or unix:///path", err)
	}
	if u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return base, "", fmt.Errorf("parse address %q: want http://host:port or unix:///path", addr)
	}
	return url.URL{Scheme: u.Scheme, Host: u.Host}, "", nil
}

// newTransport makes a transport that dials by dial, or to a unix socket.
func newTransport(
	dial func(ctx context.Context, network, addr string) (net.Conn, error), socket string,
) *http.Transport {
	if dial == nil {
		dial = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
	}
	raw := dial
	dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // a dead host never answers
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

// At is the same client for another agent, with the same connection pool.
func (c *Client) At(addr string) (*Client, error) {
	base, socket, err := parseAddr(addr)
	if err != nil {
		return nil, err
	}
	if socket != "" {
		return nil, fmt.Errorf("use address %q: a client made for one socket cannot change to another", addr)
	}
	other := *c
	other.cfg.Addr, other.base = addr, base
	return &other, nil
}

// Addr is the address of the agent that the client asks.
func (c *Client) Addr() string { return c.cfg.Addr }

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// These are the calls of agents to agents. The client's Config has a NodeID, and its address is a peer listener's.

// As is the same client speaking for another node, over the same connections: for programs that simulate many nodes.
func (c *Client) As(nodeID string) *Client {
	other := *c
	other.cfg.NodeID = nodeID
	return &other
}
