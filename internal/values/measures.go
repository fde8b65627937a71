package values

import (
	"errors"
	"fmt"
	"math/big"
	"strings"
)

// Measure is a kind of quantity, with a base unit and the unit suffixes that it accepts.
type Measure struct {
	Unit       string // base unit, used for bare numbers and for results
	units      []unit
	ignoreCase bool   // whether suffixes are case-insensitive
	hint       string // suggested suffixes, for error messages
}

// unit is a unit suffix, with its space-separated spellings. One such unit equals num/den base units.
type unit struct {
	names    string
	num, den int64
}

// Memory returns the Measure for memory, in MiB. Suffixes have their standard meaning: MiB is a power of 1024, while MB
// and M are powers of 1000.
func Memory() Measure {
	return Measure{
		Unit:       "MiB",
		ignoreCase: true,
		hint:       "use MiB or GiB (powers of 1024), or MB or GB (powers of 1000)",
		units: []unit{
			{"B", 1, 1 << 20},
			{"KiB Ki", 1, 1 << 10}, {"MiB Mi", 1, 1}, {"GiB Gi", 1 << 10, 1}, {"TiB Ti", 1 << 20, 1},
			{"kB K", 1e3, 1 << 20}, {"MB M", 1e6, 1 << 20}, {"GB G", 1e9, 1 << 20}, {"TB T", 1e12, 1 << 20},
		},
	}
}

// Bytes returns the Measure for sizes in bytes. As in Docker, all suffixes are powers of 1024.
func Bytes() Measure {
	return Measure{
		Unit:       "bytes",
		ignoreCase: true,
		hint:       "use k, m or g (powers of 1024)",
		units:      []unit{{"b", 1, 1}, {"k kb kib", 1 << 10, 1}, {"m mb mib", 1 << 20, 1}, {"g gb gib", 1 << 30, 1}},
	}
}

// Frequency returns the Measure for CPU frequency, in MHz.
func Frequency() Measure {
	return Measure{
		Unit:       "MHz",
		ignoreCase: true,
		hint:       "use MHz, GHz, or m for millicores",
		units:      []unit{{"MHz", 1, 1}, {"GHz", 1000, 1}},
	}
}

// MilliCores returns the Measure for thousandths of a CPU core.
func MilliCores() Measure {
	return Measure{Unit: "millicores", hint: "use m", units: []unit{{"m", 1, 1}}}
}

// maxAmount is the largest number up to which a float64, and so any JSON parser, represents all integers exactly.
const maxAmount = 1 << 53

const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

// Parse converts v to base units. It accepts an integer, or a string with a number and a unit suffix. The result is
// rounded up, so that it is never less than requested.
func (m Measure) Parse(v any) (int64, error) {
	s, ok := v.(string)
	s = strings.TrimSpace(s)
	digits := strings.TrimRight(s, letters)
	name := s[len(digits):]
	switch digits = strings.TrimSpace(digits); {
	case !ok:
		return toInt(v, "a whole number of "+m.Unit)
	case name == "" || digits == "":
		return toInt(s, "a whole number of "+m.Unit)
	}
	u, err := m.lookupUnit(name)
	if err != nil {
		return 0, err
	}
	n, ok := parseDecimal(digits)
	if !ok {
		return 0, fmt.Errorf("must be a number of %s, or a number with a unit, not %q", m.Unit, Truncate(s))
	}
	n.Mul(n, big.NewRat(u.num, u.den))
	ceil := new(big.Int).Add(n.Num(), new(big.Int).Sub(n.Denom(), big.NewInt(1)))
	ceil.Div(ceil, n.Denom())
	if !ceil.IsInt64() || ceil.Int64() > maxAmount {
		return 0, errors.New("is too large")
	}
	return ceil.Int64(), nil
}

// parseDecimal parses digits with an optional decimal point. It rejects exponents, with which big.Rat could exhaust
// memory.
func parseDecimal(s string) (*big.Rat, bool) {
	if len(s) > maxDigits || strings.Trim(s, ".0123456789") != "" {
		return nil, false
	}
	return new(big.Rat).SetString(s)
}

// lookupUnit returns the unit with the given name.
func (m Measure) lookupUnit(name string) (unit, error) {
	for _, u := range m.units {
		for _, known := range strings.Fields(u.names) {
			if name == known || m.ignoreCase && strings.EqualFold(name, known) {
				return u, nil
			}
		}
	}
	return unit{}, fmt.Errorf("has unknown unit %q; %s", Truncate(name), m.hint)
}
