package listing

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/go-bexpr"
	"github.com/hashicorp/go-bexpr/grammar"
	"github.com/mitchellh/pointerstructure"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/internal/wording"
)

// Limits for filter expressions.
const (
	// MaxFilterLength limits the length of a filter expression in bytes.
	MaxFilterLength = 1024
	// maxFilterSteps limits the parser's steps, because nested parentheses make it backtrack.
	maxFilterSteps = 500_000
	// maxFilterRegexp limits the length of a regular expression in bytes.
	maxFilterRegexp = 256
	// maxFilterLoops limits the nesting of "any" and "all".
	maxFilterLoops = 2
	// maxFilterTime limits the time to filter one list.
	maxFilterTime = 5 * time.Second
)

// filter is an expression over the fields of a list's items, such as `Status == "running" and Meta.team == "x"`.
type filter struct {
	text   string
	eval   *bexpr.Evaluator
	fields map[string]filterField // fields used in the expression, by JSON name
}

// filterField locates a top-level field.
type filterField struct {
	source int   // index of the source that has the field
	index  []int // for reflect.Value.FieldByIndex
	typ    reflect.Type
}

// newFilter parses an expression over the fields of sources, which are the pointer types of the list's item and row.
// The item's fields shadow those of the row.
func newFilter(text string, sources ...reflect.Type) (*filter, error) {
	if len(text) > MaxFilterLength {
		return nil, api.NewError(api.CodeInvalid, "shorten the filter",
			"the filter has %d bytes, the limit is %d", len(text), MaxFilterLength)
	}
	text = rawSlashes(text)
	ast, err := parseFilter(text)
	if err != nil {
		return nil, err
	}
	known := fieldsOf(sources)
	f := &filter{text: text, fields: map[string]filterField{}}
	if err := f.check(ast, known, nil); err != nil {
		return nil, err
	}
	if f.eval, err = bexpr.CreateEvaluator(text, bexpr.WithMaxExpressions(maxFilterSteps)); err != nil {
		return nil, badFilter(text, err)
	}
	zeros := make([]any, len(sources))
	for i, t := range sources {
		zeros[i] = reflect.New(t.Elem()).Interface()
	}
	if _, err := f.matches(zeros...); err != nil { // detects type errors in values and operators
		return nil, err
	}
	return f, nil
}

// fieldsOf returns the fields of sources by name. Earlier sources shadow later ones.
func fieldsOf(sources []reflect.Type) map[string]filterField {
	known := map[string]filterField{}
	for i, t := range sources {
		for name, f := range FieldsByJSONName(t.Elem()) {
			if _, have := known[name]; !have {
				known[name] = filterField{source: i, index: f.Index, typ: f.Type}
			}
		}
	}
	return known
}

// rawSlashes rewrites string literals that start with a slash to use backquotes. Otherwise bexpr treats "/bin/true" as
// a field path, and the comparison is always false.
func rawSlashes(text string) string {
	out := []byte(text)
	for i := 0; i < len(out); i++ {
		if out[i] != '"' && out[i] != '`' {
			continue
		}
		quote, from := out[i], i
		for i++; i < len(out) && out[i] != quote; i++ {
			if out[i] == '\\' && quote == '"' {
				i++
			}
		}
		if quote == '"' && i < len(out) && out[from+1] == '/' && !bytes.ContainsAny(out[from:i], "\\`") {
			out[from], out[i] = '`', '`'
		}
	}
	return string(out)
}

// parseFilter parses an expression and converts a panic in the parser into an error.
func parseFilter(text string) (ast grammar.Expression, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = badFilter(text, fmt.Errorf("%v", p))
		}
	}()
	parsed, err := grammar.Parse("", []byte(text), grammar.MaxExpressions(maxFilterSteps))
	if err != nil {
		return nil, badFilter(text, err)
	}
	ast, ok := parsed.(grammar.Expression)
	if !ok {
		return nil, badFilter(text, errors.New("no expression"))
	}
	return ast, nil
}

const filterHelp = `compare with ==, !=, in, contains, matches, is empty; join with and, or, not: ` +
	`Status == "running" and not Name matches "^test"`

// badFilter converts a parse error into an API error with the position of the problem.
func badFilter(text string, err error) error {
	if strings.Contains(err.Error(), "max number of expressions") {
		return api.NewError(api.CodeInvalid, "use fewer parentheses", "the filter is nested too deeply")
	}
	match := regexp.MustCompile(`^\d+:\d+ \((\d+)\): (.*)`).FindStringSubmatch(err.Error())
	if match == nil {
		return api.NewError(api.CodeInvalid, filterHelp, "cannot parse the filter: %s", err)
	}
	offset := 0
	for _, digit := range match[1] {
		offset = offset*10 + int(digit-'0')
	}
	offset = min(offset, len(text))
	rest := values.Truncate(text[offset:])
	if rest == "" {
		return api.NewError(api.CodeInvalid, filterHelp, "unexpected end of the filter after %q", text)
	}
	return api.NewError(api.CodeInvalid, filterHelp, "cannot parse the filter at character %d: %q",
		utf8.RuneCountInString(text[:offset])+1, rest)
}

