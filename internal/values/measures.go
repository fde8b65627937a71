package values

import (
	"errors"
	"fmt"
	"math/big"
	"strings"
)

// Measure is what an amount is counted in, and the other units that may stand behind a number.
type Measure struct {
	Unit    string // of a bare number and of the result
	units   []unit
	anyCase bool   // upper and lower case of units are the same
	hint    string // which units to write, for messages
}

// unit is the names of a unit and how many of the measure's own it is: times ÷ per.
type unit struct {
	names      string
	times, per int64
}

// Memory counts MiB. Units are the standard's: MiB in 1024s, MB and M in 1000s.
func Memory() Measure {
	return Measure{
		Unit:    "MiB",
		anyCase: true,
		hint:    "write MiB, GiB (1024s) or MB, GB (1000s)",
		units: []unit{
			{"B", 1, 1 << 20},
			{"KiB Ki", 1, 1 << 10}, {"MiB Mi", 1, 1}, {"GiB Gi", 1 << 10, 1}, {"TiB Ti", 1 << 20, 1},
			{"kB K", 1e3, 1 << 20}, {"MB M", 1e6, 1 << 20}, {"GB G", 1e9, 1 << 20}, {"TB T", 1e12, 1 << 20},
		},
	}
}

// Bytes counts bytes with the units of Docker, which are all in 1024s.
func Bytes() Measure {
	return Measure{
		Unit:    "bytes",
		anyCase: true,
		hint:    "write k, m or g (1024s)",
		units:   []unit{{"b", 1, 1}, {"k kb kib", 1 << 10, 1}, {"m mb mib", 1 << 20, 1}, {"g gb gib", 1 << 30, 1}},
	}
}

// Frequency counts MHz.
func Frequency() Measure {
	return Measure{
		Unit:    "MHz",
		anyCase: true,
		hint:    "write MHz, GHz or, for thousandths of a core, m",
		units:   []unit{{"MHz", 1, 1}, {"GHz", 1000, 1}},
	}
}

// MilliCores counts thousandths of a core.
func MilliCores() Measure {
	return Measure{Unit: "thousandths of a core", hint: "write m", units: []unit{{"m", 1, 1}}}
}

// maxAmount is the largest number up to which JSON readers hold all whole ones.
const maxAmount = 1 << 53

const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

// Read takes whole numbers of the measure's unit, and text of a number with a unit. The result is rounded up, so that
// nobody gets less than was asked for.
func (m Measure) Read(v any) (int64, error) {
	s, ok := v.(string)
	s = strings.TrimSpace(s)
	digits := strings.TrimRight(s, letters)
	name := s[len(digits):]
	switch digits = strings.TrimSpace(digits); {
	case !ok:
		return whole(v, "a whole number of "+m.Unit)
	case name == "" || digits == "":
		return whole(s, "a whole number of "+m.Unit)
	}
	u, err := m.find(name)
	if err != nil {
		return 0, err
	}
	n, ok := decimal(digits)
	if !ok {
		return 0, fmt.Errorf("must be a number of %s, or a number with a unit, not %q", m.Unit, Short(s))
	}
	n.Mul(n, big.NewRat(u.times, u.per))
	up := new(big.Int).Add(n.Num(), new(big.Int).Sub(n.Denom(), big.NewInt(1)))
	up.Div(up, n.Denom())
	if !up.IsInt64() || up.Int64() > maxAmount {
		return 0, errors.New("is too large")
	}
	return up.Int64(), nil
}

// decimal reads digits with or without a point. The library's parser alone would take exponents that fill the memory.
func decimal(s string) (*big.Rat, bool) {
	if len(s) > maxDigits || strings.Trim(s, ".0123456789") != "" {
		return nil, false
	}
	return new(big.Rat).SetString(s)
}

// find returns the unit of a name.
func (m Measure) find(name string) (unit, error) {
	for _, u := range m.units {
		for _, known := range strings.Fields(u.names) {
			if name == known || m.anyCase && strings.EqualFold(name, known) {
				return u, nil
			}
		}
	}
	return unit{}, fmt.Errorf("has the unknown unit %q; %s", Short(name), m.hint)
}
