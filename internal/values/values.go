package values

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
)

// String converts a string, number or boolean to a string.
func String(v any) (string, error) {
	switch v := v.(type) {
	case string:
		return v, nil
	case bool:
		return strconv.FormatBool(v), nil
	}
	n, ok := toNumber(v)
	switch {
	case !ok:
		return "", fmt.Errorf("must be a string, not %s", Describe(v))
	case !Finite(n):
		return "", errors.New("is a number that is too large to convert to a string")
	}

	if i, _ := n.Int64(); n.IsInt() && i != 0 && i == int64(int32(i)) { // Text is much slower
		return strconv.FormatInt(i, 10), nil
	}
	if text, ok := shortDecimal(n); ok {
		return text, nil
	}
	return n.Text('f', -1), nil
}

// shortDecimal formats a number of high precision if the digits of a float64 identify it.
func shortDecimal(n *big.Float) (text string, ok bool) {
	f, _ := n.Float64()
	text = strconv.FormatFloat(f, 'f', -1, 64)
	parsed, _, err := big.ParseFloat(text, 10, n.Prec(), big.ToNearestEven)
	return text, err == nil && n.Prec() > 64 && parsed.Cmp(n) == 0
}

// Bool converts a boolean, "true" or "false" to a bool. It also accepts "1" and "0", which are common in environment
// variables.
func Bool(v any) (bool, error) {
	switch v {
	case true, "true", "1":
		return true, nil
	case false, "false", "0":
		return false, nil
	}
	return false, fmt.Errorf("must be true or false, not %s", Describe(v))
}

// Int converts an integer, or a string that contains one, to an int64.
func Int(v any) (int64, error) { return toInt(v, "a whole number") }

// toInt is like Whole, with want describing the expected value in errors.
func toInt(v any, want string) (int64, error) {
	n, ok := toNumber(v)
	if s, isText := v.(string); isText {
		f, _, err := big.ParseFloat(strings.TrimSpace(s), 10, 128, big.ToNearestEven)
		n, ok = f, err == nil && Finite(f)
	}
	if !ok || Finite(n) && !n.IsInt() {
		return 0, fmt.Errorf("must be %s, not %s", want, Describe(v))
	}
	if i, accuracy := n.Int64(); accuracy == big.Exact {
		return i, nil
	}
	return 0, errors.New("is too large")
}

// minBareDuration is the smallest bare number that is accepted as nanoseconds, which is how programs encode durations.
// A smaller number was probably meant as seconds or milliseconds.
const minBareDuration = 10 * time.Millisecond

// Duration converts a string such as "1h30m", or an integer number of nanoseconds, to a duration. It rejects nonzero
// numbers below minBareDuration.
func Duration(v any) (time.Duration, error) {
	const want = `a duration such as "30s"`
	s, ok := v.(string)
	if !ok {
		n, err := toInt(v, want)
		if d := time.Duration(n); err != nil || d == 0 || d.Abs() >= minBareDuration {
			return d, err
		}
		return 0, fmt.Errorf(`has no unit; did you mean "%ds"?`, n)
	}
	d, err := time.ParseDuration(s)
	if err == nil {
		return d, nil
	}
	if _, err := strconv.ParseFloat(strings.TrimSpace(s), 64); err == nil {
		return 0, fmt.Errorf("has no unit; did you mean %q?", Truncate(strings.TrimSpace(s))+"s")
	}
	if suggestion := suggestDuration(s); suggestion != "" {
		return 0, fmt.Errorf("must be %s, not %q; did you mean %q?", want, Truncate(s), suggestion)
	}
	return 0, fmt.Errorf("must be %s, not %q", want, Truncate(s))
}

// suggestDuration converts an informal duration to Go syntax, such as "1d" to "24h" or "5 minutes" to "5m". It returns
// "" if s is not a number followed by a time unit.
func suggestDuration(s string) string {
	s = strings.ToLower(strings.TrimSpace(s))
	digits := strings.TrimRight(s, letters+" ")
	n, err := strconv.Atoi(digits)
	if err != nil || n < 0 || n > 1e6 {
		return ""
	}
	switch unit := strings.TrimSpace(s[len(digits):]); unit {
	case "ms", "msec", "millis", "millisecond", "milliseconds":
		return digits + "ms"
	case "s", "sec", "secs", "second", "seconds":
		return digits + "s"
	case "m", "min", "mins", "minute", "minutes":
		return digits + "m"
	case "h", "hr", "hrs", "hour", "hours":
		return digits + "h"
	case "d", "day", "days":
		return strconv.Itoa(24*n) + "h"
	case "w", "week", "weeks":
		return strconv.Itoa(7*24*n) + "h"
	}
	return ""
}

