package sops

import (
	"fmt"

	"filippo.io/age"
)

// GenerateKey returns a new age identity (AGE-SECRET-KEY-1…), which is secret, and its recipient (age1…).
func GenerateKey() (identity, recipient string, err error) {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return "", "", fmt.Errorf("generate an age key: %w", err)
	}
	return key.String(), key.Recipient().String(), nil
}
