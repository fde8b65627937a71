package templates

import (
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
)

// Variable is a cluster variable.
type Variable struct {
	Path      string
	Namespace string
	Items     map[string]string
	Index     uint64 `json:"-"` // the variable's ModifyIndex; excluded from Rendered.Digest
}

// String returns the path, for use as in {{ range nomadVarList }}{{ . }}{{ end }}.
func (v Variable) String() string { return v.Path }

// ErrMissing is returned when a template reads a variable that does not exist. Rendering succeeds once the variable is
// created.
var ErrMissing = errors.New("does not exist yet")

// Items holds the items of a variable by name.
type Items map[string]Item

// Item is the value of one item. Templates can use either {{ .password }} or {{ .password.Value }}.
type Item string

// Value returns the item as a string.
func (i Item) Value() string { return string(i) }

// Pair is an item or a Consul-style key, with its value.
type Pair struct {
	Key, Value string
	K, V       string // aliases of Key and Value
}

func pair(key, value string) Pair { return Pair{key, value, key, value} }

// Keys returns the sorted item names.
func (i Items) Keys() []string { return sortedKeys(i) }

// Values returns the item values, sorted by name.
func (i Items) Values() (all []string) {
	for _, name := range sortedKeys(i) {
		all = append(all, string(i[name]))
	}
	return all
}

// Tuples returns the items as pairs, sorted by name.
func (i Items) Tuples() (all []Pair) {
	for _, name := range sortedKeys(i) {
		all = append(all, pair(name, string(i[name])))
	}
	return all
}

// variableFuncs returns the functions that read cluster variables. Besides Nomad's functions, these include the Vault
// and Consul functions, whose paths are treated as variable paths.
func (r *rendering) variableFuncs() map[string]any {
	return map[string]any{
		"nomadVar": r.nomadVar,
		"nomadVarExists": func(path any) (bool, error) {
			v, err := r.variable(fmt.Sprint(path))
			return v != nil, err
		},
		"nomadVarList":     r.listVariables,
		"nomadVarListSafe": r.listVariables,

		"secret":  r.secret,
		"secrets": func(prefix string) ([]string, error) { return r.childNames(prefix) },

		"key": func(path string) (string, error) {
			v, found, err := r.key(path)
			return v, errIfMissing(path, found, err)
		},
		"keyExists": func(path string) (bool, error) { _, found, err := r.key(path); return found, err },
		"keyOrDefault": func(path, fallback string) (string, error) {
			if v, found, err := r.key(path); found || err != nil {
				return v, err
			}
			return fallback, nil
		},
		"ls":       func(prefix string) ([]Pair, error) { return r.pairs(prefix, false) },
		"safeLs":   func(prefix string) ([]Pair, error) { return r.pairs(prefix, false) },
		"tree":     func(prefix string) ([]Pair, error) { return r.pairs(prefix, true) },
		"safeTree": func(prefix string) ([]Pair, error) { return r.pairs(prefix, true) },
	}
}

func errIfMissing(path string, found bool, err error) error {
	if err != nil || found {
		return err
	}
	return fmt.Errorf("variable %s %w; create it in the job's namespace with `drover var put %s`", path, ErrMissing,
		path)
}

// variable returns the items of a variable, or nil if it does not exist.
func (r *rendering) variable(path string) (map[string]string, error) {
	v, err := r.lookup("variable", strings.Trim(path, "/"))
	items, _ := v.(map[string]string)
	return items, err
}

func (r *rendering) nomadVar(path any) (Items, error) {
	items, err := r.variable(fmt.Sprint(path))
	if err := errIfMissing(fmt.Sprint(path), items != nil, err); err != nil {
		return nil, err
	}
	out := Items{}
	for name, value := range items {
		out[name] = Item(value)
	}
	return out, nil
}

// listVariables returns the variables whose paths start with prefix. Without a prefix, it returns all variables that
// the task may read.
func (r *rendering) listVariables(prefix ...string) ([]Variable, error) {
	v, err := r.lookup("variables", strings.TrimLeft(strings.Join(prefix, ""), "/"))
	all, _ := v.([]Variable)
	return all, err
}

