package varref

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Keys of Kubernetes Secrets cannot contain a colon.
const (
	// BinarySuffix ends the name of an item whose value is in base64.
	BinarySuffix = ":base64"
	// Placeholder is the only item of a variable without keys, because a variable must have an item.
	Placeholder = ":empty"
)

// IsText reports whether a value is UTF-8 without NUL bytes.
func IsText(value []byte) bool { return utf8.Valid(value) && bytes.IndexByte(value, 0) < 0 }

// EncodeItem returns the item that stores a key's value. Text, even if it is empty, is stored as is.
func EncodeItem(key string, value []byte) (name, text string) {
	if IsText(value) {
		return key, string(value)
	}
	return key + BinarySuffix, base64.StdEncoding.EncodeToString(value)
}

// DecodeItems returns the values of a variable's items by key. If a key has both forms, the text takes precedence.
func DecodeItems(items map[string]string) (map[string][]byte, error) {
	values := make(map[string][]byte, len(items))
	for name, text := range items {
		key, binary := strings.CutSuffix(name, BinarySuffix)
		_, hasText := items[key]

		switch {
		case name == Placeholder:
		case !binary:
			values[key] = []byte(text)
		case !hasText:
			value, err := base64.StdEncoding.DecodeString(text)
			if err != nil {
				return nil, fmt.Errorf("item %q: %w", name, err)
			}
			values[key] = value
		}
	}
	return values, nil
}
