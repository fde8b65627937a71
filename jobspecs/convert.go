package jobspecs

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/values"
)

// convert turns a plain value (see package values) into what the field holds: string, int64, bool, []string,
// map[string]string, or any JSON value. The error is the rest of a sentence that begins with the field's name.
func (f *Field) convert(v any) (any, error) {
	switch f.Type {
	case TypeString:
		s, err := values.Text(v)
		if err != nil {
			return nil, err
		}
		return s, f.checkWord(s)
	case TypeBool:
		return values.Bool(v)
	case TypeNumber:
		return f.bounded(values.Whole(v))
	case TypeDuration:
		d, err := values.Duration(v)
		return f.bounded(int64(d), err)
	case TypeMiB:
		return f.bounded(values.Memory().Read(v))
	case TypeMHz:
		return f.frequency(v)
	case TypeList:
		return values.List(v)
	case TypeMap:
		return values.Map(v)
	case TypeObject:
		if _, ok := v.(map[string]any); !ok && !empty(v) { // some programs write [] for {}
			return nil, fmt.Errorf("must be a map, not %s", values.Show(v))
		}
	}
	return values.JSON(v)
}

// frequency reads MHz, or thousandths of a core.
func (f *Field) frequency(v any) (any, error) {
	if s, ok := v.(string); ok && strings.HasSuffix(s, "m") {
		return thousandths(s)
	}
	n, err := f.bounded(values.Frequency().Read(v))
	if err == nil {
		return n, nil
	}
	if part, isPart := partOfCores(v); isPart {
		err = fmt.Errorf("%w; for %v cores write \"%dm\"", err, part, int(part*1000))
	}
	return n, err
}

// partOfCores reads 0.5, which other orchestrators take for a half of a core.
func partOfCores(v any) (float64, bool) {
	text, err := values.Text(v)
	n, bad := strconv.ParseFloat(text, 64)
	return n, err == nil && bad == nil && n >= 0.001 && n < 1000 && n != math.Trunc(n)
}

// checkWord refuses strings that the field does not know.
func (f *Field) checkWord(s string) error {
	is := func(word string) bool {
		prefix, any := strings.CutSuffix(word, "*")
		return s == word || any && strings.HasPrefix(s, prefix)
	}
	if f.Words == nil || slices.ContainsFunc(f.Words, is) {
		return nil
	}
	if slices.ContainsFunc(f.Later, is) {
		instead := oneOf(f.Words)
		if f.Note != "" {
			instead += ": " + f.Note
		}
		return fmt.Errorf("%q is not supported yet; %s", s, instead)
	}
	if s == "" {
		return fmt.Errorf("may not be empty; %s", oneOf(f.Words))
	}
	hint := didYouMean(s, f.Words)
	if hint == "" {
		hint = "; " + oneOf(f.Words)
	}
	return fmt.Errorf("may not be %q%s", s, hint)
}

func oneOf(words []string) string {
	if len(words) > 20 {
		words = append(slices.Clone(words[:20]), "…")
	}
	return "it may be " + strings.Join(words, ", ")
}

// bounded checks the field's bounds.
func (f *Field) bounded(n int64, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	show := func(n int64) string {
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
		return nil, fmt.Errorf("must be at least %s", show(*f.Min))
	case f.Max != nil && n > *f.Max:
		return nil, fmt.Errorf("may be at most %s", show(*f.Max))
	}
	return n, nil
}