// check rejects unknown names and records the fields that e uses. bound holds the variables of enclosing "any" and
// "all" expressions.
func (f *filter) check(e grammar.Expression, known map[string]filterField, bound []string) error {
	switch e := e.(type) {
	case *grammar.UnaryExpression:
		return f.check(e.Operand, known, bound)
	case *grammar.BinaryExpression:
		return errors.Join(f.check(e.Left, known, bound), f.check(e.Right, known, bound))
	case *grammar.MatchExpression:
		return errors.Join(checkRegexp(e), f.checkName(e.Selector.Path, known, bound))
	case *grammar.CollectionExpression:
		if len(bound) >= 2*maxFilterLoops {
			return api.NewError(api.CodeInvalid, "",
				"the filter nests any and all more than %d levels deep", maxFilterLoops)
		}
		if err := f.checkName(e.Selector.Path, known, bound); err != nil {
			return err
		}
		b := e.NameBinding
		return f.check(e.Inner, known, append(slices.Clone(bound), cmp.Or(b.Default, b.Index), b.Value))
	}
	return nil
}

func checkRegexp(e *grammar.MatchExpression) error {
	if e.Operator != grammar.MatchMatches && e.Operator != grammar.MatchNotMatches {
		return nil
	}
	if len(e.Value.Raw) > maxFilterRegexp {
		return api.NewError(api.CodeInvalid, "shorten the regular expression",
			"a regular expression in the filter has %d bytes, the limit is %d", len(e.Value.Raw), maxFilterRegexp)
	}
	if _, err := regexp.Compile(e.Value.Raw); err != nil {
		return api.NewError(api.CodeInvalid, "", "%q in the filter is not a regular expression: %s", e.Value.Raw, err)
	}
	return nil
}

// checkName resolves a selector as far as its types are statically known.
func (f *filter) checkName(path []string, known map[string]filterField, bound []string) error {
	if len(path) == 0 || slices.Contains(bound, path[0]) {
		return nil
	}
	field, ok := known[path[0]]
	if !ok {
		return unknownName(path[:1], slices.Sorted(maps.Keys(known)))
	}
	f.fields[path[0]] = field
	t := field.typ
	for i, name := range path[1:] {
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		switch t.Kind() {
		case reflect.Struct:
			inner, ok := t.FieldByName(name)
			if !ok || !inner.IsExported() {
				return unknownName(path[:i+2], FieldNames(t))
			}
			t = inner.Type
		case reflect.Map, reflect.Slice, reflect.Array:
			t = t.Elem()
		case reflect.Interface:
			return nil // the type is unknown
		default:
			return api.NewError(api.CodeInvalid, "",
				"%q in the filter: a %s has no fields", strings.Join(path, "."), t.Kind())
		}
	}
	return nil
}

func unknownName(path, known []string) error {
	slices.Sort(known)
	next := DidYouMean(wording.Nearest(path[len(path)-1], known))
	return api.NewError(api.CodeInvalid, cmp.Or(next, "valid fields are "+strings.Join(known, ", ")),
		"unknown field %q in the filter", strings.Join(path, "."))
}

// matches evaluates the expression for an item. A missing value (a nil pointer, an index out of range) does not match.
func (f *filter) matches(sources ...any) (match bool, err error) {
	datum := make(map[string]any, len(f.fields))
	for name, field := range f.fields {
		v, err := reflect.ValueOf(sources[field.source]).Elem().FieldByIndexErr(field.index)
		if err == nil {
			datum[name] = v.Interface()
		}
	}
	defer func() {
		if p := recover(); p != nil { // the library panics for some values
			match = false
			err = api.NewError(api.CodeInvalid, filterHelp,
				"cannot apply the filter to these items: %v", p)
		}
	}()
	match, err = f.eval.Evaluate(datum)
	switch {
	case errors.Is(err, pointerstructure.ErrNotFound), errors.Is(err, pointerstructure.ErrInvalidKind),
		errors.Is(err, pointerstructure.ErrOutOfRange):
		return false, nil
	case err != nil:
		return false, api.NewError(api.CodeInvalid, filterHelp, "cannot apply the filter to these items: %s", err)
	}
	return match, nil
}
