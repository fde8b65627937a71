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
	"time"

	"github.com/drover-io/drover/internal/pinned"
)

// Users are answered by certificates of another kind than agents: browsers check dates and names.
const (
	webLife  = 90 * 24 * time.Hour
	webRenew = 60 * 24 * time.Hour
	webSkew  = time.Hour // by which clocks may differ
)

var hostName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?$`)

// SignWeb certifies that whoever has the private key of public, in DER, answers users at hosts: names and IP addresses.
func (a *Authority) SignWeb(public []byte, hosts []string, now time.Time) ([]byte, error) {
	key, err := x509.ParsePKIXPublicKey(public)
	if err != nil {
		return nil, fmt.Errorf("sign for users: the public key: %w", err)
	}
	signer, err := parseKey(a.Key)
	if err != nil {
		return nil, fmt.Errorf("sign for users: the authority's key: %w", err)
	}
	root, err := x509.ParseCertificate(a.Certificate)
	if err != nil {
		return nil, fmt.Errorf("sign for users: the authority's certificate: %w", err)
	}
	t, err := template("Drover agent")
	if err != nil {
		return nil, err
	}
	t.NotBefore, t.NotAfter = now.Add(-webSkew), now.Add(webLife)
	t.KeyUsage = x509.KeyUsageDigitalSignature
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else if hostName.MatchString(h) {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
	return x509.CreateCertificate(rand.Reader, t, root, key, signer)
}

// ServerName is in the HTTPS certificate of every server, and in that of no worker. A client that trusts the cluster's
// CA recognizes a server by it at any address: behind a load balancer, NAT or a tunnel.
const ServerName = "server.drover"

// WebPublicKey is that of the key by which the member answers users, in DER.
func (m *Member) WebPublicKey() ([]byte, error) {
	key, err := parseKey(m.WebKey)
	if err != nil {
		return nil, fmt.Errorf("read the node's key for users: %w", err)
	}
	return x509.MarshalPKIXPublicKey(key.Public())
}

// WebDue reports whether the member needs another certificate to answer users at a host.
func (m *Member) WebDue(host string, now time.Time) bool {
	cert, err := x509.ParseCertificate(m.WebCertificate)
	return err != nil || now.Before(cert.NotBefore) || now.After(cert.NotBefore.Add(webSkew+webRenew)) ||
		cert.VerifyHostname(host) != nil
}

// WebOverdue reports whether that certificate should have been renewed a day ago, and when it ends.
func (m *Member) WebOverdue(now time.Time) (end time.Time, late bool) {
	cert, err := x509.ParseCertificate(m.WebCertificate)
	if err != nil {
		return end, false
	}
	return cert.NotAfter, now.After(cert.NotBefore.Add(webRenew + 24*time.Hour))
}

// Web is the certificate by which the member answers users. With it come the authority's and what leads there from the
// authorities before.
func (m *Member) Web() (*tls.Certificate, error) {
	if len(m.WebCertificate) == 0 {
		return nil, errors.New("this node has no certificate for users yet")
	}
	key, err := parseKey(m.WebKey)
	if err != nil {
		return nil, fmt.Errorf("read the node's key for users: %w", err)
	}
	return &tls.Certificate{
		Certificate: slices.Concat([][]byte{m.WebCertificate}, m.Links, m.Authorities), PrivateKey: key,
	}, nil
}

// Visit meets, as somebody who was invited, an agent that answers users at a host. It returns the authority to believe
// from then on, in DER; nil where the agent has a certificate that the machine believes anyway.
func (i Invitation) Visit(ctx context.Context, raw net.Conn, host string, now time.Time) (authority []byte, err error) {
	c := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: host, NextProtos: pinned.NextProtos(),
		InsecureSkipVerify: true, // VerifyConnection does
		VerifyConnection: func(s tls.ConnectionState) error {
			authority, err = i.believe(s.PeerCertificates, host, now)
			return err
		},
	})
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("open an encrypted connection to %s: %w", host, err)
	}
	return authority, c.Close()
}

func (i Invitation) believe(chain []*x509.Certificate, host string, now time.Time) ([]byte, error) {
	if len(chain) == 0 {
		return nil, errors.New("there is no certificate")
	}
	how := x509.VerifyOptions{DNSName: host, CurrentTime: now, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		how.Intermediates.AddCert(c)
	}
	for _, c := range chain[1:] {
		if sum := sha256.Sum256(c.RawSubjectPublicKeyInfo); c.IsCA && bytes.Equal(sum[:], i.Authority) {
			how.Roots = x509.NewCertPool()
			how.Roots.AddCert(c)
			if chain[0].VerifyHostname(ServerName) == nil {
				how.DNSName = ServerName
			}
			_, err := chain[0].Verify(how)
			return c.Raw, err
		}
	}
	if _, err := chain[0].Verify(how); err != nil {
		return nil, fmt.Errorf("it is of another cluster than the token, and this machine does not believe it: %w", err)
	}
	return nil, nil
}
