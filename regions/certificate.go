package regions

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Paired regions authenticate each other with certificates that name a region, a role and a node. Such a certificate is
// signed by the region's CA, but it is valid neither for membership nor for HTTPS: it has no node identity, no host
// name and no standard key usage. A verifier checks it only against the CAs of the region that it names, so one peer
// cannot pass as another.

// Role is what a certificate may be used for.
type Role string

// Values of Role.
const (
	Gateway Role = "gateway" // both ends of a tunnel
	Reader  Role = "reader"  // a leader that reads the exports of a peer
)

const (
	// CertLifetime is how long a certificate is valid. A peer must know of a removed node for that long.
	CertLifetime = 30 * 24 * time.Hour
	// RenewAfter is the age at which a certificate is replaced.
	RenewAfter = 24 * time.Hour

	// scheme is that of the certificate's only URI: drover-region://<role>/<region>/<node ID>.
	scheme = "drover-region"
	// maxChain limits the certificates that a verifier reads. It covers the CAs and links that a keyring keeps.
	maxChain = 40
)

// Identity is what a certificate asserts.
type Identity struct {
	Role   Role
	Region string
	NodeID string
}

// Credentials are a private key and its certificate chain.
type Credentials struct {
	Key   []byte   // PKCS #8
	Chain [][]byte // DER, leaf first
}

// TLS returns the credentials for a tls.Config.
func (c *Credentials) TLS() (*tls.Certificate, error) {
	key, err := x509.ParsePKCS8PrivateKey(c.Key)
	if err != nil {
		return nil, fmt.Errorf("parse the key of the region certificate: %w", err)
	}
	return &tls.Certificate{Certificate: c.Chain, PrivateKey: key}, nil
}

// NewKey generates a private key in PKCS #8 form, and its DER-encoded public key.
func NewKey() (private, public []byte, err error) {
	publicKey, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate the key of a region certificate: %w", err)
	}

	if private, err = x509.MarshalPKCS8PrivateKey(key); err != nil {
		return nil, nil, err
	}
	public, err = x509.MarshalPKIXPublicKey(publicKey)
	return private, public, err
}

// CertIssuer is a cluster's CA.
type CertIssuer struct {
	Certificate []byte   // DER
	Key         []byte   // PKCS #8
	Links       [][]byte // CA certificates, each cross-signed by its predecessor
}

// Issue returns the certificate chain for a DER-encoded public key.
func (i CertIssuer) Issue(id Identity, public []byte, now time.Time) ([][]byte, error) {
	key, err := x509.ParsePKIXPublicKey(public)
	if err != nil {
		return nil, fmt.Errorf("issue a region certificate: parse the public key: %w", err)
	}

	root, rootErr := x509.ParseCertificate(i.Certificate)
	signer, keyErr := x509.ParsePKCS8PrivateKey(i.Key)
	if err := errors.Join(rootErr, keyErr); err != nil {
		return nil, fmt.Errorf("issue a region certificate: parse the CA: %w", err)
	}

	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Drover region " + string(id.Role)},
		URIs:      []*url.URL{{Scheme: scheme, Host: string(id.Role), Path: "/" + id.Region + "/" + id.NodeID}},
		NotBefore: now, NotAfter: now.Add(CertLifetime),

		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		// Without any extended usage, TLS clients would allow all. This one is below the arc for examples.
		UnknownExtKeyUsage: []asn1.ObjectIdentifier{{2, 999, 4649}},
	}
	leaf, err := x509.CreateCertificate(rand.Reader, template, root, key, signer)
	if err != nil {
		return nil, fmt.Errorf("issue a region certificate: %w", err)
	}
	return slices.Concat([][]byte{leaf}, i.Links), nil
}

// Claim returns the identity in a chain without verifying it. ok is false for other kinds of certificates.
func Claim(chain []*x509.Certificate) (id Identity, ok bool) {
	if len(chain) == 0 || chain[0].IsCA || len(chain[0].URIs) != 1 || chain[0].URIs[0].Scheme != scheme {
		return Identity{}, false
	}

	u := chain[0].URIs[0]
	region, nodeID, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	return Identity{Role(u.Host), region, nodeID}, region != "" && nodeID != ""
}

// Peer is what a region knows of another.
type Peer struct {
	Name        string
	Authorities [][]byte // DER
	Revoked     []uint64 // sorted results of NodeHash
}

// NodeHash returns the short form of a node ID in Peer.Revoked.
func NodeHash(nodeID string) uint64 { return xxhash.Sum64String(nodeID) }

// Verify returns an error unless the chain belongs to a node of the peer in the given role. It ignores the start of the
// validity period, so that the clocks of regions need not agree.
func (p Peer) Verify(chain []*x509.Certificate, role Role, now time.Time) error {
	id, ok := Claim(chain)
	if !ok || id.Role != role || id.Region != p.Name {
		return fmt.Errorf("the certificate is not that of a %s of region %s", role, p.Name)
	}

	if _, removed := slices.BinarySearch(p.Revoked, NodeHash(id.NodeID)); removed {
		return fmt.Errorf("the certificate's node was removed from region %s", p.Name)
	}
	if now.After(chain[0].NotAfter) {
		return fmt.Errorf("the certificate from region %s has expired; check the clocks", p.Name)
	}
	if !p.Signed(chain[0], chain[1:]) {
		return fmt.Errorf("the certificate is not signed by the CA of region %s", p.Name)
	}
	return nil
}

// Signed reports whether one of the peer's CAs has signed a certificate, or a later CA that links leads to.
func (p Peer) Signed(cert *x509.Certificate, links []*x509.Certificate) bool {
	var signers []*x509.Certificate
	for _, der := range p.Authorities {
		if root, err := x509.ParseCertificate(der); err == nil {
			signers = append(signers, root)
		}
	}

	// Each link is used once, which limits the number of signature checks.
	unused := slices.Clone(links[:min(len(links), maxChain)])
	for ; len(signers) > 0; signers = signers[1:] {
		signer := signers[0]
		if cert.CheckSignatureFrom(signer) == nil {
			return true
		}

		var rest []*x509.Certificate
		for _, link := range unused {
			if link.IsCA && link.CheckSignatureFrom(signer) == nil {
				signers = append(signers, link)
			} else {
				rest = append(rest, link)
			}
		}
		unused = rest
	}
	return false
}
