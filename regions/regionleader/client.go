package regionleader

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

// Errors of a request that decide the status of a peer. All others make it unreachable.
var (
	errRefused   = errors.New("it is not paired with this region, or no longer trusts this region's CA")
	errUntrusted = errors.New("its certificate is not signed by the CA that was paired")
)

// Reach returns an error unless one of the addresses has a server whose certificate the CA has signed.
func (s *Service) Reach(ctx context.Context, servers []string, authority []byte) error {
	if s.cfg.Store.Snapshot().Passive() {
		return errors.New("a passive cluster contacts no other region until `drover backup resume`")
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	results := make(chan error, len(servers))
	for _, addr := range servers {
		go func() { // ends with ctx
			c, err := s.connect(ctx, addr, regions.Peer{Authorities: [][]byte{authority}}, nil)
			if err == nil {
				_ = c.Close() // the handshake was the test
			}
			results <- err
		}()
	}

	err := errors.New("it has no servers")
	for range servers {
		if err = <-results; err == nil {
			break
		}
	}
	return err
}

// connect opens a TLS connection to a server of a peer. own may be empty.
func (s *Service) connect(
	ctx context.Context, addr string, peer regions.Peer, own []tls.Certificate,
) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()

	raw, err := s.cfg.Dial(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}

	c := tls.Client(raw, &tls.Config{
		Certificates: own, MinVersion: tls.VersionTLS13,
		InsecureSkipVerify: true, // a node certificate has no host name
		VerifyConnection:   func(st tls.ConnectionState) error { return verifyServer(peer, st.PeerCertificates) },
	})
	if err := c.HandshakeContext(ctx); err != nil {
		_ = raw.Close() // the handshake's error matters
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	return c, nil
}

// verifyServer checks the node certificate of another cluster's server. Package trust defines its URI.
func verifyServer(peer regions.Peer, chain []*x509.Certificate) error {
	leaf := chain[0] // a server always sends one
	if !peer.Signed(leaf, chain[1:]) {
		return errUntrusted
	}

	if len(leaf.URIs) != 1 || leaf.URIs[0].Scheme != "drover" || leaf.URIs[0].Host != "server" {
		return errors.New("its certificate is not that of a server")
	}
	return nil
}

// credentials returns a new certificate with which this server reads exports.
func (s *Service) credentials(snap *state.Snapshot) (*tls.Certificate, error) {
	private, public, err := regions.NewKey()
	if err != nil {
		return nil, err
	}

	id := regions.Identity{Role: regions.Reader, Region: snap.RegionName(), NodeID: s.cfg.NodeID}
	chain, err := regions.Issuer(snap).Issue(id, public, time.Now())
	if err != nil {
		return nil, err
	}
	return (&regions.Credentials{Key: private, Chain: chain}).TLS()
}

// response is a peer's exports with their entity tag.
type response struct {
	*exports
	tag string
}

// fetch waits until the exports at a server of a peer differ from last, which it returns if they do not.
func (s *Service) fetch(ctx context.Context, peer *state.Peer, addr string, last response) (response, error) {
	own, err := s.credentials(s.cfg.Store.Snapshot())
	if err != nil {
		return last, err
	}

	c, err := s.connect(ctx, addr, trustOf(peer), []tls.Certificate{*own})
	if err != nil {
		return last, err
	}
	defer func() { _ = c.Close() }() // the response has been read

	ctx, cancel := context.WithTimeout(ctx, pollWait+connectTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://region"+exportsPath, nil)
	if err != nil {
		return last, err
	}
	req.Header.Set("If-None-Match", last.tag)

	transport := &http.Transport{
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return c, nil },
		DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: maxHeaderBytes,
	}
	res, err := transport.RoundTrip(req)
	if err == nil {
		defer func() { _ = res.Body.Close() }() // as above
		last, err = decode(res, peer.Name, last)
	}
	if err != nil {
		return last, fmt.Errorf("read the exports at %s: %w", addr, err)
	}
	return last, nil
}

func decode(res *http.Response, region string, last response) (response, error) {
	switch code := res.StatusCode; {
	case code == http.StatusNotModified && last.exports != nil:
		return last, nil
	case code == http.StatusServiceUnavailable:
		return last, errors.New("the server has no leader")
	case code == http.StatusUnauthorized, code == http.StatusForbidden, code == http.StatusNotFound:
		return last, errRefused // an unknown certificate reaches the API, which lacks the route
	case code != http.StatusOK:
		return last, fmt.Errorf("unexpected status %d", code)
	}

	body, err := io.ReadAll(io.LimitReader(res.Body, maxResponseBytes+1))
	if err != nil {
		return last, err
	}
	if len(body) > maxResponseBytes {
		return last, errors.New("the response exceeds 1 MiB; export fewer services to this region")
	}

	next := response{new(exports), res.Header.Get("ETag")}
	if err := json.Unmarshal(body, next.exports); err != nil {
		return last, fmt.Errorf("invalid response: %w", err)
	}
	if err := next.normalize(region); err != nil {
		return last, fmt.Errorf("invalid response: %w", err)
	}
	return next, nil
}
