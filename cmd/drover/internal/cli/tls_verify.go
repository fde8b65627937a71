package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/pinned"
	"github.com/drover-io/drover/auth/trust"
)

// TLSVerifier checks the certificates of a cluster's agents. Set its fields before the first connection.
type TLSVerifier struct {
	// Given lists the host:port pairs that the user specified. A certificate for one of these hosts is also accepted at
	// the addresses that the cluster advertises, because an operator's certificate rarely lists those.
	Given []string
	// ServerName, if set, is the only name accepted at an address in Given.
	ServerName string
	// Outdated, if not nil, is called when a certificate is trusted only through a CA that the cluster has since
	// rotated.
	Outdated func()

	mu     sync.Mutex
	roots  []*x509.Certificate
	system bool
}

// Trust sets the trusted CAs to roots, plus the system roots if system is true. It may be called at any time.
func (v *TLSVerifier) Trust(roots []*x509.Certificate, system bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.roots, v.system = roots, system
}

// Verify checks the certificate chain presented by the agent at addr (host:port).
func (v *TLSVerifier) Verify(addr string, chain []*x509.Certificate) error {
	if len(chain) == 0 {
		return errors.New("the agent sent no certificate")
	}
	path, err := v.shortestPath(chain)
	if err != nil {
		return err
	}
	clusterCA := trust.IsAuthority(path[len(path)-1])
	if err := v.verifyName(addr, chain[0], clusterCA); err != nil {
		return err
	}
	if clusterCA && len(path) > 2 && v.Outdated != nil {
		v.Outdated()
	}
	return nil
}

// shortestPath returns the shortest verified chain from the leaf to a trusted CA.
func (v *TLSVerifier) shortestPath(chain []*x509.Certificate) ([]*x509.Certificate, error) {
	v.mu.Lock()
	roots, system := v.roots, v.system
	v.mu.Unlock()
	opts := x509.VerifyOptions{Roots: newCertPool(roots), Intermediates: newCertPool(chain[1:])}
	paths, err := chain[0].Verify(opts)
	if system && errors.As(err, &x509.UnknownAuthorityError{}) {
		opts.Roots = nil
		// The verifier of macOS has errors of its own for a private CA, so keep the error that callers recognize.
		systemPaths, systemErr := chain[0].Verify(opts)
		if systemErr == nil || errors.As(systemErr, &x509.CertificateInvalidError{}) {
			paths, err = systemPaths, systemErr
		}
	}
	if err != nil {
		return nil, err
	}
	return slices.MinFunc(paths, func(a, b []*x509.Certificate) int { return len(a) - len(b) }), nil
}

func (v *TLSVerifier) verifyName(addr string, leaf *x509.Certificate, clusterCA bool) error {
	given := slices.Contains(v.Given, addr)
	if given && v.ServerName != "" {
		return leaf.VerifyHostname(v.ServerName)
	}
	var altNames []string
	if clusterCA { // any other CA could have issued this name to anyone
		altNames = append(altNames, trust.ServerName)
	}
	if !given {
		altNames = append(altNames, v.ServerName)
		for _, g := range v.Given {
			altNames = append(altNames, hostOf(g))
		}
	}
	if slices.ContainsFunc(altNames, func(name string) bool { return name != "" && leaf.VerifyHostname(name) == nil }) {
		return nil
	}
	return leaf.VerifyHostname(hostOf(addr))
}

func newCertPool(certs []*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, c := range certs {
		p.AddCert(c)
	}
	return p
}

func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

const (
	// dialTimeout limits a TCP connection attempt, because a host that is down never responds.
	dialTimeout = 5 * time.Second
	// handshakeTimeout limits a TLS handshake, because the kernel accepts connections even for a hung agent.
	handshakeTimeout = 15 * time.Second
)

// DialFunc opens a TCP connection.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// Transport returns an HTTP transport that verifies certificates with v. dial may be nil.
func (v *TLSVerifier) Transport(dial DialFunc) *http.Transport {
	if dial == nil {
		dial = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
	}
	dialTCP := func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return dial(ctx, network, addr)
	}
	return &http.Transport{
		DialContext: dialTCP,
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			raw, err := dialTCP(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return v.handshake(ctx, raw, addr)
		},
		MaxIdleConnsPerHost: 16, IdleConnTimeout: 50 * time.Second, // below the server's 60 s
		DisableCompression: true, MaxResponseHeaderBytes: api.MaxHeaderBytes,
	}
}

func (v *TLSVerifier) handshake(ctx context.Context, raw net.Conn, addr string) (net.Conn, error) {
	name := hostOf(addr)
	if v.ServerName != "" && slices.Contains(v.Given, addr) {
		name = v.ServerName
	}
	protocols := []string{"http/1.1"}
	v.mu.Lock()
	if !v.system && slices.ContainsFunc(v.roots, trust.IsAuthority) {
		protocols = pinned.NextProtos()
	}
	v.mu.Unlock()
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: name, NextProtos: protocols,
		InsecureSkipVerify: true, // VerifyConnection verifies the chain
		VerifyConnection:   func(s tls.ConnectionState) error { return v.Verify(addr, s.PeerCertificates) },
	})
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close() // the handshake error is more useful
		return nil, err
	}
	return conn, nil
}
