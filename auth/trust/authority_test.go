package trust

import (
	"crypto/x509"
	"fmt"
	"slices"
	"testing"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func parseChain(ders ...[]byte) []*x509.Certificate {
	return must(x509.ParseCertificates(slices.Concat(ders...)))
}

func invitationTo(ca *Authority) Invitation {
	return must(NewInvitation(must(publicKeyOf(ca.Certificate))))
}

func TestOnlyNodeCertificatesIdentify(t *testing.T) {
	m := newFounder(t, "a")

	// The signature covers the encoded certificate, so it stays valid when a parsed field changes.
	for name, change := range map[string]func(*x509.Certificate){
		"valid":          func(*x509.Certificate) {},
		"a CA":           func(c *x509.Certificate) { c.IsCA = true },
		"no identity":    func(c *x509.Certificate) { c.URIs = nil },
		"two identities": func(c *x509.Certificate) { c.URIs = append(c.URIs, c.URIs[0]) },
		"another scheme": func(c *x509.Certificate) { c.URIs[0].Scheme = "drover-region" },
		"unknown role":   func(c *x509.Certificate) { c.URIs[0].Host = "gateway" },
		"no node ID":     func(c *x509.Certificate) { c.URIs[0].Path = "/" },
		"another issuer": func(c *x509.Certificate) { c.RawIssuer = c.RawSubject },
	} {
		chain := parseChain(m.Certificate)
		change(chain[0])
		if id, err := identify(chain, m.Authorities); (err == nil) != (name == "valid") {
			t.Errorf("%s: got %+v, %v", name, id, err)
		}
	}
}

func TestWorkerCannotIssueCertificates(t *testing.T) {
	worker := newMember(t, newFounder(t, "a"), "b", false)
	issuer := &Authority{Certificate: worker.Certificate, Key: worker.Key}
	promoted := must(issuer.Sign(must(worker.PublicKey()), "b", true))

	if id, err := identify(parseChain(promoted, worker.Certificate), worker.Authorities); err == nil {
		t.Errorf("got the identity %+v", id)
	}
}

func TestPresentingTheCAProvesNothing(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		a, other := newFounder(t, "a"), newFounder(t, "b")
		other.Authorities = append(other.Authorities, a.Authority.Certificate)

		if client, _, err := handshake(t, a, other.Connect); err != nil || client != (Identity{}) {
			t.Errorf("a client of another cluster: got %+v, %v; want no identity", client, err)
		}
		if _, _, err := handshake(t, other, invitationTo(a.Authority).Connect); err == nil {
			t.Error("an invitation accepts a server of another cluster")
		}
	})
}

func TestNodeIDIsNoHostName(t *testing.T) {
	cert := parseChain(newFounder(t, ServerName).Certificate)[0]
	if cert.VerifyHostname(ServerName) == nil || hostName().MatchString(cert.Subject.CommonName) {
		t.Errorf("the certificate of %q is valid for a host", cert.Subject.CommonName)
	}
}

func TestIsAuthority(t *testing.T) {
	for name, change := range map[string]func(*x509.Certificate){
		"valid":        func(*x509.Certificate) {},
		"a leaf":       func(c *x509.Certificate) { c.IsCA = false },
		"another name": func(c *x509.Certificate) { c.Subject.CommonName = "Example Corp" },
	} {
		cert := parseChain(must(NewAuthority()).Certificate)[0]
		change(cert)
		if got := IsAuthority(cert); got != (name == "valid") {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// publicKeyOf returns the DER-encoded public key of a CA certificate.
func publicKeyOf(certificate []byte) ([]byte, error) {
	cert, err := x509.ParseCertificate(certificate)
	if err != nil {
		return nil, fmt.Errorf("parse CA certificate: %w", err)
	}
	return cert.RawSubjectPublicKeyInfo, nil
}
