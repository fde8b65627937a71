package redact

import (
	"encoding/base64"
	"encoding/json"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

var (
	jsonValue   = regexp.MustCompile(`:\s*("(?:[^"\\]|\\.)*")`)
	urlPassword = regexp.MustCompile(`://[^/:@\s]*:([^/\s]+)@`)
	assignment  = regexp.MustCompile(`(?m)^(?:export )?\w+=["']?(.*?)["']?\r?$`)
)

// forms returns the strings that would reveal a secret: the secret and its parts, each in the encodings that programs
// commonly use.
func forms(secret string) (all []string) {
	if len(secret) < minLength {
		return nil
	}
	all = append(all, base64.RawStdEncoding.EncodeToString([]byte(secret)))
	for _, part := range parts(secret) {
		if len(part) < minLength {
			continue
		}
		encoded, _ := json.Marshal(part) // never fails
		all = append(all, part, unquoted(strconv.Quote(part)), unquoted(string(encoded)), url.QueryEscape(part),
			url.PathEscape(part))
	}
	return all
}

// parts returns a secret and the parts that a program may extract from it: lines, values in JSON and environment files,
// and passwords in URLs.
func parts(secret string) []string {
	all := []string{secret}
	for line := range strings.Lines(secret) {
		all = append(all, strings.TrimSpace(line))
	}
	for _, m := range jsonValue.FindAllStringSubmatch(secret, -1) {
		var value string
		if json.Unmarshal([]byte(m[1]), &value) == nil {
			all = append(all, value)
		}
	}
	for _, pattern := range []*regexp.Regexp{urlPassword, assignment} {
		for _, m := range pattern.FindAllStringSubmatch(secret, -1) {
			all = append(all, m[1])
		}
	}
	return all
}

func unquoted(quoted string) string { return quoted[1 : len(quoted)-1] }
