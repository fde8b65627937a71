package identity

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/drover-io/drover/state"
)

// Algorithm is the signature algorithm of all tokens. It is the one that every OpenID Connect verifier supports.
const Algorithm = string(jose.RS256)

const keyBits = 2048

// NewKey generates a value for state.DataKey.SigningKey.
func NewKey() ([]byte, error) {
	key, err := rsa.GenerateKey(rand.Reader, keyBits)
	if err != nil {
		return nil, fmt.Errorf("generate a signing key: %w", err)
	}
	return x509.MarshalPKCS8PrivateKey(key)
}

// Keys signs and verifies tokens. It caches parsed keys. The zero value is ready to use, and safe for concurrent use.
type Keys struct {
	parsed sync.Map // *rsa.PrivateKey by the random ID of its data key
}

func (k *Keys) private(row *state.DataKey) (*rsa.PrivateKey, error) {
	value, ok := k.parsed.Load(row.ID)
	if !ok {
		var err error
		if value, err = x509.ParsePKCS8PrivateKey(row.SigningKey); err != nil {
			return nil, fmt.Errorf("parse signing key %s: %w", row.ID, err)
		}
		k.parsed.Store(row.ID, value)
	}
	key, ok := value.(*rsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("signing key %s is not an RSA key", row.ID)
	}
	return key, nil
}

// Public returns the public part of a signing key.
func (k *Keys) Public(row *state.DataKey) (*rsa.PublicKey, error) {
	key, err := k.private(row)
	if err != nil {
		return nil, err
	}
	return &key.PublicKey, nil
}

// Sign returns a token with the given claims.
func (k *Keys) Sign(row *state.DataKey, claims *Claims) (string, error) {
	key, err := k.private(row)
	if err != nil {
		return "", err
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: key, KeyID: row.ID}},
		(&jose.SignerOptions{}).WithType("JWT"))
	if err != nil {
		return "", fmt.Errorf("use signing key %s: %w", row.ID, err)
	}
	return jwt.Signed(signer).Claims(claims).Serialize()
}

// Verify returns the claims of a token that one of the cluster's keys has signed. It does not check the claims. Its
// errors do not quote the token.
func (k *Keys) Verify(snap *state.Snapshot, token string) (*Claims, error) {
	parsed, err := jwt.ParseSigned(token, []jose.SignatureAlgorithm{jose.RS256})
	if err != nil {
		return nil, errors.New("it is malformed or not signed with " + Algorithm)
	}
	row := snap.DataKey(parsed.Headers[0].KeyID)
	if row == nil || len(row.SigningKey) == 0 {
		return nil, errors.New("its signing key is retired or belongs to another cluster")
	}
	key, err := k.Public(row)
	if err != nil {
		return nil, err
	}
	claims := &Claims{}
	if parsed.Claims(key, claims) != nil {
		return nil, errors.New("its signature is wrong")
	}
	return claims, nil
}
