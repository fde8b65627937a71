package templates

import (
	"fmt"
	"maps"
	"reflect"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig/v3"
)

// maxCount bounds the numbers that say how often sprig's functions repeat something.
const maxCount = 100_000

// functions are all that a template may call, and those of absent, so that they can be named.
func (r *rendering) functions() template.FuncMap {
	all := template.FuncMap{}
	foreign := sprig.TxtFuncMap()
	for name, f := range foreign {
		all["sprig_"+name] = f
	}
	for _, name := range []string{"repeat", "until", "untilStep", "seq", "indent", "nindent", "randAlphaNum",
		"randAlpha", "randAscii", "randNumeric", "randBytes", "wrap", "wrapWith"} {
		all["sprig_"+name] = sparing(foreign[name])
	}
	all["mergeMap"] = foreign["merge"]
	all["mergeMapWithOverride"] = foreign["mergeOverwrite"]
	for name, reason := range absent() {
		all[name] = func(...any) (string, error) { return "", fmt.Errorf("%s %s", name, reason) }
	}
	all["sprig_set"] = set
	all["executeTemplate"] = r.execute
	all["loop"] = r.loop
	all["scratch"] = func() scratch { return r.notes }
	for _, group := range []map[string]any{
		builtins(), r.reading(), r.variables(), texts(), codecs(), numbers(), lists(),
	} {
		maps.Copy(all, group)
	}
	return all
}

// functionsOf prepares the functions whose names occur in a text. Preparing all would take longer than most renderings.
func (r *rendering) functionsOf(text string) template.FuncMap {
	used := template.FuncMap{}
	for name, f := range r.functions() {
		switch {
		case !strings.Contains(text, name):
		case name == "sprig_set", name == "scratch": // they check each value that is added
			used[name] = texted(f)
		default:
			used[name] = measured(texted(f))
		}
	}
	return used
}

// sparing is a function that refuses large numbers.
func sparing(f any) any {
	v := reflect.ValueOf(f)
	was := v.Type()
	in := make([]reflect.Type, was.NumIn())
	out := []reflect.Type{was.Out(0), reflect.TypeFor[error]()}
	for i := range in {
		in[i] = was.In(i)
	}
	return reflect.MakeFunc(reflect.FuncOf(in, out, was.IsVariadic()), func(args []reflect.Value) []reflect.Value {
		for _, arg := range args {
			for _, n := range integers(arg) {
				if n > maxCount || n < -maxCount {
					err := error(bound{fmt.Sprintf("%d is more than the %d that are allowed", n, maxCount)})
					return []reflect.Value{reflect.Zero(out[0]), reflect.ValueOf(&err).Elem()}
				}
			}
		}
		call := v.Call
		if was.IsVariadic() {
			call = v.CallSlice
		}
		return []reflect.Value{call(args)[0], reflect.Zero(out[1])}
	}).Interface()
}

// integers are the numbers in an argument.
func integers(v reflect.Value) []int {
	switch n := v.Interface().(type) {
	case int:
		return []int{n}
	case []int:
		return n
	}
	return nil
}

// loop counts: loop 3 is 0 1 2, loop 5 8 is 5 6 7.
func (r *rendering) loop(numbers ...int) (func(yield func(int) bool), error) {
	from, to := 0, 0
	switch len(numbers) {
	case 1:
		to = numbers[0]
	case 2:
		from, to = numbers[0], numbers[1]
	default:
		return nil, fmt.Errorf("loop takes one number or two, not %d", len(numbers))
	}
	return func(yield func(int) bool) {
		for i := from; i < to && yield(i); i++ {
		}
	}, nil
}

// scratch keeps values while a template is rendered.
type scratch map[string]any

// Key reports whether there is a value.
func (s scratch) Key(k string) bool { _, ok := s[k]; return ok }

// Get returns a value.
func (s scratch) Get(k string) any { return s[k] }

// Set sets a value.
func (s scratch) Set(k string, v any) (string, error) {
	_, err := set(s, k, v)
	return "", err
}

// SetX sets a value unless there is one.
func (s scratch) SetX(k string, v any) (string, error) {
	if s.Key(k) {
		return "", nil
	}
	return s.Set(k, v)
}

// MapSet sets a value in a map of values.
func (s scratch) MapSet(k, mk string, v any) (string, error) {
	m, err := s.inner(k)
	if err == nil {
		_, err = set(m, mk, v)
	}
	return "", err
}

// MapSetX sets a value in a map of values unless there is one.
func (s scratch) MapSetX(k, mk string, v any) (string, error) {
	m, err := s.inner(k)
	if _, ok := m[mk]; err == nil && !ok {
		_, err = set(m, mk, v)
	}
	return "", err
}

// MapValues returns the values of a map, in the order of their keys.
func (s scratch) MapValues(k string) ([]any, error) {
	m, err := s.inner(k)
	var all []any
	for _, key := range sortedKeys(m) {
		all = append(all, m[key])
	}
	return all, err
}

func (s scratch) inner(k string) (map[string]any, error) {
	if !s.Key(k) {
		s[k] = map[string]any{}
	}
	m, ok := s[k].(map[string]any)
	if !ok {
		return nil, fmt.Errorf("%q is not a map", k)
	}
	return m, nil
}

// lists are functions that look into lists, maps and strings.
func lists() map[string]any {
	some := func(wanted, in any, enough func(found, of int) bool) (bool, error) {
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
		return enough(found, len(all)), nil
	}
	which := func(enough func(found, of int) bool) any {
		return func(wanted, in any) (bool, error) { return some(wanted, in, enough) }
	}
	return map[string]any{
		"in":             contains,
		"contains":       func(v, in any) (bool, error) { return contains(in, v) },
		"containsAll":    which(func(found, of int) bool { return found == of }),
		"containsAny":    which(func(found, _ int) bool { return found > 0 }),
		"containsNone":   which(func(found, _ int) bool { return found == 0 }),
		"containsNotAll": which(func(found, of int) bool { return found < of }),
		"explodeMap":     explode,
	}
}

// contains reports whether a list has an element, a map a key, or a string a part.
func contains(in, v any) (bool, error) {
	if s, ok := in.(string); ok {
		return strings.Contains(s, fmt.Sprint(v)), nil
	}
	list := reflect.ValueOf(in)
	if list.Kind() == reflect.Map {
		for _, key := range list.MapKeys() {
			if same(key.Interface(), v) {
				return true, nil
			}
		}
		return false, nil
	}
	all, err := elements(in)
	for _, e := range all {
		if same(e, v) {
			return true, nil
		}
	}
	return false, err
}

// same compares as people do who do not see the types: 1 of a JSON text is the 1 of the template.
func same(a, b any) bool { return reflect.DeepEqual(a, b) || fmt.Sprint(a) == fmt.Sprint(b) }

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

// explode makes a map of maps from one whose keys are paths: "a/b" becomes b in a.
func explode(flat map[string]any) (map[string]any, error) {
	top := map[string]any{}
	for _, path := range sortedKeys(flat) {
		m := top
		names := strings.Split(strings.Trim(path, "/"), "/")
		for _, name := range names[:len(names)-1] {
			if m[name] == nil {
				m[name] = map[string]any{}
			}
			next, ok := m[name].(map[string]any)
			if !ok {
				return nil, fmt.Errorf("%q is both a value and a group of values", name)
			}
			m = next
		}
		m[names[len(names)-1]] = flat[path]
	}
	return top, nil
}
