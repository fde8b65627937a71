package taskconfig

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/nearest"
	"github.com/drover-io/drover/internal/values"
)

// reader takes one value of a config block over, or says why not.
type reader func(v any) error

// into keeps what convert makes of a value.
func into[T any](to *T, convert func(any) (T, error)) reader {
	return func(v any) (err error) { *to, err = convert(v); return err }
}

// maxList and maxText bound what one value of a config block may be. The kernel takes no longer argument than maxText.
const (
	maxList = 1000
	maxText = 128 << 10
)

// text takes what can be an argument of a program.
func text(v any) (string, error) {
	s, err := values.Text(v)
	switch {
	case err != nil:
		return "", err
	case len(s) > maxText:
		return "", fmt.Errorf("is longer than %d bytes", maxText)
	case strings.ContainsRune(s, 0):
		return "", errors.New("holds a zero byte")
	}
	return s, nil
}

func texts(v any) ([]string, error) {
	list, err := values.List(v)
	if err != nil {
		return nil, err
	}
	for i, s := range list {
		if _, err := text(s); err != nil {
			return nil, fmt.Errorf("number %d %w", i+1, err)
		}
	}
	return list, checkLength(len(list))
}

// textMap takes a map, or the block that HCL makes of one: a list with one map.
func textMap(v any) (map[string]string, error) {
	if list, ok := v.([]any); ok && len(list) == 1 {
		v = list[0]
	}
	m, err := values.Map(v)
	if err != nil {
		return nil, err
	}
	for _, k := range sortedKeys(m) {
		if _, err := text(m[k]); err != nil {
			return nil, fmt.Errorf("key %q %w", k, err)
		}
	}
	return m, checkLength(len(m))
}

// number takes a whole number within bounds.
func number(low, high int64) func(any) (int64, error) {
	return func(v any) (int64, error) {
		n, err := values.Whole(v)
		if err == nil && (n < low || n > high) {
			err = fmt.Errorf("must be %d to %d, not %d", low, high, n)
		}
		return n, err
	}
}

// size takes bytes, or text with a unit: 64m, 1.5GiB.
func size(v any) (int64, error) {
	n, err := values.Bytes().Read(v)
	if err == nil && n < 0 {
		err = errors.New("may not be negative")
	}
	return n, err
}

// oneOf takes a word of a list.
func oneOf(words ...string) func(any) (string, error) {
	return func(v any) (string, error) {
		s, err := text(v)
		if err == nil && !slices.Contains(words, s) {
			err = fmt.Errorf("must be one of %s, not %q", quoted(words), values.Short(s))
		}
		return s, err
	}
}

func quoted(words []string) string {
	list := make([]string, len(words))
	for i, w := range words {
		list[i] = strconv.Quote(w)
	}
	return strings.Join(list, ", ")
}

// absolute takes a path.
func absolute(v any) (string, error) {
	s, err := text(v)
	if err == nil && !strings.HasPrefix(s, "/") {
		err = fmt.Errorf("must be an absolute path, not %q", values.Short(s))
	}
	return s, err
}

// timeout takes a duration that is not over at once.
func timeout(v any) (time.Duration, error) {
	d, err := values.Duration(v)
	if err == nil && d <= 0 {
		err = errors.New("must be more than 0s")
	}
	return d, err
}

// entryError is what is wrong with one entry of a list, or with one of several blocks.
type entryError struct {
	index int
	error
}

// problemsOf takes the error of a key apart: each thing that is wrong is a problem of its own, at its entry.
func problemsOf(key string, err error) []Problem {
	if all, ok := err.(interface{ Unwrap() []error }); ok {
		var list []Problem
		for _, e := range all.Unwrap() {
			list = append(list, problemsOf(key, e)...)
		}
		return list
	}
	if e, ok := err.(entryError); ok {
		return problemsOf(fmt.Sprintf("%s[%d]", key, e.index), e.error)
	}
	return []Problem{{Key: key, Text: strings.ReplaceAll(err.Error(), "\n", "; ")}}
}

// readBlock reads the attributes of a block within the config block.
func readBlock(block map[string]any, fields map[string]reader) error {
	var errs []error
	for _, key := range sortedKeys(block) {
		read, ok := fields[key]
		if !ok {
			errs = append(errs, unknownField(key, sortedKeys(fields)))
			continue
		}
		if err := read(block[key]); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", key, err))
		}
	}
	return errors.Join(errs...)
}

func unknownField(key string, known []string) error {
	if near := nearest.Name(key, known); near != "" {
		return fmt.Errorf("unknown key %q; did you mean %q?", key, near)
	}
	return fmt.Errorf("unknown key %q; known are %s", key, strings.Join(known, ", "))
}

// oneBlock takes a block that may be there once.
func oneBlock(fields map[string]reader) reader {
	return func(v any) error {
		list, err := blocks(v)
		if err != nil {
			return err
		}
		if len(list) != 1 {
			return fmt.Errorf("must be one block, not %d", len(list))
		}
		return readBlock(list[0], fields)
	}
}

// blocks takes blocks as HCL gives them (a list of objects), and as JSON does (that, or one object).
func blocks(v any) ([]map[string]any, error) {
	switch v := v.(type) {
	case map[string]any:
		return []map[string]any{v}, nil
	case []any:
		out := make([]map[string]any, len(v))
		for i, e := range v {
			var ok bool
			if out[i], ok = e.(map[string]any); !ok {
				return nil, fmt.Errorf("must be blocks; number %d is %s", i+1, values.Show(e))
			}
		}
		return out, checkLength(len(v))
	}
	return nil, fmt.Errorf("must be a block, not %s", values.Show(v))
}

func checkLength(n int) error {
	if n > maxList {
		return fmt.Errorf("may have %d entries, not %d", maxList, n)
	}
	return nil
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
