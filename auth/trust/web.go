package trust

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api/pinned"
)

// Lifetimes of the certificates that agents present to users. Unlike agents, browsers check dates and host names.
const (
	webLifetime   = 90 * 24 * time.Hour
	webRenewAfter = 60 * 24 * time.Hour
	webSkew       = time.Hour // allowed clock skew
)

var hostName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?$`)
})

// SignWeb issues an HTTPS certificate for a DER-encoded public key. hosts lists its host names and IP addresses.
func (a *Authority) SignWeb(public []byte, hosts []string, now time.Time) ([]byte, error) {
	key, err := x509.ParsePKIXPublicKey(public)
	if err != nil {
		return nil, fmt.Errorf("sign HTTPS certificate: parse public key: %w", err)
	}
	signer, err := parseKey(a.Key)
	if err != nil {
		return nil, fmt.Errorf("sign HTTPS certificate: parse CA key: %w", err)
	}
	root, err := x509.ParseCertificate(a.Certificate)
	if err != nil {
		return nil, fmt.Errorf("sign HTTPS certificate: parse CA certificate: %w", err)
	}
	t, err := template("Drover agent")
	if err != nil {
		return nil, err
	}
	t.NotBefore, t.NotAfter = now.Add(-webSkew), now.Add(webLifetime)
	t.KeyUsage = x509.KeyUsageDigitalSignature
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else if hostName().MatchString(h) {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
	return x509.CreateCertificate(rand.Reader, t, root, key, signer)
}

// ServerName is a host name in the HTTPS certificate of every server and of no worker. A client that trusts the
// cluster's CA uses it to recognize a server at any address, such as behind a load balancer, NAT or a tunnel.
const ServerName = "server.drover"

// WebPublicKey returns the DER-encoded public key for the member's HTTPS certificate.
func (m *Member) WebPublicKey() ([]byte, error) {
	key, err := parseKey(m.WebKey)
	if err != nil {
		return nil, fmt.Errorf("read the node's HTTPS key: %w", err)
	}
	return x509.MarshalPKIXPublicKey(key.Public())
}

// WebDue reports whether the member needs a new HTTPS certificate for host.
func (m *Member) WebDue(host string, now time.Time) bool {
	cert, err := x509.ParseCertificate(m.WebCertificate)
	return err != nil || now.Before(cert.NotBefore) || now.After(cert.NotBefore.Add(webSkew+webRenewAfter)) ||
		cert.VerifyHostname(host) != nil
}

// WebOverdue returns when the HTTPS certificate expires and reports whether its renewal is about a day overdue.
func (m *Member) WebOverdue(now time.Time) (end time.Time, late bool) {
	cert, err := x509.ParseCertificate(m.WebCertificate)
	if err != nil {
		return end, false
	}
	return cert.NotAfter, now.After(cert.NotBefore.Add(webRenewAfter + 24*time.Hour))
}

// Web returns the member's HTTPS certificate chain, including the CA certificates and the cross-signed certificates
// that link them to earlier CAs.
func (m *Member) Web() (*tls.Certificate, error) {
	if len(m.WebCertificate) == 0 {
		return nil, errors.New("this node has no HTTPS certificate yet")
	}
	key, err := parseKey(m.WebKey)
	if err != nil {
		return nil, fmt.Errorf("read the node's HTTPS key: %w", err)
	}
	return &tls.Certificate{
		Certificate: slices.Concat([][]byte{m.WebCertificate}, m.Links, m.Authorities), PrivateKey: key,
	}, nil
}

// Visit performs a TLS handshake with an agent's HTTPS API and verifies its certificate against the invitation. It
// returns the DER-encoded CA certificate to trust from now on, or nil if the system already trusts the agent's
// certificate.
func (i Invitation) Visit(ctx context.Context, raw net.Conn, host string, now time.Time) (authority []byte, err error) {
	c := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: host, NextProtos: pinned.NextProtos(),
		InsecureSkipVerify: true, // VerifyConnection verifies the chain
		VerifyConnection: func(s tls.ConnectionState) error {
			authority, err = i.verifyWebChain(s.PeerCertificates, host, now)
			return err
		},
	})
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("open an encrypted connection to %s: %w", host, err)
	}
	return authority, c.Close()
}

func (i Invitation) verifyWebChain(chain []*x509.Certificate, host string, now time.Time) ([]byte, error) {
	if len(chain) == 0 {
		return nil, errors.New("the peer sent no certificate")
	}
	opts := x509.VerifyOptions{DNSName: host, CurrentTime: now, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		opts.Intermediates.AddCert(c)
	}
	for _, c := range chain[1:] {
		if sum := sha256.Sum256(c.RawSubjectPublicKeyInfo); c.IsCA && bytes.Equal(sum[:], i.Authority) {
			opts.Roots = x509.NewCertPool()
			opts.Roots.AddCert(c)
			if chain[0].VerifyHostname(ServerName) == nil {
				opts.DNSName = ServerName
			}
			_, err := chain[0].Verify(opts)
			return c.Raw, err
		}
	}
	if _, err := chain[0].Verify(opts); err != nil {
		return nil,
			fmt.Errorf("the certificate belongs to another cluster than the token's and is not trusted by this "+
				"machine: %w", err)
	}
	return nil, nil
}
