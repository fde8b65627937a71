package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/values"
)

// maxReservedPorts limits the expansion of ranges such as "1-65535".
const maxReservedPorts = 65535

// set assigns a decoded value (see assign) to the key and records its origin.
func (k Key) set(c *Config, v any, from string) error {
	if err := assign(k.field(c), v); err != nil {
		return err
	}
	c.origin[k.Path] = from
	if _, key, ok := strings.Cut(k.Path, ".server_join."); ok { // messages use the canonical key
		c.origin["server."+key] = from
	}
	return nil
}

// setText assigns a value from the environment or a flag.
func (k Key) setText(c *Config, text, from string) error {
	switch k.field(c).(type) {
	case *[]string:
		return k.set(c, split(text), from)
	case *map[string]string:
		pairs := map[string]string{}
		for _, part := range split(text) {
			key, value, ok := strings.Cut(part, "=")
			if !ok || key == "" {
				return fmt.Errorf("%q is not key=value", part)
			}
			pairs[key] = value
		}
		return k.set(c, pairs, from)
	}
	return k.set(c, text, from)
}

// split splits a comma-separated list, trimming spaces and dropping empty elements.
func split(text string) []string {
	parts := []string{}
	for _, p := range strings.Split(text, ",") {
		if p = strings.TrimSpace(p); p != "" {
			parts = append(parts, p)
		}
	}
	return parts
}

// assign converts a decoded value to the type that field points to and stores it. Lists replace the old value, and maps
// are merged into it.
func assign(field, v any) error {
	switch f := field.(type) {
	case *string:
		return convertInto(f, v, values.String)
	case *bool:
		return convertInto(f, v, values.Bool)
	case *int:
		return convertInto(f, v, parseInt)
	case *mib:
		return convertInto(f, v, amount[mib](values.Memory()))
	case *mhz:
		return convertInto(f, v, amount[mhz](values.Frequency()))
	case *time.Duration:
		return convertInto(f, v, values.Duration)
	case *[]string:
		return convertInto(f, v, values.List)
	case *[]int:
		return convertInto(f, v, parsePorts)
	case *map[string]string:
		m, err := values.Map(v)
		if err == nil {
			merged := map[string]string{}
			maps.Copy(merged, *f)
			maps.Copy(merged, m)
			*f = merged
		}
		return err
	}
	return fmt.Errorf("cannot be set (%T)", field)
}

// convertInto converts v and stores the result if the conversion succeeds.
func convertInto[T any](to *T, v any, convert func(any) (T, error)) error {
	got, err := convert(v)
	if err == nil {
		*to = got
	}
	return err
}

func parseInt(v any) (int, error) {
	n, err := values.Int(v)
	return int(n), err
}

// mib and mhz are numbers that may be written with a unit.
type (
	mib int
	mhz int
)

func amount[T mib | mhz](m values.Measure) func(any) (T, error) {
	return func(v any) (T, error) {
		n, err := m.Parse(v)
		return T(n), err
	}
}

// parsePorts parses a port list such as "22,8000-8010", or a list of such strings.
func parsePorts(v any) ([]int, error) {
	const want = "ports such as \"22,8000-8010\""
	parts, err := values.List(v)
	if text, notList := values.String(v); notList == nil {
		parts, err = split(text), nil
	}
	if err != nil {
		return nil, fmt.Errorf("must be %s, not %s", want, values.Describe(v))
	}
	list := []int{}
	for _, part := range parts {
		first, last, isRange := strings.Cut(part, "-")
		low, err := strconv.Atoi(strings.TrimSpace(first))
		high := low
		if isRange && err == nil {
			high, err = strconv.Atoi(strings.TrimSpace(last))
		}
		if err != nil || low < 1 || high > 65535 || low > high {
			return nil, fmt.Errorf("must be %s, not %q", want, part)
		}
		for p := low; p <= high && len(list) < maxReservedPorts; p++ {
			list = append(list, p)
		}
	}
	slices.Sort(list)
	return slices.Compact(list), nil
}
