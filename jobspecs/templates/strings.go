package templates

import (
	"bytes"
	"crypto/hmac"
	"crypto/md5" // for names and checksums that people have
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/BurntSushi/toml"
	"go.yaml.in/yaml/v2" // as in Nomad; v3 indents differently and reads yes and no as strings
	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

// stringFuncs returns the string functions. The piped operand is the last argument.
func stringFuncs() map[string]any {
	return map[string]any{
		"toLower":    strings.ToLower,
		"toUpper":    strings.ToUpper,
		"toTitle":    func(s string) string { return cases.Title(language.Und, cases.NoLower).String(s) },
		"trim":       func(cut, s string) string { return strings.Trim(s, cut) },
		"trimPrefix": func(prefix, s string) string { return strings.TrimPrefix(s, prefix) },
		"trimSuffix": func(suffix, s string) string { return strings.TrimSuffix(s, suffix) },
		"trimSpace":  strings.TrimSpace,
		"replaceAll": func(old, repl, s string) string { return strings.ReplaceAll(s, old, repl) },
		"join":       func(sep string, list any) (string, error) { return join(sep, list) },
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
		"regexReplaceAll": func(pattern, repl, s string) (string, error) {
			re, err := regexp.Compile(pattern)
			if err != nil {
				return "", err
			}
			return re.ReplaceAllString(s, repl), nil
		},
		"timestamp": func(layout ...string) string { return timestamp(time.Now().UTC(), layout...) },
		"sha256Hex": func(s string) string { sum := sha256.Sum256([]byte(s)); return hex.EncodeToString(sum[:]) },
		"md5sum":    func(s string) string { return fmt.Sprintf("%x", md5.Sum([]byte(s))) },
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

func join(sep string, list any) (string, error) {
	all, err := elements(list)
	words := make([]string, len(all))
	for i, v := range all {
		words[i] = fmt.Sprint(v)
	}
	return strings.Join(words, sep), err
}

func split(sep, s string) []string {
	if s = strings.TrimSpace(s); s == "" {
		return []string{}
	}
	return strings.Split(s, sep)
}

func splitToMap(sep, kvSep, s string) map[string]string {
	all := map[string]string{}
	for _, pair := range split(sep, s) {
		if k, v, ok := strings.Cut(pair, kvSep); ok {
			all[k] = v
		}
	}
	return all
}

// indent prefixes every non-empty line with n spaces.
func indent(n int, s string) string {
	var b strings.Builder
	for line := range strings.Lines(s) {
		if line != "\n" {
			b.WriteString(strings.Repeat(" ", n))
		}
		b.WriteString(line)
	}
	return b.String()
}

// encodingFuncs returns the functions that encode and decode data formats.
func encodingFuncs() map[string]any {
	base64Decoder := func(e *base64.Encoding) any {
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
		"base64Decode":          base64Decoder(base64.StdEncoding),
		"base64URLEncode":       func(s string) string { return base64.URLEncoding.EncodeToString([]byte(s)) },
		"base64URLDecode":       base64Decoder(base64.URLEncoding),
		"droverGunzip":          gunzip,
		"toJSON":                toJSON(true, ""),
		"toJSONPretty":          toJSON(true, "  "),
		"toUnescapedJSON":       toJSON(false, ""),
		"toUnescapedJSONPretty": toJSON(false, "  "),
		"toYAML":                func(v any) (string, error) { return trimmed(yaml.Marshal(v)) },
		"toTOML":                func(v any) (string, error) { return trimmed(toml.Marshal(v)) },
		"parseJSON":             func(s string) (any, error) { return decode(json.Unmarshal, s) },
		"parseYAML":             parseYAML,
		"parseBool":             zeroIfEmpty(strconv.ParseBool),
		"parseInt":              zeroIfEmpty(func(s string) (int64, error) { return strconv.ParseInt(s, 10, 64) }),
		"parseUint":             zeroIfEmpty(func(s string) (uint64, error) { return strconv.ParseUint(s, 10, 64) }),
		"parseFloat":            zeroIfEmpty(func(s string) (float64, error) { return strconv.ParseFloat(s, 64) }),
	}
}

func trimmed(text []byte, err error) (string, error) { return strings.TrimSpace(string(text)), err }

func parseYAML(s string) (any, error) {
	v, err := decode(yaml.Unmarshal, s)
	return withStringKeys(v), err
}

// withStringKeys converts the maps in a YAML document to the type that JSON and the map functions need, unless they
// have keys that are not strings.
func withStringKeys(v any) any {
	switch v := v.(type) {
	case []any:
		for i := range v {
			v[i] = withStringKeys(v[i])
		}
	case map[any]any:
		converted := make(map[string]any, len(v))
		for key := range v {
			v[key] = withStringKeys(v[key])
			if name, ok := key.(string); ok {
				converted[name] = v[key]
			}
		}
		if len(converted) == len(v) {
			return converted
		}
	}
	return v
}

// decode unmarshals s. An empty string yields an empty map, so that a template can still index the result.
func decode(unmarshal func([]byte, any) error, s string) (any, error) {
	if s == "" {
		return map[string]any{}, nil
	}
	var v any
	err := unmarshal([]byte(s), &v)
	return v, err
}

// zeroIfEmpty wraps a parse function to return the zero value for an empty string.
func zeroIfEmpty[T any](parse func(string) (T, error)) func(string) (T, error) {
	return func(s string) (T, error) {
		if s == "" {
			var zero T
			return zero, nil
		}
		return parse(s)
	}
}
