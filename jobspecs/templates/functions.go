package templates

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"text/template"
	"unicode"

	"github.com/Masterminds/sprig/v3"
	"github.com/davecgh/go-spew/spew"
)

// sprigPrefix selects a Sprig function even if consul-template has one of the same name.
const sprigPrefix = "sprig_"

// maxCount is the maximum repeat count or length accepted by sprig's functions.
const maxCount = 100_000

// functions returns all template functions. It includes stubs for the unsupported ones, so that calls to them parse and
// can be reported.
func (r *rendering) functions() template.FuncMap {
	funcs := template.FuncMap{}
	sprigFuncs := sprig.TxtFuncMap()
	for _, name := range []string{"repeat", "until", "untilStep", "seq", "indent", "nindent", "randAlphaNum",
		"randAlpha", "randAscii", "randNumeric", "randBytes", "wrap", "wrapWith"} {
		sprigFuncs[name] = withCountLimit(sprigFuncs[name])
	}
	sprigFuncs["set"] = set
	for name, f := range sprigFuncs {
		funcs[sprigPrefix+name] = f
		if name != "slice" { // a builtin; consul-template's functions replace the others below
			funcs[name] = f
		}
	}
	funcs["mergeMap"] = sprigFuncs["merge"]
	funcs["mergeMapWithOverride"] = sprigFuncs["mergeOverwrite"]
	for _, name := range unsupportedNames() {
		funcs[name] = func(...any) (string, error) { return "", fmt.Errorf("%s %s", name, unsupportedReason(name)) }
	}
	funcs["executeTemplate"] = r.execute
	funcs["loop"] = loop
	funcs["scratch"] = func() scratch { return r.scratch }
	for _, group := range []map[string]any{
		builtinFuncs(), r.readFuncs(), r.variableFuncs(), r.serviceFuncs(), stringFuncs(), encodingFuncs(),
		mathFuncs(), collectionFuncs(), debugFuncs(),
	} {
		maps.Copy(funcs, group)
	}
	return funcs
}

// functionsOf wraps and returns the functions whose names occur in a template. Wrapping all functions would take longer
// than rendering most templates.
func (r *rendering) functionsOf(t Template) template.FuncMap {
	all := r.available
	if all == nil {
		all = r.functions()
	}

	inName := func(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r) }
	names := strings.FieldsFuncSeq(t.Text, func(r rune) bool { return !inName(r) })
	if strings.ContainsFunc(t.Left, inName) { // the delimiter and a name may form one word
		names = maps.Keys(all)
	}

	used := template.FuncMap{}
	for name := range names {
		switch f := all[name]; {
		case f == nil, used[name] != nil, !strings.Contains(t.Text, name):
		case name == "sprig_set", name == "set", name == "scratch": // these check each value as it is added
			used[name] = convertArguments(f)
		default:
			used[name] = withValueLimit(convertArguments(f))
		}
	}
	return used
}

// withCountLimit wraps f to reject integer arguments whose magnitude exceeds maxCount.
func withCountLimit(f any) any {
	v := reflect.ValueOf(f)
	fnType := v.Type()
	in := make([]reflect.Type, fnType.NumIn())
	out := []reflect.Type{fnType.Out(0), reflect.TypeFor[error]()}
	for i := range in {
		in[i] = fnType.In(i)
	}
	return reflect.MakeFunc(reflect.FuncOf(in, out, fnType.IsVariadic()), func(args []reflect.Value) []reflect.Value {
		for _, arg := range args {
			for _, n := range integers(arg) {
				if n > maxCount || n < -maxCount {
					err := error(limitError{fmt.Sprintf("%d exceeds the limit of %d", n, maxCount)})
					return []reflect.Value{reflect.Zero(out[0]), reflect.ValueOf(&err).Elem()}
				}
			}
		}
		call := v.Call
		if fnType.IsVariadic() {
			call = v.CallSlice
		}
		return []reflect.Value{call(args)[0], reflect.Zero(out[1])}
	}).Interface()
}

// integers returns the integers in an argument.
func integers(v reflect.Value) []int {
	switch n := v.Interface().(type) {
	case int:
		return []int{n}
	case []int:
		return n
	}
	return nil
}

// loop returns a sequence of integers: loop 3 yields 0 1 2, and loop 5 8 yields 5 6 7.
func loop(args ...any) ([]int, error) {
	if len(args) != 1 && len(args) != 2 {
		return nil, fmt.Errorf("loop takes 1 or 2 arguments, not %d", len(args))
	}
	bounds := []int{0}
	for _, arg := range toStrings(args) {
		n, err := zeroIfEmpty(strconv.Atoi)(arg)
		if err != nil {
			return nil, fmt.Errorf("%q is not an integer", arg)
		}
		bounds = append(bounds, n)
	}
	all := []int{}
	for i := bounds[len(args)-1]; i < bounds[len(args)] && len(all) <= maxSteps; i++ { // no loop gets any further
		all = append(all, i)
	}
	return all, nil
}

// debugFuncs returns the functions that show the structure of a value. Those that write to Nomad's own output, rather
// than to the file, do nothing.
func debugFuncs() map[string]any {
	return map[string]any{
		"spew_sdump":   spew.Sdump,
		"spew_sprintf": spew.Sprintf,
		"spew_dump":    func(...any) string { return "" },
		"spew_printf":  func(string, ...any) string { return "" },
	}
}

