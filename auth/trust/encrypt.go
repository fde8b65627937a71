package trust

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"
)

// DataKeySize is the size in bytes of the keys that Seal and Open take.
const DataKeySize = 32

// Seal encrypts text with AES-256-GCM and a random nonce, using a key derived from dataKey and name. Open requires the
// same name, so one ciphertext cannot be substituted for another.
func Seal(dataKey []byte, name string, text []byte) ([]byte, error) {
	aead, err := newAEAD(dataKey, name)
	if err != nil {
		return nil, fmt.Errorf("encrypt: %w", err)
	}
	return aead.Seal(nil, nil, text, nil), nil
}

// Open decrypts the output of Seal.
func Open(dataKey []byte, name string, sealed []byte) ([]byte, error) {
	aead, err := newAEAD(dataKey, name)
	if err != nil {
		return nil, fmt.Errorf("decrypt: %w", err)
	}
	text, err := aead.Open(nil, nil, sealed, nil)
	if err != nil {
		return nil, fmt.Errorf("decrypt: the key is wrong or the data was altered: %w", err)
	}
	return text, nil
}

func newAEAD(dataKey []byte, name string) (cipher.AEAD, error) {
	if len(dataKey) != DataKeySize {
		return nil, fmt.Errorf("the key has %d bytes, not %d", len(dataKey), DataKeySize)
	}
	// The label is an input to key derivation and must not change.
	key, err := hkdf.Key(sha256.New, dataKey, nil, "drover seal 1\x00"+name, DataKeySize)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
