package consul

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"time"
)

const placeholderName = "placeholder.drover.invalid"

// placeholderCA stands in for the certificate authority of Consul's service mesh. With connectAware, Traefik serves no
// route until it has a root and a leaf certificate. Nothing trusts the leaf, and the root's key is discarded.
type placeholderCA struct {
	root, leaf, leafKey string // PEM
	notBefore, notAfter time.Time
}

func newPlaceholderCA() (*placeholderCA, error) {
	now := time.Now().UTC().Truncate(time.Second)
	ca := &placeholderCA{notBefore: now.Add(-time.Hour), notAfter: now.AddDate(10, 0, 0)}
	var err error
	if ca.root, _, err = ca.selfSigned(true); err == nil {
		ca.leaf, ca.leafKey, err = ca.selfSigned(false)
	}
	if err != nil {
		return nil, fmt.Errorf("create a placeholder certificate: %w", err)
	}
	return ca, nil
}

func (ca *placeholderCA) selfSigned(isCA bool) (certPEM, keyPEM string, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", "", err
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: placeholderName}, NotBefore: ca.notBefore,
		NotAfter: ca.notAfter, BasicConstraintsValid: true, IsCA: isCA}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return "", "", err
	}
	der, err := x509.MarshalECPrivateKey(key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})),
		string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})), err
}

func (s *Server) connectRoots(*view, *query) (any, error) {
	ca, err := s.identity()
	if err != nil {
		return nil, err
	}
	return map[string]any{"ActiveRootID": placeholderName, "TrustDomain": placeholderName, "Roots": []map[string]any{
		{"ID": placeholderName, "Name": placeholderName, "RootCert": ca.root, "Active": true},
	}}, nil
}

func (s *Server) connectLeaf(v *view, q *query) (any, error) {
	ca, err := s.identity()
	if err != nil {
		return nil, err
	}
	return map[string]any{
		"CertPEM": ca.leaf, "PrivateKeyPEM": ca.leafKey, "Service": q.arg, "ValidAfter": ca.notBefore,
		"ValidBefore": ca.notAfter,
		"ServiceURI":  fmt.Sprintf("spiffe://%s/ns/default/dc/%s/svc/%s", placeholderName, v.self.Datacenter, q.arg),
	}, nil
}