// List converts a list to strings, applying Text to each element.
func List(v any) ([]string, error) {
	var list []any
	switch v := v.(type) {
	case []string:
		return v, nil
	case []any:
		list = v
	default:
		return nil, fmt.Errorf("must be a list of strings, not %s", Describe(v))
	}
	out := make([]string, len(list))
	for i, e := range list {
		s, err := String(e)
		if err != nil {
			return nil, fmt.Errorf("must be a list of strings; element %d %w", i+1, err)
		}
		out[i] = s
	}
	return out, nil
}

// Map converts a map to strings, applying Text to each value. Keys with null values are omitted.
func Map(v any) (map[string]string, error) {
	var m map[string]any
	switch v := v.(type) {
	case map[string]string:
		return v, nil
	case map[string]any:
		m = v
	default:
		return nil, fmt.Errorf("must be a map of strings, not %s", Describe(v))
	}
	out := make(map[string]string, len(m))
	var others []string
	for k, value := range m {
		if s, ok := value.(string); ok {
			out[k] = s
		} else if value != nil {
			others = append(others, k)
		}
	}

	slices.Sort(others) // for a stable error
	for _, k := range others {
		s, err := String(m[k])
		if err != nil {
			return nil, fmt.Errorf("key %q %w", Truncate(k), err)
		}
		out[k] = s
	}
	return out, nil
}

// JSON converts the numbers in v to float64, as encoding/json would decode them. It modifies lists and maps in place.
func JSON(v any) (any, error) {
	var err error
	switch v := v.(type) {
	case *big.Float:
		n, _ := v.Float64()
		if !Finite(v) || v.IsInt() && !sameInteger(n, v) {
			return nil, errors.New("contains a number that cannot be represented exactly in JSON; write it as a string")
		}
		return n, nil
	case []any:
		for i := range v {
			if v[i], err = JSON(v[i]); err != nil {
				return nil, err
			}
		}
	case map[string]any:
		for k := range v {
			if v[k], err = JSON(v[k]); err != nil {
				return nil, err
			}
		}
	}
	return v, nil
}

// sameInteger reports whether the shortest decimal representation of f equals v.
func sameInteger(f float64, v *big.Float) bool {
	parsed, _, err := big.ParseFloat(strconv.FormatFloat(f, 'f', -1, 64), 10, v.Prec(), big.ToNearestEven)
	return err == nil && parsed.Cmp(v) == 0
}

// toNumber returns v as a *big.Float if it has a numeric type. It does not parse strings.
func toNumber(v any) (*big.Float, bool) {
	switch v := v.(type) {
	case *big.Float:
		return v, true
	case int:
		return new(big.Float).SetInt64(int64(v)), true
	case int64:
		return new(big.Float).SetInt64(v), true
	case float64:
		if !math.IsNaN(v) {
			return big.NewFloat(v), true
		}
	case json.Number:
		n, err := ParseNumber(string(v))
		return n, err == nil
	}
	return nil, false
}

// ParseNumber parses a JSON number. It rejects numbers that would take too much memory or time to format.
func ParseNumber(s string) (*big.Float, error) {
	if len(s) > maxDigits {
		return nil, errors.New("the number has too many digits")
	}
	const precision = 512
	if i, err := strconv.ParseInt(s, 10, 64); err == nil && s[0] != '-' { // "-0" keeps its sign below
		return new(big.Float).SetPrec(precision).SetInt64(i), nil
	}
	n, _, err := big.ParseFloat(s, 10, precision, big.ToNearestEven)
	if err != nil || !Finite(n) {
		return nil, fmt.Errorf("the number %s is out of range", Truncate(s))
	}
	return n, nil
}

const maxDigits = 400 // enough for any float64

// Finite reports whether n is within the range of float64, which limits its number of digits.
func Finite(n *big.Float) bool {
	if _, accuracy := n.Int64(); accuracy == big.Exact && n.IsInt() {
		return true
	}
	f, _ := n.Float64()
	return n.Sign() == 0 || f != 0 && !math.IsInf(f, 0)
}

// Describe formats a value for an error message. Strings, numbers and booleans are shown literally; other values are
// described by their type.
func Describe(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case string:
		return strconv.Quote(Truncate(v))
	case bool:
		return strconv.FormatBool(v)
	case []any, []string, []map[string]any:
		return "a list"
	}
	if _, ok := toNumber(v); !ok {
		return "a map"
	}
	if s, err := String(v); err == nil {
		return Truncate(s)
	}
	return "a number"
}

// Truncate truncates s for use in an error message.
func Truncate(s string) string {
	const maxRunes = 40
	if r := []rune(s); len(r) > maxRunes {
		return string(r[:maxRunes]) + "…"
	}
	return s
}
