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

// Pair is a certificate, with those that vouch for it, and its key, both in PEM.
type Pair struct{ Cert, Key []byte }

// Parse says what is wrong with a pair.
func (p Pair) Parse() (tls.Certificate, error) { return tls.X509KeyPair(p.Cert, p.Key) }

// SetCerts has the proxy answer with other certificates: with the first that a client takes for the name that it asks
// for, else with an ordered one, else with the first of all, else with one that only encrypts.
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
		own, err := selfSigned()
		if err != nil {
			return errors.Join(append(errs, err)...)
		}
		all = append(all, own)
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
		if read := p.ordered.Load().certs[strings.ToLower(h.ServerName)]; read != nil {
			c, err := read()
			return &c, err
		}
		return &all[0], nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: choose}
}

// selfSigned makes a certificate for names that nobody trusts.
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
