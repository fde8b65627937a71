package taskconfig

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/internal/wording"
)

// reader decodes one value of a config block.
type reader func(v any) error

// into returns a reader that stores the result of convert in *to.
func into[T any](to *T, convert func(any) (T, error)) reader {
	return func(v any) (err error) { *to, err = convert(v); return err }
}

// maxList and maxText limit the size of one value. maxText is the kernel's limit for one argument.
const (
	maxList = 1000
	maxText = 128 << 10
)

// text decodes a string that is valid as a program argument.
func text(v any) (string, error) {
	s, err := values.String(v)
	switch {
	case err != nil:
		return "", err
	case len(s) > maxText:
		return "", fmt.Errorf("is longer than %d bytes", maxText)
	case strings.ContainsRune(s, 0):
		return "", errors.New("contains a NUL byte")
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
			return nil, fmt.Errorf("entry %d %w", i+1, err)
		}
	}
	return list, checkLength(len(list))
}

// textMap decodes a map, or its HCL block form, which is a list of maps.
func textMap(v any) (map[string]string, error) {
	if list, err := blocks(v); err == nil {
		merged := map[string]any{}
		for _, m := range list {
			maps.Copy(merged, m)
		}
		v = merged
	}
	m, err := values.Map(v)
	if err != nil {
		return nil, err
	}
	for _, k := range slices.Sorted(maps.Keys(m)) {
		if _, err := text(m[k]); err != nil {
			return nil, fmt.Errorf("key %q %w", k, err)
		}
	}
	return m, checkLength(len(m))
}

// number returns a decoder for integers from low to high.
func number(low, high int64) func(any) (int64, error) {
	return func(v any) (int64, error) {
		n, err := values.Int(v)
		if err == nil && (n < low || n > high) {
			err = fmt.Errorf("must be %d to %d, not %d", low, high, n)
		}
		return n, err
	}
}

// size decodes a number of bytes, or a string with a unit such as 64m or 1.5GiB.
func size(v any) (int64, error) {
	n, err := values.Bytes().Parse(v)
	if err == nil && n < 0 {
		err = errors.New("must not be negative")
	}
	return n, err
}

// oneOf returns a decoder that accepts only the given words.
func oneOf(words ...string) func(any) (string, error) {
	return func(v any) (string, error) {
		s, err := text(v)
		if err == nil && !slices.Contains(words, s) {
			err = fmt.Errorf("must be one of %s, not %q", quoted(words), values.Truncate(s))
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

// absolute decodes an absolute path, or "" for the default.
func absolute(v any) (string, error) {
	s, err := text(v)
	if err == nil && s != "" && !strings.HasPrefix(s, "/") {
		err = fmt.Errorf("must be an absolute path, not %q", values.Truncate(s))
	}
	return s, err
}

// timeout decodes a positive duration.
func timeout(v any) (time.Duration, error) {
	d, err := values.Duration(v)
	if err == nil && d <= 0 {
		err = errors.New("must be more than 0s")
	}
	return d, err
}

// entryError is an error in one entry of a list, or in one of several blocks.
type entryError struct {
	index int
	error
}

// problemsOf splits the error of a key into one problem per cause, with the entry's index in the key.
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

// readBlock decodes the attributes of a nested block.
func readBlock(block map[string]any, fields map[string]reader) error {
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(block)) {
		read, ok := fields[key]
		if !ok {
			errs = append(errs, unknownField(key, slices.Sorted(maps.Keys(fields))))
			continue
		}
		if block[key] == nil {
			continue
		}
		if err := read(block[key]); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", key, err))
		}
	}
	return errors.Join(errs...)
}

func unknownField(key string, known []string) error {
	if near := wording.Nearest(key, known); near != "" {
		return fmt.Errorf("unknown key %q; did you mean %q?", key, near)
	}
	return fmt.Errorf("unknown key %q; valid keys are %s", key, strings.Join(known, ", "))
}

// oneBlock returns a reader for a block that may appear only once.
func oneBlock(fields map[string]reader) reader {
	return func(v any) error {
		list, err := blocks(v)
		if err != nil {
			return err
		}
		switch len(list) {
		case 0:
			return nil
		case 1:
			return readBlock(list[0], fields)
		}
		return fmt.Errorf("must be one block, not %d", len(list))
	}
}

// blocks decodes a list of objects, as HCL and JSON produce, or a single object, which JSON also allows.
func blocks(v any) ([]map[string]any, error) {
	switch v := v.(type) {
	case map[string]any:
		return []map[string]any{v}, nil
	case []any:
		out := make([]map[string]any, len(v))
		for i, e := range v {
			var ok bool
			if out[i], ok = e.(map[string]any); !ok {
				return nil, fmt.Errorf("must be blocks; entry %d is %s", i+1, values.Describe(e))
			}
		}
		return out, checkLength(len(v))
	}
	return nil, fmt.Errorf("must be a block, not %s", values.Describe(v))
}

func checkLength(n int) error {
	if n > maxList {
		return fmt.Errorf("must have at most %d entries, not %d", maxList, n)
	}
	return nil
}
