package regions

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"
)

// newCA returns a CA that previous, if it is not nil, has cross-signed.
func newCA(t *testing.T, previous *CertIssuer) CertIssuer {
	t.Helper()
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "CA"}, NotAfter: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	sign := func(parent *x509.Certificate, signer any) []byte {
		der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}

	ca := CertIssuer{Certificate: sign(template, key)}
	ca.Key, _ = x509.MarshalPKCS8PrivateKey(key)
	if previous != nil {
		parent, _ := x509.ParseCertificate(previous.Certificate)
		signer, _ := x509.ParsePKCS8PrivateKey(previous.Key)
		ca.Links = append([][]byte{sign(parent, signer)}, previous.Links...)
	}
	return ca
}

func issue(t *testing.T, ca CertIssuer, id Identity, now time.Time) (chain []*x509.Certificate) {
	t.Helper()
	_, public, _ := NewKey()
	all, err := ca.Issue(id, public, now)
	if err != nil {
		t.Fatal(err)
	}

	for _, der := range all {
		cert, _ := x509.ParseCertificate(der)
		chain = append(chain, cert)
	}
	return chain
}

func TestVerify(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	first := newCA(t, nil)
	second := newCA(t, &first)
	peer := Peer{Name: "eu", Authorities: [][]byte{first.Certificate}, Revoked: []uint64{NodeHash("removed")}}

	node := Identity{Gateway, "eu", "n1"}
	for name, tt := range map[string]struct {
		chain []*x509.Certificate
		valid bool
	}{
		"current CA":     {issue(t, first, node, now), true},
		"two rotations":  {issue(t, newCA(t, &second), node, now), true},
		"clock ahead":    {issue(t, first, node, now.Add(time.Hour)), true},
		"unlinked CA":    {issue(t, newCA(t, nil), node, now), false},
		"expired":        {issue(t, first, node, now.Add(-CertLifetime-time.Second)), false},
		"another role":   {issue(t, first, Identity{Reader, "eu", "n1"}, now), false},
		"another region": {issue(t, first, Identity{Gateway, "us", "n1"}, now), false},
		"removed node":   {issue(t, first, Identity{Gateway, "eu", "removed"}, now), false},
		"none":           {nil, false},
	} {
		if err := peer.Verify(tt.chain, Gateway, now); (err == nil) != tt.valid {
			t.Errorf("%s: got %v, want valid = %t", name, err, tt.valid)
		}
	}
}

func TestCertificateIsInvalidForHTTPS(t *testing.T) {
	ca, now := newCA(t, nil), time.Now()
	root, _ := x509.ParseCertificate(ca.Certificate)
	roots := x509.NewCertPool()
	roots.AddCert(root)

	leaf := issue(t, ca, Identity{Gateway, "eu", "n1"}, now.Add(-time.Minute))[0]
	for usage, valid := range map[x509.ExtKeyUsage]bool{
		x509.ExtKeyUsageAny: true, x509.ExtKeyUsageServerAuth: false, x509.ExtKeyUsageClientAuth: false,
	} {
		_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{usage}})
		if (err == nil) != valid {
			t.Errorf("usage %d: got %v, want valid = %t", usage, err, valid)
		}
	}
}
