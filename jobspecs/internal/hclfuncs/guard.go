package hclfuncs

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// A guard checks the arguments of a function whose result or cost can be far larger than its input, and rejects
// excessive calls. The Meter alone is not enough, because it sees a result only after it has been computed.
type guard func(args []cty.Value) error

func guards() map[string]guard {
	return map[string]guard{
		"format":        guardFormat,
		"formatlist":    guardFormat,
		"indent":        guardIndent,
		"join":          guardJoin,
		"parseint":      guardParseInt,
		"regex":         guardPattern,
		"regexall":      guardPattern,
		"regex_replace": guardRegexReplace,
		"replace":       guardReplace,
		"setproduct":    guardProduct,
		"yamldecode":    guardYAML,
	}
}

// guarded wraps f so that g, which may be nil, checks its arguments first. It also rejects numbers beyond the range of
// float64, such as tonumber("1e999999999"), which would take gigabytes as integers.
func guarded(f function.Function, g guard) function.Function {
	return function.New(&function.Spec{
		Params:   f.Params(),
		VarParam: f.VarParam(),
		Type: func(args []cty.Value) (cty.Type, error) {
			if err := runGuard(g, args); err != nil {
				return cty.NilType, err
			}
			return f.ReturnTypeForValues(args)
		},
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) { return f.Call(args) },
	})
}

func runGuard(g guard, args []cty.Value) error {
	for _, a := range args {
		if !a.IsWhollyKnown() || a.IsNull() {
			return nil // the function handles these itself
		}
		if a.Type() == cty.Number && !values.Finite(a.AsBigFloat()) {
			return errors.New("the number is out of range")
		}
	}
	if g == nil {
		return nil
	}
	return g(args)
}

// checkSize returns an error if the product of factors exceeds MaxValue bytes.
func checkSize(factors ...int) error {
	n := 1
	for _, f := range factors {
		if f = max(f, 1); n > MaxValue/f {
			return errors.New("the result would be too large")
		}
		n *= f
	}
	return nil
}

// hugeNumber matches strings that convert to a number with very many digits.
var hugeNumber = regexp.MustCompile(`^\s*[+-]?[0-9.]*[eE][+-]?[0-9]{4,}\s*$`)

// guardFormat rejects verbs such as %1000000000d, and strings that %d would convert to a huge number.
func guardFormat(args []cty.Value) error {
	s, digits := args[0].AsString(), 0
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			digits = 0
			continue
		}
		digits++
		if digits > 3 && endsInVerb(s[:i+1]) {
			return fmt.Errorf("a width or precision may be at most %d", MaxFormatWidth)
		}
	}
	for _, a := range args[1:] {
		if a.Type() == cty.String && hugeNumber.MatchString(a.AsString()) {
			return errors.New("the number is out of range")
		}
		if !a.CanIterateElements() {
			continue
		}
		for it := a.ElementIterator(); it.Next(); {
			if _, e := it.Element(); !e.IsNull() && e.Type() == cty.String && hugeNumber.MatchString(e.AsString()) {
				return errors.New("the number is out of range")
			}
		}
	}
	return nil
}

// endsInVerb reports whether the digits at the end of s belong to a format verb, that is, whether only flags, digits
// and dots separate them from a %.
func endsInVerb(s string) bool {
	_, verb, found := cutLast(s, "%")
	return found && strings.Trim(verb, "0123456789.+-# []*") == ""
}

func cutLast(s, sep string) (before, after string, found bool) {
	if i := strings.LastIndex(s, sep); i >= 0 {
		return s[:i], s[i+len(sep):], true
	}
	return s, "", false
}

func guardIndent(args []cty.Value) error {
	n, _ := args[0].AsBigFloat().Int64()
	if n < 0 || n > MaxValue {
		return fmt.Errorf("the number of spaces must be between 0 and %d", MaxValue)
	}
	return checkSize(int(n), strings.Count(args[1].AsString(), "\n"))
}

func guardJoin(args []cty.Value) error {
	n := 0
	for _, a := range args[1:] {
		n += a.LengthInt()
	}
	return checkSize(len(args[0].AsString()), n)
}

func guardParseInt(args []cty.Value) error {
	if args[0].Type() == cty.String && len(args[0].AsString()) > 300 {
		return errors.New("the number has too many digits")
	}
	return nil
}

func guardPattern(args []cty.Value) error { return checkPattern(args[0].AsString()) }

func checkPattern(pattern string) error {
	if n := len(pattern); n > MaxRegexpPattern {
		return fmt.Errorf("the pattern is %d bytes; the limit is %d", n, MaxRegexpPattern)
	}
	return nil
}

func guardReplace(args []cty.Value) error {
	return checkSize(strings.Count(args[0].AsString(), args[1].AsString()), len(args[2].AsString()))
}

func guardRegexReplace(args []cty.Value) error {
	s := args[0].AsString()
	pattern := args[1].AsString()
	replacement := args[2].AsString()
	if err := checkPattern(pattern); err != nil {
		return err
	}
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil // the function reports this error itself
	}
	if err := checkSize(len(s), strings.Count(replacement, "$")); err != nil { // each $ may repeat the match
		return err
	}
	return checkSize(len(re.FindAllStringIndex(s, -1)), len(replacement))
}

func guardProduct(args []cty.Value) error {
	sizes := []int{16 * len(args)}
	for _, a := range args {
		if a.CanIterateElements() {
			sizes = append(sizes, a.LengthInt())
		}
	}
	return checkSize(sizes...)
}

var (
	yamlAlias  = regexp.MustCompile(`(^|[\s\[,{:-])\*[^\s*]`)
	yamlNumber = regexp.MustCompile(`(?m)(^|[\s\[,{:?-])[+-]?[0-9._]*[eE][+-]?[0-9_]{4,}`)
)

// guardYAML rejects documents whose aliases could expand exponentially, and numbers that would be huge as map keys.
func guardYAML(args []cty.Value) error {
	s := args[0].AsString()
	if len(yamlAlias.FindAllStringIndex(s, MaxYAMLAliases+1)) > MaxYAMLAliases {
		return fmt.Errorf("the document has more than %d aliases", MaxYAMLAliases)
	}
	if yamlNumber.MatchString(s) {
		return errors.New("the document has a number that is out of range")
	}
	return nil
}