// secret returns a variable in the shape of a Vault response. It also supports KV version 2, which adds "data" to both
// the path and the response.
func (r *rendering) secret(path string, params ...string) (any, error) {
	if len(params) > 0 {
		return nil, fmt.Errorf("secret %q: Vault writes and parameters are not supported; pass only the path",
			path)
	}
	items, err := r.variable(path)
	if v1Path := strings.Replace(path, "/data/", "/", 1); items == nil && err == nil && v1Path != path {
		path = v1Path
		items, err = r.variable(path)
	}
	if err := errIfMissing(path, items != nil, err); err != nil {
		return nil, err
	}
	data := map[string]any{"data": items}
	for name, value := range items {
		data[name] = value
	}
	return struct{ Data map[string]any }{data}, nil
}

// childNames returns the names directly below a path. Directory names end in a slash.
func (r *rendering) childNames(prefix string) (names []string, err error) {
	prefix = strings.Trim(prefix, "/") + "/"
	all, err := r.listVariables(prefix)
	for _, v := range all {
		if rest, ok := strings.CutPrefix(v.Path, prefix); ok {
			first, _, isDir := strings.Cut(rest, "/")
			if isDir {
				first += "/"
			}
			names = append(names, first)
		}
	}
	return slices.Compact(names), err
}

// key returns the value of a Consul-style key: either the single value of the variable at that path, or the item of
// that name in the parent variable.
func (r *rendering) key(key string) (value string, found bool, err error) {
	key = strings.Trim(key, "/")
	items, err := r.variable(key)
	if value, found = singleValue(items); found || err != nil {
		return value, found, err
	}
	dir, name := path.Split(key)
	if dir == "" {
		return "", false, nil
	}
	items, err = r.variable(dir)
	value, found = items[name]
	return value, found, err
}

// singleValue returns the item named "value", or else the only item.
func singleValue(items map[string]string) (value string, found bool) {
	if value, found = items["value"]; found || len(items) != 1 {
		return value, found
	}
	for _, value = range items {
	}
	return value, true
}

// pairs returns the keys and values below a path. It includes nested keys only if recursive is set.
func (r *rendering) pairs(prefix string, recursive bool) (out []Pair, err error) {
	prefix = strings.Trim(prefix, "/")
	all, err := r.listVariables(prefix)
	add := func(key, value string) {
		if rest, ok := strings.CutPrefix(key, prefix+"/"); ok && (recursive || !strings.Contains(rest, "/")) {
			out = append(out, pair(rest, value))
		}
	}
	for _, v := range all {
		if value, ok := singleValue(v.Items); ok && v.Path != prefix {
			add(v.Path, value)
			continue
		}
		for _, name := range sortedKeys(v.Items) {
			add(v.Path+"/"+name, v.Items[name])
		}
	}
	return out, err
}

// acceptItems wraps f so that its string parameters also accept an Item, as in {{ .password | base64Encode }}.
func acceptItems(f any) any {
	v := reflect.ValueOf(f)
	fnType := v.Type()
	in := make([]reflect.Type, fnType.NumIn())
	out := []reflect.Type{fnType.Out(0), reflect.TypeFor[error]()}
	hasStrings := false
	for i := range in {
		if in[i] = fnType.In(i); in[i] == reflect.TypeFor[string]() {
			in[i], hasStrings = reflect.TypeFor[any](), true
		}
	}
	if !hasStrings {
		return f
	}
	return reflect.MakeFunc(reflect.FuncOf(in, out, fnType.IsVariadic()), func(args []reflect.Value) []reflect.Value {
		for i := range args {
			if fnType.In(i) != reflect.TypeFor[string]() {
				continue
			}
			if args[i].Elem().Kind() != reflect.String {
				err := fmt.Errorf("expected a string, got %v", args[i])
				return []reflect.Value{reflect.Zero(out[0]), reflect.ValueOf(&err).Elem()}
			}
			args[i] = args[i].Elem().Convert(fnType.In(i))
		}
		call := v.Call
		if fnType.IsVariadic() {
			call = v.CallSlice
		}
		result := call(args)
		if len(result) == 1 {
			result = append(result, reflect.Zero(out[1]))
		}
		return result
	}).Interface()
}
