package stabletext

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/idna"
	"golang.org/x/text/unicode/rangetable"
)

// version is a version of Unicode that is not newer than the toolchain's.
type version string

const pinned version = "17.0.0"

// has reports whether the version has assigned a code point.
func (v version) has(r rune) bool {
	return r <= unicode.MaxASCII || unicode.Is(rangetable.Assigned(string(v)), r)
}

func (v version) lacks(r rune) bool { return !v.has(r) }

// ToLower is strings.ToLower as of Unicode 17.
func ToLower(s string) string { return pinned.mapCase(s, unicode.ToLower) }

// ToUpper is strings.ToUpper as of Unicode 17.
func ToUpper(s string) string { return pinned.mapCase(s, unicode.ToUpper) }

// mapCase relies on the stability of case pairs: a new pair has at least one new character.
func (v version) mapCase(s string, convert func(rune) rune) string {
	return strings.Map(func(r rune) rune {
		if other := convert(r); other != r && v.has(r) && v.has(other) {
			return other
		}
		return r
	}, s)
}

// EqualFold is strings.EqualFold as of Unicode 17.
func EqualFold(s, t string) bool { return pinned.equalFold(s, t) }

func (v version) equalFold(s, t string) bool {
	if !strings.EqualFold(s, t) {
		return false
	}

	for _, a := range s {
		b, size := utf8.DecodeRuneInString(t)
		t = t[size:]
		if a != b && (v.lacks(a) || v.lacks(b)) {
			return false
		}
	}
	return true
}

// HostToASCII converts an internationalized host name to Punycode, like idna.Lookup as of Unicode 17.
func HostToASCII(name string) (string, error) { return pinned.hostToASCII(name) }

func (v version) hostToASCII(name string) (string, error) {
	ascii, err := idna.Lookup.ToASCII(name)
	if err != nil {
		return "", err
	}

	// Labels that were already in Punycode, and mapped characters, appear only in the decoded form.
	decoded, err := idna.Punycode.ToUnicode(ascii)
	if err != nil {
		return "", err
	}
	if strings.ContainsFunc(name+decoded, v.lacks) {
		return "", fmt.Errorf("it has a character that is newer than Unicode %s", v)
	}
	return ascii, nil
}
