package sources

import (
	"crypto/md5"  // what a publisher offers is not our choice
	"crypto/sha1" // the same
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// Checksum is the expected checksum of a file.
type Checksum struct {
	Type string // md5, sha1, sha256 or sha512
	Sum  string // lower-case hexadecimal
	List string // URL of a checksum file, used instead of Type and Sum
}

// IsZero reports whether no checksum is specified.
func (c Checksum) IsZero() bool { return c == Checksum{} }

// New returns a hash of the checksum's type.
func (c Checksum) New() hash.Hash {
	switch c.Type {
	case "md5":
		return md5.New()
	case "sha1":
		return sha1.New()
	case "sha512":
		return sha512.New()
	}
	return sha256.New()
}

// typeByLength maps the length of a hexadecimal sum to its checksum type.
var typeByLength = map[int]string{32: "md5", 40: "sha1", 64: "sha256", 128: "sha512"}

func parseChecksum(text string) (Checksum, error) {
	if text == "" {
		return Checksum{}, nil
	}
	kind, sum, typed := strings.Cut(text, ":")
	if !typed {
		kind, sum = "", text
	}
	if kind == "file" {
		if _, err := Parse(sum, nil); err != nil {
			return Checksum{}, fmt.Errorf("checksum: file: %w", err)
		}
		return Checksum{List: sum}, nil
	}
	sum = stabletext.ToLower(strings.TrimSpace(sum))
	if _, err := hex.DecodeString(sum); err != nil || typeByLength[len(sum)] == "" ||
		typed && typeByLength[len(sum)] != kind {
		return Checksum{}, fmt.Errorf("checksum must be sha256:, sha512:, sha1: or md5: followed by the full "+
			"hexadecimal sum, or file: followed by the URL of a checksum file, not %.200q", Redact(text))
	}
	return Checksum{Type: typeByLength[len(sum)], Sum: sum}, nil
}

// Find returns the checksum for name from a checksum file. It accepts the formats of sha256sum and similar tools: "sum
// name", "sum *name", "SHA256 (name) = sum", or a single sum without a name.
func Find(list, name string) (Checksum, error) {
	var unnamed []Checksum
	for line := range strings.Lines(list) {
		line = strings.TrimSpace(line)
		if head, sum, ok := strings.Cut(line, ") = "); ok {
			if _, file, ok := strings.Cut(head, " ("); ok {
				line = sum + " " + file
			}
		}
		sum, file, _ := strings.Cut(line, " ")
		c, err := parseChecksum(sum)
		if err != nil || c.IsZero() || c.List != "" {
			continue
		}
		file = strings.TrimPrefix(strings.TrimLeft(file, " \t*"), "./")
		if file == name {
			return c, nil
		}
		if file == "" {
			unnamed = append(unnamed, c)
		}
	}
	if len(unnamed) == 1 {
		return unnamed[0], nil
	}
	if len(unnamed) > 1 {
		return Checksum{}, errors.New("found multiple checksums without file names")
	}
	return Checksum{}, fmt.Errorf("no checksum found for %s", name)
}
