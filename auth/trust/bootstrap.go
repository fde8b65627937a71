package trust

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// Founding is a bootstrap secret that several servers receive before the cluster exists. They derive the same keys from
// it and can therefore authenticate each other on first contact.
type Founding struct{ secret []byte }

const (
	foundingPrefix = "ds1-"
	foundingBytes  = 32
)

// NewFounding generates a bootstrap secret.
func NewFounding() (Founding, error) {
	f := Founding{make([]byte, foundingBytes)}
	if _, err := rand.Read(f.secret); err != nil {
		return f, fmt.Errorf("generate a bootstrap token: %w", err)
	}
	return f, nil
}

// Token returns the secret in the form used in the servers' configuration.
func (f Founding) Token() string {
	sum := sha256.Sum256(f.secret)
	return foundingPrefix + base64.RawURLEncoding.EncodeToString(append(f.secret[:foundingBytes:foundingBytes],
		sum[:sumBytes]...))
}

// IsFounding reports whether token is a bootstrap token.
func IsFounding(token string) bool {
	return strings.HasPrefix(strings.TrimSpace(token), foundingPrefix)
}

// ParseFounding parses a bootstrap token.
func ParseFounding(text string) (Founding, error) {
	data, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(strings.TrimSpace(text), foundingPrefix))
	if err != nil || len(data) != foundingBytes+sumBytes {
		return Founding{},
			errors.New("the token is not complete: copy the whole line that `drover invite --offline` printed")
	}
	f := Founding{data[:foundingBytes]}
	if f.Token() != strings.TrimSpace(text) {
		return Founding{},
			errors.New("the token has an invalid checksum: copy the whole line that `drover invite --offline` printed")
	}
	return f, nil
}

// derive returns n key bytes for a purpose. The label and all purpose strings are inputs to key derivation and must not
// change.
func (f Founding) derive(purpose string, n int) []byte {
	key, err := hkdf.Key(sha256.New, f.secret, nil, "drover founding "+purpose, n)
	if err != nil {
		panic(err) // fails only for an invalid length
	}
	return key
}

// Authority returns the bootstrap CA, which the initial servers trust. It cross-signs the cluster's permanent CA and
// signs nothing after that.
func (f Founding) Authority() (*Authority, error) {
	key := ed25519.NewKeyFromSeed(f.derive("authority", ed25519.SeedSize))
	t, err := template(authorityName)
	if err != nil {
		return nil, err
	}
	t.IsCA, t.KeyUsage = true, x509.KeyUsageCertSign
	cert, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("derive the bootstrap CA: %w", err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	return &Authority{Certificate: cert, Key: encoded}, err
}

// Invitation derives the invitation with which nodes of the given role join the bootstrapped cluster. A worker's token
// does not reveal the secret.
func (f Founding) Invitation(role string) (Invitation, error) {
	public := ed25519.NewKeyFromSeed(f.derive("authority", ed25519.SeedSize)).Public()
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		return Invitation{}, fmt.Errorf("derive an invitation: %w", err)
	}
	sum := sha256.Sum256(der)
	derived := f.derive("invitation "+role, idBytes+secretBytes)
	return Invitation{ID: hex.EncodeToString(derived[:idBytes]), Secret: derived[idBytes:], Authority: sum[:]}, nil
}

// Found makes m a bootstrap server by giving it a certificate and the derived keys. m must already have a key.
func (f Founding) Found(m *Member) error {
	authority, err := f.Authority()
	if err != nil {
		return err
	}
	public, err := m.PublicKey()
	if err != nil {
		return err
	}
	m.Server = true
	m.Founding = f.secret
	m.Authorities = [][]byte{authority.Certificate}
	m.GossipKeys = [][]byte{f.derive("gossip", gossipKeyBytes)}
	m.Certificate, err = authority.Sign(public, m.NodeID, true)
	return err
}

// FoundingOf returns the bootstrap secret of m and reports whether it has one.
func FoundingOf(m *Member) (f Founding, ok bool) { return Founding{m.Founding}, len(m.Founding) > 0 }
