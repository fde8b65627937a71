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

	"github.com/drover-io/drover/internal/pinned"
)

// Authority signs the certificates of a cluster's members.
type Authority struct {
	Certificate []byte // DER; it signs itself
	Key         []byte // PKCS #8
}

// Identity is who a certificate says somebody is.
type Identity struct {
	NodeID string // "" for a stranger
	Server bool   // may replicate the cluster's state and give orders
	Key    string // fingerprint of the public key
}

// Member reports whether the authority has signed for this identity.
func (i Identity) Member() bool { return i.NodeID != "" }

// The dates of all certificates: they must be there, and nobody looks at them.
func dawn() time.Time    { return time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) }
func forever() time.Time { return time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) }

// NewAuthority makes the authority of a new cluster.
func NewAuthority() (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // browsers know no Ed25519
	if err != nil {
		return nil, fmt.Errorf("make the cluster's authority: %w", err)
	}
	t, err := template(authorityName)
	if err != nil {
		return nil, err
	}
	t.IsCA, t.KeyUsage = true, x509.KeyUsageCertSign
	cert, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("make the cluster's authority: %w", err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("make the cluster's authority: %w", err)
	}
	return &Authority{Certificate: cert, Key: encoded}, nil
}

// authorityName is in the certificates of all authorities.
const authorityName = pinned.AuthorityName

// IsAuthority reports whether a certificate has the name of a cluster's CA, rather than that of a public or corporate
// one. It does not say which cluster's.
func IsAuthority(c *x509.Certificate) bool { return c.IsCA && c.Subject.CommonName == authorityName }

// Vouch signs for the next authority: who trusts this one trusts that one by it.
func (a *Authority) Vouch(next []byte) ([]byte, error) {
	fail := func(err error) ([]byte, error) { return nil, fmt.Errorf("sign for the next authority: %w", err) }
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
	// Issuer and subject have the same name. Without key IDs, OpenSSL takes such a certificate for a self-signed one.
	t.SubjectKeyId, t.AuthorityKeyId = to.SubjectKeyId, root.SubjectKeyId
	return x509.CreateCertificate(rand.Reader, t, root, to.PublicKey, signer)
}

func template(name string) (*x509.Certificate, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return nil, fmt.Errorf("make a certificate: %w", err)
	}
	return &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: name}, NotBefore: dawn(), NotAfter: forever(),
		BasicConstraintsValid: true,
	}, nil
}

// Roles in a certificate's name.
const (
	scheme     = "drover"
	serverRole = "server"
	nodeRole   = "node"
)

// Sign certifies that whoever has the private key of public, in DER, is that node.
func (a *Authority) Sign(public []byte, nodeID string, server bool) ([]byte, error) {
	key, err := x509.ParsePKIXPublicKey(public)
	if err != nil {
		return nil, fmt.Errorf("sign for node %s: its public key: %w", nodeID, err)
	}
	signer, err := parseKey(a.Key)
	if err != nil {
		return nil, fmt.Errorf("sign for node %s: the authority's key: %w", nodeID, err)
	}
	root, err := x509.ParseCertificate(a.Certificate)
	if err != nil {
		return nil, fmt.Errorf("sign for node %s: the authority's certificate: %w", nodeID, err)
	}
	// A node chooses its ID, and some clients take the common name of a certificate without host names for one.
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
		return nil, fmt.Errorf("sign for node %s: %w", nodeID, err)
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
	return nil, errors.New("it cannot sign")
}

// Fingerprint names a public key, in DER.
func Fingerprint(public []byte) string {
	sum := sha256.Sum256(public)
	return hex.EncodeToString(sum[:])
}

// maxChain bounds how many changes of the authority are followed.
const maxChain = 20

// identify reads who has a certificate that one of the authorities signed, or a later one whose certificate leads back
// to them in the chain. Dates do not count.
func identify(chain []*x509.Certificate, authorities [][]byte) (Identity, error) {
	if len(chain) == 0 {
		return Identity{}, errors.New("there is no certificate")
	}
	var roots []*x509.Certificate
	for _, der := range authorities {
		root, err := x509.ParseCertificate(der)
		if err != nil {
			return Identity{}, fmt.Errorf("an authority's certificate: %w", err)
		}
		roots = append(roots, root)
	}
	if !leads(chain[0], chain[1:min(len(chain), 2*maxChain)], roots) {
		return Identity{}, errors.New("its certificate is of another cluster")
	}
	return named(chain[0])
}

// leads reports whether one of the roots signed a certificate, or a later authority in whom the links make them trust.
func leads(cert *x509.Certificate, links, roots []*x509.Certificate) bool {
	signers := roots
	for range maxChain {
		for _, s := range signers {
			if signed(cert, s) {
				return true
			}
		}
		// Which later authorities do those that are trusted vouch for?
		var next []*x509.Certificate
		for _, l := range links {
			for _, s := range signers {
				if l.IsCA && !bytes.Equal(l.RawSubjectPublicKeyInfo, s.RawSubjectPublicKeyInfo) && signed(l, s) {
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

func signed(cert, by *x509.Certificate) bool {
	return by.IsCA && bytes.Equal(by.RawSubject, cert.RawIssuer) && cert.CheckSignatureFrom(by) == nil
}

func named(leaf *x509.Certificate) (Identity, error) {
	if leaf.IsCA || len(leaf.URIs) != 1 || leaf.URIs[0].Scheme != scheme {
		return Identity{}, errors.New("its certificate names no node")
	}
	u := leaf.URIs[0]
	id := Identity{NodeID: strings.TrimPrefix(u.Path, "/"), Server: u.Host == serverRole,
		Key: Fingerprint(leaf.RawSubjectPublicKeyInfo)}
	if id.NodeID == "" || !id.Server && u.Host != nodeRole {
		return Identity{}, errors.New("its certificate names no node")
	}
	return id, nil
}
