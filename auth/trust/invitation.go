package trust

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
)

// Invitation lets a new node join a cluster. It authenticates the node to the cluster and pins the cluster's CA.
type Invitation struct {
	ID        string // identifies the invitation in lists
	Secret    []byte
	Authority []byte // SHA-256 of the cluster CA's public key
}

const (
	tokenPrefix = "dj1-"
	idBytes     = 4
	secretBytes = 16
	sumBytes    = 2
	tokenBytes  = idBytes + secretBytes + sha256.Size + sumBytes
)

// NewInvitation generates an invitation to the cluster whose CA has the given DER-encoded public key.
func NewInvitation(public []byte) (Invitation, error) {
	random := make([]byte, idBytes+secretBytes)
	if _, err := rand.Read(random); err != nil {
		return Invitation{}, fmt.Errorf("generate an invitation: %w", err)
	}
	sum := sha256.Sum256(public)
	return Invitation{ID: hex.EncodeToString(random[:idBytes]), Secret: random[idBytes:], Authority: sum[:]}, nil
}

// Token encodes the invitation as a join token.
func (i Invitation) Token() string {
	id, _ := hex.DecodeString(i.ID) // always valid hex
	data := append(append(id, i.Secret...), i.Authority...)
	sum := crc32.ChecksumIEEE(data)
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(data, byte(sum>>8), byte(sum)))
}

// SecretHash returns the hash of an invitation secret, which is what the cluster stores.
func SecretHash(secret []byte) string {
	sum := sha256.Sum256(secret)
	return hex.EncodeToString(sum[:])
}

// ParseToken parses a join token.
func ParseToken(text string) (Invitation, error) {
	const hint = "copy the whole line that `drover up` or `drover invite` printed"
	rest, ok := strings.CutPrefix(strings.TrimSpace(text), tokenPrefix)
	if !ok {
		return Invitation{}, fmt.Errorf("the token must start with %s: %s", tokenPrefix, hint)
	}
	data, err := base64.RawURLEncoding.DecodeString(rest)
	if err != nil || len(data) != tokenBytes {
		return Invitation{}, errors.New("the token is not complete: " + hint)
	}
	body := data[:tokenBytes-sumBytes]
	sum := data[tokenBytes-sumBytes:]
	if want := crc32.ChecksumIEEE(body); byte(want>>8) != sum[0] || byte(want) != sum[1] {
		return Invitation{}, errors.New("the token has an invalid checksum: " + hint)
	}
	return Invitation{ID: hex.EncodeToString(body[:idBytes]), Secret: body[idBytes : idBytes+secretBytes],
		Authority: body[idBytes+secretBytes:]}, nil
}
