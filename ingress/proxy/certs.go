package proxy

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"math/big"
	"strings"
	"time"
)

// Pair is a certificate chain and its private key, both PEM-encoded.
type Pair struct{ Cert, Key []byte }

// Parse returns the pair as a TLS certificate, or an error if it is invalid.
func (p Pair) Parse() (tls.Certificate, error) { return tls.X509KeyPair(p.Cert, p.Key) }

// SetCerts replaces the proxy's certificates. A client gets the first one that it supports for the requested name. If
// there is none, it gets the ACME certificate for that name, else the first certificate, else a self-signed one.
func (p *Proxy) SetCerts(pairs []Pair) error {
	var all []tls.Certificate
	var errs []error
	for _, pair := range pairs {
		if c, err := pair.Parse(); err != nil {
			errs = append(errs, err)
		} else {
			all = append(all, c)
		}
	}
	if len(all) == 0 {
		fallback, err := selfSigned()
		if err != nil {
			return errors.Join(append(errs, err)...)
		}
		all = append(all, fallback)
	}
	p.certs.Store(&all)
	return errors.Join(errs...)
}

func (p *Proxy) tlsConfig() *tls.Config {
	choose := func(h *tls.ClientHelloInfo) (*tls.Certificate, error) {
		all := *p.certs.Load()
		for i := range all {
			if h.SupportsCertificate(&all[i]) == nil {
				return &all[i], nil
			}
		}
		if c := p.acme.Load().find(strings.ToLower(h.ServerName), time.Now()); c != nil {
			return c, nil
		}
		return &all[0], nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: choose}
}

// selfSigned returns a self-signed certificate for the given names.
func selfSigned(names ...string) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	now := time.Now()
	c := &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()), Subject: pkix.Name{CommonName: "Drover's default"},
		DNSNames: names, NotBefore: now.Add(-24 * time.Hour), NotAfter: now.AddDate(1, 0, 0),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}
