package trust

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Member is what an agent needs to speak with the others of its cluster.
type Member struct {
	NodeID      string
	Server      bool     // as its certificate says
	Key         []byte   // PKCS #8
	Certificate []byte   // DER; nil before it has joined
	Authorities [][]byte // DER; whom they signed for belongs to the cluster
	GossipKeys  [][]byte // the first encrypts
	Servers     []string `json:",omitempty"` // gossip addresses of some, as they were when it last got keys

	Links [][]byte `json:",omitempty"` // the authorities' certificates, each signed by the one before
	Peers []string `json:",omitempty"` // peer addresses of the same servers
	Keys  uint64   `json:",omitempty"` // which of the cluster's keyrings these keys are of
	Clear Clear    `json:",omitempty"`
	// by which it answers users, and what the authority signed for it
	WebKey         []byte `json:",omitempty"` // PKCS #8
	WebCertificate []byte `json:",omitempty"` // DER
	Pool           string `json:",omitempty"` // node pool that it has joined
	// RecoveryCode opens the keys in the cluster's backups. Servers have it.
	RecoveryCode string `json:",omitempty"`

	// Authority founds the cluster. Servers keep it for when all have lost their log.
	Authority *Authority `json:",omitempty"`
	Founding  []byte     `json:",omitempty"` // the secret of those who found the cluster together; see Founding
}

// Clear is how far a member still speaks in the clear: an open cluster is being secured.
type Clear int

// Values of Clear.
const (
	ClearRefused Clear = iota
	ClearHeard         // others may not know yet that all have their keys
	ClearSpoken        // others may not have their keys yet
)

// File is where an agent keeps its keys, in its data directory.
const File = "trust.json"

// gossipKeyBytes is the longest key that memberlist takes.
const gossipKeyBytes = 32

// Newcomer is a node that has a key and no certificate yet.
func Newcomer(nodeID string) (*Member, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make the node's key: %w", err)
	}
	m := &Member{NodeID: nodeID}
	web, bad := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // browsers know no Ed25519
	if bad != nil {
		return nil, fmt.Errorf("make the node's key for users: %w", bad)
	}
	m.Key, err = x509.MarshalPKCS8PrivateKey(key)
	if m.WebKey, bad = x509.MarshalPKCS8PrivateKey(web); errors.Join(err, bad) != nil {
		return nil, fmt.Errorf("make the node's keys: %w", errors.Join(err, bad))
	}
	return m, nil
}

// Founder is the first member of a new cluster.
func Founder(nodeID string) (*Member, error) {
	m, err := Newcomer(nodeID)
	if err != nil {
		return nil, err
	}
	if m.Authority, err = NewAuthority(); err != nil {
		return nil, err
	}
	gossip, err := NewGossipKey()
	if err != nil {
		return nil, err
	}
	public, err := m.PublicKey()
	if err != nil {
		return nil, err
	}
	m.Server = true
	m.Authorities = [][]byte{m.Authority.Certificate}
	m.GossipKeys = [][]byte{gossip}
	m.Certificate, err = m.Authority.Sign(public, nodeID, true)
	return m, err
}

// NewGossipKey makes a key by which gossip is encrypted.
func NewGossipKey() ([]byte, error) {
	key := make([]byte, gossipKeyBytes)
	if _, err := rand.Read(key); err != nil {
		return nil, fmt.Errorf("make the cluster's gossip key: %w", err)
	}
	return key, nil
}

// PublicKey is the node's, in DER.
func (m *Member) PublicKey() ([]byte, error) {
	key, err := parseKey(m.Key)
	if err != nil {
		return nil, fmt.Errorf("read the node's key: %w", err)
	}
	return x509.MarshalPKIXPublicKey(key.Public())
}

// PublicKeyOf is that of an authority, in DER.
func PublicKeyOf(certificate []byte) ([]byte, error) {
	cert, err := x509.ParseCertificate(certificate)
	if err != nil {
		return nil, fmt.Errorf("read the authority's certificate: %w", err)
	}
	return cert.RawSubjectPublicKeyInfo, nil
}

// Has reports whether a data directory is that of a member of a cluster whose agents know each other.
func Has(dataDir string) bool {
	_, err := os.Stat(filepath.Join(dataDir, File))
	return err == nil
}

// Load reads a member's file; nil when there is none.
func Load(dataDir string) (*Member, error) {
	path := filepath.Join(dataDir, File)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // not a member is no error
	}
	if err != nil {
		return nil, fmt.Errorf("read the node's keys: %w", err)
	}
	m := &Member{}
	if err := json.Unmarshal(data, m); err != nil || len(m.Certificate) == 0 {
		return nil, fmt.Errorf("%s is damaged: move it away, and join the cluster again with `drover join`", path)
	}
	return m, nil
}

// Encode is the content of a member's file.
func (m *Member) Encode() ([]byte, error) {
	data, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("write the node's keys: %w", err)
	}
	return append(data, '\n'), nil
}
