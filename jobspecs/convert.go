package jobspecs

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// convert converts a plain value (see package values) to the field's type: string, int64, bool, []string,
// map[string]string, or any JSON value. The error text is meant to follow the field's name.
func (f *Field) convert(v any) (any, error) {
	switch f.Type {
	case TypeString:
		s, err := values.String(v)
		if err != nil {
			return nil, err
		}
		s = f.canonical(s)
		return s, f.checkAllowed(s)
	case TypeBool:
		return values.Bool(v)
	case TypeNumber:
		return f.checkRange(values.Int(v))
	case TypeDuration:
		d, err := values.Duration(v)
		return f.checkRange(int64(d), err)
	case TypeMiB:
		return f.checkRange(values.Memory().Parse(v))
	case TypeMHz:
		return f.frequency(v)
	case TypeList:
		return values.List(v)
	case TypeMap:
		return values.Map(v)
	case TypeObject:
		if _, ok := v.(map[string]any); !ok && !empty(v) { // some programs write [] for {}
			return nil, fmt.Errorf("must be a map, not %s", values.Describe(v))
		}
	}
	return values.JSON(v)
}

// canonical returns the standard spelling of a value that Nomad reads without regard to case.
func (f *Field) canonical(s string) string {
	switch f.Path {
	case "service.check.type", "service.check.protocol":
		return strings.ToLower(s)
	case "task.kill_signal", "template.change_signal":
		if name := "SIG" + strings.TrimPrefix(strings.ToUpper(s), "SIG"); state.KnownSignal(name) {
			return name
		}
	}
	return s
}

// meansUnset reports whether a plain value is equivalent to omitting the attribute. Input variables often have such
// values.
func (f *Field) meansUnset(v any) bool {
	switch f.Path {
	case "job.priority", "network.port.static", "resources.cores":
		n, err := values.Int(v)
		return err == nil && n == 0
	case "job.datacenters":
		return empty(v)
	case "service.check.protocol":
		return v == "" || v == "tcp"
	}
	return v == "" && f.Words != nil && !f.Required && f.Path != "job.type"
}

// clamp returns the nearest valid value for a number that Nomad accepts but that is outside the field's range.
func (f *Field) clamp(v any) (nearest int64, clamped bool) {
	if f.Path == "restart.attempts" {
		n, err := values.Int(v)
		return 0, err == nil && n < 0
	}
	if strings.HasPrefix(f.Path, "service.weights.") {
		if n, err := values.Int(v); err == nil && n >= 0 {
			nearest = min(max(n, *f.Min), *f.Max)
			return nearest, nearest != n
		}
	}
	return 0, false
}

// frequency parses a CPU amount in MHz or millicores.
func (f *Field) frequency(v any) (any, error) {
	if s, ok := v.(string); ok && strings.HasSuffix(s, "m") {
		return parseMilliCores(s)
	}
	n, err := f.checkRange(values.Frequency().Parse(v))
	if err == nil {
		return n, nil
	}
	if cores, ok := fractionalCores(v); ok {
		err = fmt.Errorf("%w; for %v cores write \"%dm\"", err, cores, int(cores*1000))
	}
	return n, err
}

// fractionalCores parses a value such as 0.5, which means half a core in other orchestrators.
func fractionalCores(v any) (float64, bool) {
	text, err := values.String(v)
	n, parseErr := strconv.ParseFloat(text, 64)
	return n, err == nil && parseErr == nil && n >= 0.001 && n < 1000 && n != math.Trunc(n)
}

// checkAllowed returns an error if s is not one of the field's allowed values.
func (f *Field) checkAllowed(s string) error {
	matches := func(word string) bool {
		prefix, wildcard := strings.CutSuffix(word, "*")
		return s == word || wildcard && strings.HasPrefix(s, prefix)
	}
	if f.Words == nil || slices.ContainsFunc(f.Words, matches) {
		return nil
	}
	if slices.ContainsFunc(f.Later, matches) {
		if f.Note != "" {
			return fmt.Errorf("%q is not supported: %s", s, f.Note)
		}
		return fmt.Errorf("%q is not supported yet; %s", s, validValues(f.Words))
	}
	if s == "" {
		return fmt.Errorf("may not be empty; %s", validValues(f.Words))
	}
	hint := didYouMean(s, f.Words)
	if hint == "" {
		hint = "; " + validValues(f.Words)
	}
	return fmt.Errorf("may not be %q%s", s, hint)
}

func validValues(allowed []string) string {
	if len(allowed) > 20 {
		allowed = append(slices.Clone(allowed[:20]), "…")
	}
	return "valid values are " + strings.Join(allowed, ", ")
}

// checkRange returns n if it is within the field's range. It passes on a non-nil err.
func (f *Field) checkRange(n int64, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	format := func(n int64) string {
		if f.Type == TypeDuration {
			return time.Duration(n).String()
		}
		s := strconv.FormatInt(n, 10)
		if f.Type == TypeMiB || f.Type == TypeMHz {
			s += " " + string(f.Type)
		}
		return s
	}
	switch {
	case f.Min != nil && n < *f.Min && *f.Min == 0:
		return nil, fmt.Errorf("may not be negative")
	case f.Min != nil && n < *f.Min:
		return nil, fmt.Errorf("must be at least %s", format(*f.Min))
	case f.Max != nil && n > *f.Max:
		return nil, fmt.Errorf("may be at most %s", format(*f.Max))
	}
	return n, nil
}
