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

// Founding is a secret that several servers are given before there is a cluster. They derive the same keys from it, and
// so know each other before they ever spoke.
type Founding struct{ secret []byte }

const (
	foundingPrefix = "ds1-"
	foundingBytes  = 32
)

// NewFounding makes a secret.
func NewFounding() (Founding, error) {
	f := Founding{make([]byte, foundingBytes)}
	if _, err := rand.Read(f.secret); err != nil {
		return f, fmt.Errorf("make a token to found a cluster: %w", err)
	}
	return f, nil
}

// Token is the secret as it stands in the configuration of servers.
func (f Founding) Token() string {
	sum := sha256.Sum256(f.secret)
	return foundingPrefix + base64.RawURLEncoding.EncodeToString(append(f.secret[:foundingBytes:foundingBytes],
		sum[:sumBytes]...))
}

// IsFounding reports whether a token is one for servers that found a cluster.
func IsFounding(token string) bool {
	return strings.HasPrefix(strings.TrimSpace(token), foundingPrefix)
}

// ParseFounding reads such a token.
func ParseFounding(text string) (Founding, error) {
	data, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(strings.TrimSpace(text), foundingPrefix))
	if err != nil || len(data) != foundingBytes+sumBytes {
		return Founding{}, errors.New("the token is not complete: copy the whole line of `drover invite --offline`")
	}
	f := Founding{data[:foundingBytes]}
	if f.Token() != strings.TrimSpace(text) {
		return Founding{}, errors.New("the token has a typing error: copy the line of `drover invite --offline`")
	}
	return f, nil
}

func (f Founding) derive(what string, n int) []byte {
	key, err := hkdf.Key(sha256.New, f.secret, nil, "drover founding "+what, n)
	if err != nil {
		panic(err) // the length is one of ours
	}
	return key
}

// Authority is whom the founders trust at first. It vouches for the cluster's own, and signs nothing else afterwards.
func (f Founding) Authority() (*Authority, error) {
	key := ed25519.NewKeyFromSeed(f.derive("authority", ed25519.SeedSize))
	t, err := template(authorityName)
	if err != nil {
		return nil, err
	}
	t.IsCA, t.KeyUsage = true, x509.KeyUsageCertSign
	cert, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("derive the founders' authority: %w", err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	return &Authority{Certificate: cert, Key: encoded}, err
}

// Invitation is that by which servers, or workers, join what was founded. Workers' tokens do not tell the secret.
func (f Founding) Invitation(role string) (Invitation, error) {
	public := ed25519.NewKeyFromSeed(f.derive("authority", ed25519.SeedSize)).Public()
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		return Invitation{}, fmt.Errorf("derive an invitation: %w", err)
	}
	sum := sha256.Sum256(der)
	both := f.derive("invitation "+role, idBytes+secretBytes)
	return Invitation{ID: hex.EncodeToString(both[:idBytes]), Secret: both[idBytes:], Authority: sum[:]}, nil
}

// Found makes a founder of a member that has a key.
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

// FoundingOf is the secret by which a member founds a cluster; ok is false for one that does not.
func FoundingOf(m *Member) (f Founding, ok bool) { return Founding{m.Founding}, len(m.Founding) > 0 }
