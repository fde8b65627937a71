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

// Invitation is what a newcomer is given: by which invitation it comes, that it may, and whom it may believe.
type Invitation struct {
	ID        string // which names it in lists
	Secret    []byte
	Authority []byte // SHA-256 of the public key of the cluster's authority
}

const (
	tokenPrefix = "dj1-"
	idBytes     = 4
	secretBytes = 16
	sumBytes    = 2
	tokenBytes  = idBytes + secretBytes + sha256.Size + sumBytes
)

// NewInvitation makes an invitation to the cluster of an authority, whose public key is given in DER.
func NewInvitation(public []byte) (Invitation, error) {
	random := make([]byte, idBytes+secretBytes)
	if _, err := rand.Read(random); err != nil {
		return Invitation{}, fmt.Errorf("make an invitation: %w", err)
	}
	sum := sha256.Sum256(public)
	return Invitation{ID: hex.EncodeToString(random[:idBytes]), Secret: random[idBytes:], Authority: sum[:]}, nil
}

// Token is the invitation as people pass it on.
func (i Invitation) Token() string {
	id, _ := hex.DecodeString(i.ID) // made by this package
	data := append(append(id, i.Secret...), i.Authority...)
	sum := crc32.ChecksumIEEE(data)
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(data, byte(sum>>8), byte(sum)))
}

// SecretHash is what the cluster keeps of a secret.
func SecretHash(secret []byte) string {
	sum := sha256.Sum256(secret)
	return hex.EncodeToString(sum[:])
}

// ParseToken reads an invitation that somebody was given.
func ParseToken(text string) (Invitation, error) {
	const next = "copy the whole line that `drover up` or `drover invite` printed"
	rest, ok := strings.CutPrefix(strings.TrimSpace(text), tokenPrefix)
	if !ok {
		return Invitation{}, fmt.Errorf("a token begins with %s: %s", tokenPrefix, next)
	}
	data, err := base64.RawURLEncoding.DecodeString(rest)
	if err != nil || len(data) != tokenBytes {
		return Invitation{}, errors.New("the token is not complete: " + next)
	}
	body := data[:tokenBytes-sumBytes]
	sum := data[tokenBytes-sumBytes:]
	if want := crc32.ChecksumIEEE(body); byte(want>>8) != sum[0] || byte(want) != sum[1] {
		return Invitation{}, errors.New("the token has a typing error: " + next)
	}
	return Invitation{ID: hex.EncodeToString(body[:idBytes]), Secret: body[idBytes : idBytes+secretBytes],
		Authority: body[idBytes+secretBytes:]}, nil
}
