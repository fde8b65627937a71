package templates

import (
	"bytes"
	"crypto/hmac"
	"crypto/md5" //nolint:gosec // for names and checksums that people have
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v3"
	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// texts are functions of strings. What is usually piped into them comes last.
func texts() map[string]any {
	return map[string]any{
		"toLower":    strings.ToLower,
		"toUpper":    strings.ToUpper,
		"toTitle":    func(s string) string { return cases.Title(language.Und, cases.NoLower).String(s) },
		"trim":       func(cut, s string) string { return strings.Trim(s, cut) },
		"trimPrefix": func(prefix, s string) string { return strings.TrimPrefix(s, prefix) },
		"trimSuffix": func(suffix, s string) string { return strings.TrimSuffix(s, suffix) },
		"trimSpace":  strings.TrimSpace,
		"replaceAll": func(old, with, s string) string { return strings.ReplaceAll(s, old, with) },
		"join":       func(between string, list any) (string, error) { return join(between, list) },
		"split":      split,
		"splitToMap": splitToMap,
		"indent": func(n int, s string) (string, error) {
			if n < 0 || n > maxCount {
				return "", fmt.Errorf("cannot indent by %d", n)
			}
			return indent(n, s), nil
		},
		"regexMatch": func(pattern, s string) (bool, error) {
			re, err := regexp.Compile(pattern)
			return err == nil && re.MatchString(s), err
		},
		"regexReplaceAll": func(pattern, with, s string) (string, error) {
			re, err := regexp.Compile(pattern)
			if err != nil {
				return "", err
			}
			return re.ReplaceAllString(s, with), nil
		},
		"timestamp": func(layout ...string) string { return timestamp(time.Now().UTC(), layout...) },
		"sha256Hex": func(s string) string { sum := sha256.Sum256([]byte(s)); return hex.EncodeToString(sum[:]) },
		"md5sum":    func(s string) string { return fmt.Sprintf("%x", md5.Sum([]byte(s))) }, //nolint:gosec // see above
		"hmacSHA256Hex": func(message, key string) string {
			mac := hmac.New(sha256.New, []byte(key))
			mac.Write([]byte(message))
			return hex.EncodeToString(mac.Sum(nil))
		},
	}
}

func timestamp(now time.Time, layout ...string) string {
	switch {
	case len(layout) == 0:
		return now.Format(time.RFC3339)
	case layout[0] == "unix":
		return strconv.FormatInt(now.Unix(), 10)
	}
	return now.Format(layout[0])
}

func join(between string, list any) (string, error) {
	all, err := elements(list)
	words := make([]string, len(all))
	for i, v := range all {
		words[i] = fmt.Sprint(v)
	}
	return strings.Join(words, between), err
}

func split(at, s string) []string {
	if s = strings.TrimSpace(s); s == "" {
		return []string{}
	}
	return strings.Split(s, at)
}

func splitToMap(between, in, s string) map[string]string {
	all := map[string]string{}
	for _, pair := range split(between, s) {
		k, v, _ := strings.Cut(pair, in)
		all[k] = v
	}
	return all
}

// indent puts spaces before every line that is not empty.
func indent(n int, s string) string {
	var b strings.Builder
	for line := range strings.Lines(s) {
		if strings.TrimRight(line, "\r\n") != "" {
			b.WriteString(strings.Repeat(" ", n))
		}
		b.WriteString(line)
	}
	return b.String()
}

// codecs are functions that read and write formats.
func codecs() map[string]any {
	unbase := func(e *base64.Encoding) any {
		return func(s string) (string, error) { text, err := e.DecodeString(s); return string(text), err }
	}
	toJSON := func(escape bool, indent string) any {
		return func(v any) (string, error) {
			var b bytes.Buffer
			enc := json.NewEncoder(&b)
			enc.SetEscapeHTML(escape)
			enc.SetIndent("", indent)
			err := enc.Encode(v)
			return strings.TrimSpace(b.String()), err
		}
	}
	return map[string]any{
		"base64Encode":          func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) },
		"base64Decode":          unbase(base64.StdEncoding),
		"base64URLEncode":       func(s string) string { return base64.URLEncoding.EncodeToString([]byte(s)) },
		"base64URLDecode":       unbase(base64.URLEncoding),
		"toJSON":                toJSON(true, ""),
		"toJSONPretty":          toJSON(true, "  "),
		"toUnescapedJSON":       toJSON(false, ""),
		"toUnescapedJSONPretty": toJSON(false, "  "),
		"toYAML":                func(v any) (string, error) { return trimmed(yaml.Marshal(v)) },
		"toTOML":                func(v any) (string, error) { return trimmed(toml.Marshal(v)) },
		"parseJSON":             func(s string) (any, error) { return decode(json.Unmarshal, s) },
		"parseYAML":             func(s string) (any, error) { return decode(yaml.Unmarshal, s) },
		"parseBool":             parser(strconv.ParseBool),
		"parseInt":              parser(func(s string) (int64, error) { return strconv.ParseInt(s, 10, 64) }),
		"parseUint":             parser(func(s string) (uint64, error) { return strconv.ParseUint(s, 10, 64) }),
		"parseFloat":            parser(func(s string) (float64, error) { return strconv.ParseFloat(s, 64) }),
	}
}

func trimmed(text []byte, err error) (string, error) { return strings.TrimSpace(string(text)), err }

// decode reads a value. Nothing is an empty map, so that a template can look into it.
func decode(read func([]byte, any) error, s string) (any, error) {
	if s == "" {
		return map[string]any{}, nil
	}
	var v any
	err := read([]byte(s), &v)
	return v, err
}

// parser reads a value; nothing is the zero one.
func parser[T any](read func(string) (T, error)) func(string) (T, error) {
	return func(s string) (T, error) {
		if s == "" {
			var zero T
			return zero, nil
		}
		return read(s)
	}
}
