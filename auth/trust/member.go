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

// Member holds the credentials that an agent needs to communicate with the rest of its cluster.
type Member struct {
	NodeID      string
	Server      bool     // the role in Certificate
	Key         []byte   // PKCS #8
	Certificate []byte   // DER; nil until the node has joined
	Authorities [][]byte // DER certificates of the trusted CAs
	GossipKeys  [][]byte // the first is used for encryption
	Servers     []string `json:",omitempty"` // gossip addresses of some servers, as of the last key update

	Links [][]byte `json:",omitempty"` // CA certificates, each cross-signed by its predecessor
	Peers []string `json:",omitempty"` // peer addresses of the same servers
	Keys  uint64   `json:",omitempty"` // version of the cluster keyring that these keys belong to
	Clear Clear    `json:",omitempty"`
	// The key and certificate that the HTTPS API presents to users.
	WebKey         []byte `json:",omitempty"` // PKCS #8
	WebCertificate []byte `json:",omitempty"` // DER
	Pool           string `json:",omitempty"` // node pool that the node joined
	// RecoveryCode decrypts the keys in the cluster's snapshots. Only servers have it.
	RecoveryCode string `json:",omitempty"`

	// Authority is the CA with which the cluster is bootstrapped. Servers keep it in case all of them lose their Raft
	// log.
	Authority *Authority `json:",omitempty"`
	Founding  []byte     `json:",omitempty"` // bootstrap secret of the initial servers; see Founding

	Passive bool `json:",omitempty"` // a passive cluster has issued these keys
}

// Clear is the extent to which a member still uses plaintext connections while an open cluster is being secured.
type Clear int

// Values of Clear.
const (
	ClearRefused Clear = iota
	ClearHeard         // accepts plaintext: others may not know yet that all nodes have keys
	ClearSpoken        // also sends plaintext: others may not have keys yet
)

// File is the name of the file in the data directory in which an agent stores its keys.
const File = "trust.json"

// gossipKeyBytes is the longest key length that memberlist accepts.
const gossipKeyBytes = 32

// Newcomer generates the keys of a node that has not joined yet and has no certificate.
func Newcomer(nodeID string) (*Member, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate the node key: %w", err)
	}
	m := &Member{NodeID: nodeID}
	web, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // browsers do not support Ed25519
	if err != nil {
		return nil, fmt.Errorf("generate the node's HTTPS key: %w", err)
	}
	if m.Key, err = x509.MarshalPKCS8PrivateKey(key); err != nil {
		return nil, fmt.Errorf("encode the node key: %w", err)
	}
	if m.WebKey, err = x509.MarshalPKCS8PrivateKey(web); err != nil {
		return nil, fmt.Errorf("encode the node's HTTPS key: %w", err)
	}
	return m, nil
}

// Founder generates the credentials of the first server of a new cluster, including the CA.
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

// NewGossipKey generates a gossip encryption key.
func NewGossipKey() ([]byte, error) {
	key := make([]byte, gossipKeyBytes)
	if _, err := rand.Read(key); err != nil {
		return nil, fmt.Errorf("generate the gossip key: %w", err)
	}
	return key, nil
}

// PublicKey returns the node's DER-encoded public key.
func (m *Member) PublicKey() ([]byte, error) {
	key, err := parseKey(m.Key)
	if err != nil {
		return nil, fmt.Errorf("read the node's key: %w", err)
	}
	return x509.MarshalPKIXPublicKey(key.Public())
}

// Has reports whether a data directory belongs to a member of a secure cluster.
func Has(dataDir string) bool {
	_, err := os.Stat(filepath.Join(dataDir, File))
	return err == nil
}

// Load reads the credentials in a data directory. It returns nil if there are none.
func Load(dataDir string) (*Member, error) {
	path := filepath.Join(dataDir, File)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // not being a member is not an error
	}
	if err != nil {
		return nil, fmt.Errorf("read the node's keys: %w", err)
	}
	m := &Member{}
	if err := json.Unmarshal(data, m); err != nil || len(m.Certificate) == 0 {
		return nil, fmt.Errorf("%s is corrupt; move it away and rejoin the cluster with `drover join`", path)
	}
	return m, nil
}

// Encode returns the contents of the member's credentials file.
func (m *Member) Encode() ([]byte, error) {
	data, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("encode the node's keys: %w", err)
	}
	return append(data, '\n'), nil
}