// scratch is the scratchpad in which a template can store values while it is rendered.
type scratch map[string]any

// Key reports whether k is set.
func (s scratch) Key(k string) bool { _, ok := s[k]; return ok }

// Get returns the value of k.
func (s scratch) Get(k string) any { return s[k] }

// Set sets k to v.
func (s scratch) Set(k string, v any) (string, error) {
	_, err := set(s, k, v)
	return "", err
}

// SetX sets k to v unless k is already set.
func (s scratch) SetX(k string, v any) (string, error) {
	if s.Key(k) {
		return "", nil
	}
	return s.Set(k, v)
}

// MapSet sets mk to v in the map stored at k.
func (s scratch) MapSet(k, mk string, v any) (string, error) {
	m, err := s.mapAt(k)
	if err == nil {
		_, err = set(m, mk, v)
	}
	return "", err
}

// MapSetX is like MapSet but does nothing if mk is already set.
func (s scratch) MapSetX(k, mk string, v any) (string, error) {
	m, err := s.mapAt(k)
	if _, ok := m[mk]; err == nil && !ok {
		_, err = set(m, mk, v)
	}
	return "", err
}

// MapValues returns the values of the map stored at k, sorted by key.
func (s scratch) MapValues(k string) ([]any, error) {
	if !s.Key(k) {
		return nil, nil
	}
	m, err := s.mapAt(k)
	var all []any
	for _, key := range slices.Sorted(maps.Keys(m)) {
		all = append(all, m[key])
	}
	return all, err
}

func (s scratch) mapAt(k string) (map[string]any, error) {
	if !s.Key(k) {
		s[k] = map[string]any{}
	}
	m, ok := s[k].(map[string]any)
	if !ok {
		return nil, fmt.Errorf("%q is not a map", k)
	}
	return m, nil
}

// collectionFuncs returns the functions that inspect lists, maps and strings.
func collectionFuncs() map[string]any {
	matchCount := func(wanted, in any, accept func(found, total int) bool) (bool, error) {
		all, err := elements(wanted)
		if err != nil {
			return false, err
		}
		found := 0
		for _, v := range all {
			ok, err := contains(in, v)
			if err != nil {
				return false, err
			}
			if ok {
				found++
			}
		}
		return accept(found, len(all)), nil
	}
	quantifier := func(accept func(found, total int) bool) any {
		return func(wanted, in any) (bool, error) { return matchCount(wanted, in, accept) }
	}
	return map[string]any{
		"in":             contains,
		"contains":       func(v, in any) (bool, error) { return contains(in, v) },
		"containsAll":    quantifier(func(found, total int) bool { return found == total }),
		"containsAny":    quantifier(func(found, _ int) bool { return found > 0 }),
		"containsNone":   quantifier(func(found, _ int) bool { return found == 0 }),
		"containsNotAll": quantifier(func(found, total int) bool { return found < total }),
		"explodeMap":     explode,
		"explode":        explodeKeys,
		"byKey":          byKey,
	}
}

// contains reports whether v is an element of a list, a key of a map, or a substring of a string.
func contains(in, v any) (bool, error) {
	list := reflect.ValueOf(in)
	if _, ok := in.(entry); ok || list.Kind() == reflect.String {
		return strings.Contains(fmt.Sprint(in), fmt.Sprint(v)), nil
	}
	if list.Kind() == reflect.Map {
		for _, key := range list.MapKeys() {
			if looselyEqual(key.Interface(), v) {
				return true, nil
			}
		}
		return false, nil
	}
	all, err := elements(in)
	for _, e := range all {
		if looselyEqual(e, v) {
			return true, nil
		}
	}
	return false, err
}

// looselyEqual compares values regardless of type, so that a 1 parsed from JSON equals a literal 1 in the template.
func looselyEqual(a, b any) bool { return reflect.DeepEqual(a, b) || fmt.Sprint(a) == fmt.Sprint(b) }

func elements(list any) ([]any, error) {
	v := reflect.ValueOf(list)
	if !v.IsValid() {
		return nil, nil
	}
	if v.Kind() != reflect.Slice && v.Kind() != reflect.Array {
		return nil, fmt.Errorf("%T is not a list", list)
	}
	all := make([]any, v.Len())
	for i := range all {
		all[i] = v.Index(i).Interface()
	}
	return all, nil
}

// explode converts a map whose keys are paths into nested maps: "a/b" becomes key b in map a.
func explode(flat map[string]any) (map[string]any, error) {
	top := map[string]any{}
	for _, path := range slices.Sorted(maps.Keys(flat)) {
		m := top
		names := strings.Split(strings.Trim(path, "/"), "/")
		for _, name := range names[:len(names)-1] {
			if m[name] == nil {
				m[name] = map[string]any{}
			}
			next, ok := m[name].(map[string]any)
			if !ok {
				return nil, fmt.Errorf("%q is both a value and a prefix of other keys", name)
			}
			m = next
		}
		m[names[len(names)-1]] = flat[path]
	}
	return top, nil
}

// uncalledFunctions serves templates that are parsed but not rendered. A job may have thousands, and building the
// functions takes far longer than parsing one.
var uncalledFunctions = sync.OnceValue(func() template.FuncMap { return (&rendering{}).functions() })
