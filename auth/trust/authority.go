package trust

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"strings"
	"time"

	"github.com/drover-io/drover/api/pinned"
)

// Authority is a cluster's certificate authority (CA). It signs the certificates of the cluster's members.
type Authority struct {
	Certificate []byte // DER, self-signed
	Key         []byte // PKCS #8
}

// Identity is the identity that a certificate asserts.
type Identity struct {
	NodeID string // "" for an unauthenticated peer
	Server bool   // may replicate the cluster's state and instruct nodes
	Key    string // fingerprint of the public key
}

// Member reports whether the identity was certified by the cluster's CA.
func (i Identity) Member() bool { return i.NodeID != "" }

// notBefore and notAfter are the validity period of CA and node certificates. X.509 requires one, but agents ignore it.
func notBefore() time.Time { return time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) }
func notAfter() time.Time  { return time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) }

// NewAuthority generates the CA of a new cluster.
func NewAuthority() (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // browsers do not support Ed25519
	if err != nil {
		return nil, fmt.Errorf("generate the cluster CA: %w", err)
	}
	t, err := template(authorityName)
	if err != nil {
		return nil, err
	}
	t.IsCA, t.KeyUsage = true, x509.KeyUsageCertSign
	cert, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("generate the cluster CA: %w", err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("generate the cluster CA: %w", err)
	}
	return &Authority{Certificate: cert, Key: encoded}, nil
}

// authorityName is the common name of every cluster CA.
const authorityName = pinned.AuthorityName

// IsAuthority reports whether a certificate has the name of a Drover cluster CA, rather than that of a public or
// corporate CA. It does not identify the cluster.
func IsAuthority(c *x509.Certificate) bool { return c.IsCA && c.Subject.CommonName == authorityName }

// Vouch cross-signs the certificate of the next CA, so that peers that trust this CA also trust the next.
func (a *Authority) Vouch(next []byte) ([]byte, error) {
	fail := func(err error) ([]byte, error) { return nil, fmt.Errorf("cross-sign the next CA: %w", err) }
	signer, err := parseKey(a.Key)
	if err != nil {
		return fail(err)
	}
	root, err := x509.ParseCertificate(a.Certificate)
	if err != nil {
		return fail(err)
	}
	to, err := x509.ParseCertificate(next)
	if err != nil {
		return fail(err)
	}
	t, err := template(authorityName)
	if err != nil {
		return nil, err
	}
	t.IsCA, t.KeyUsage = true, x509.KeyUsageCertSign
	// Issuer and subject have the same name. Without key IDs, OpenSSL would treat the certificate as self-signed.
	t.SubjectKeyId, t.AuthorityKeyId = to.SubjectKeyId, root.SubjectKeyId
	return x509.CreateCertificate(rand.Reader, t, root, to.PublicKey, signer)
}

func template(name string) (*x509.Certificate, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return nil, fmt.Errorf("generate a certificate serial number: %w", err)
	}
	return &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: name}, NotBefore: notBefore(), NotAfter: notAfter(),
		BasicConstraintsValid: true,
	}, nil
}

// Parts of the URI in a node certificate: drover://<role>/<node ID>.
const (
	scheme     = "drover"
	serverRole = "server"
	nodeRole   = "node"
)

// Sign issues a node certificate for a DER-encoded public key.
func (a *Authority) Sign(public []byte, nodeID string, server bool) ([]byte, error) {
	key, err := x509.ParsePKIXPublicKey(public)
	if err != nil {
		return nil, fmt.Errorf("sign certificate for node %s: parse public key: %w", nodeID, err)
	}
	signer, err := parseKey(a.Key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate for node %s: parse CA key: %w", nodeID, err)
	}
	root, err := x509.ParseCertificate(a.Certificate)
	if err != nil {
		return nil, fmt.Errorf("sign certificate for node %s: parse CA certificate: %w", nodeID, err)
	}
	// The prefix keeps the common name from being a valid host name. A node chooses its own ID, and some clients treat
	// the common name as a host name if the certificate lists none.
	t, err := template("Drover node " + nodeID)
	if err != nil {
		return nil, err
	}
	role := nodeRole
	if server {
		role = serverRole
	}
	t.KeyUsage = x509.KeyUsageDigitalSignature
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	t.URIs = []*url.URL{{Scheme: scheme, Host: role, Path: "/" + nodeID}}
	cert, err := x509.CreateCertificate(rand.Reader, t, root, key, signer)
	if err != nil {
		return nil, fmt.Errorf("sign certificate for node %s: %w", nodeID, err)
	}
	return cert, nil
}

func parseKey(der []byte) (crypto.Signer, error) {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, err
	}
	if key, ok := key.(crypto.Signer); ok {
		return key, nil
	}
	return nil, errors.New("not a signing key")
}

// Fingerprint returns the hex-encoded SHA-256 hash of a DER-encoded public key.
func Fingerprint(public []byte) string {
	sum := sha256.Sum256(public)
	return hex.EncodeToString(sum[:])
}

// maxChain limits how many CA rotations a chain may span.
const maxChain = 20

// identify verifies a certificate chain and returns the identity of its leaf. The leaf must be signed by one of the
// trusted CAs, or by a later CA that the chain links to them. Validity periods are ignored.
func identify(chain []*x509.Certificate, authorities [][]byte) (Identity, error) {
	if len(chain) == 0 {
		return Identity{}, errors.New("the peer sent no certificate")
	}
	var roots []*x509.Certificate
	for _, der := range authorities {
		root, err := x509.ParseCertificate(der)
		if err != nil {
			return Identity{}, fmt.Errorf("parse CA certificate: %w", err)
		}
		roots = append(roots, root)
	}
	if !chainsTo(chain[0], chain[1:min(len(chain), 2*maxChain)], roots) {
		return Identity{}, errors.New("the peer's certificate belongs to another cluster")
	}
	return identityOf(chain[0])
}

// chainsTo reports whether cert was signed by one of the roots, or by a later CA that links connects to them.
func chainsTo(cert *x509.Certificate, links, roots []*x509.Certificate) bool {
	signers := roots
	for range maxChain {
		for _, s := range signers {
			if signedBy(cert, s) {
				return true
			}
		}
		// Advance to the CAs that the current signers have cross-signed.
		var next []*x509.Certificate
		for _, l := range links {
			for _, s := range signers {
				if l.IsCA && !bytes.Equal(l.RawSubjectPublicKeyInfo, s.RawSubjectPublicKeyInfo) && signedBy(l, s) {
					next = append(next, l)
					break
				}
			}
		}
		if signers = next; len(signers) == 0 {
			return false
		}
	}
	return false
}

func signedBy(cert, by *x509.Certificate) bool {
	return by.IsCA && bytes.Equal(by.RawSubject, cert.RawIssuer) && cert.CheckSignatureFrom(by) == nil
}

func identityOf(leaf *x509.Certificate) (Identity, error) {
	if leaf.IsCA || len(leaf.URIs) != 1 || leaf.URIs[0].Scheme != scheme {
		return Identity{}, errors.New("the peer's certificate does not identify a node")
	}
	u := leaf.URIs[0]
	id := Identity{NodeID: strings.TrimPrefix(u.Path, "/"), Server: u.Host == serverRole,
		Key: Fingerprint(leaf.RawSubjectPublicKeyInfo)}
	if id.NodeID == "" || !id.Server && u.Host != nodeRole {
		return Identity{}, errors.New("the peer's certificate does not identify a node")
	}
	return id, nil
}
