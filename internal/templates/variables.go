package templates

import (
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
)

// Variable is a variable of the cluster.
type Variable struct {
	Path      string
	Namespace string
	Items     map[string]string
	Index     uint64 `json:"-"` // its ModifyIndex; not part of a rendering's digest
}

// String is the path: {{ range nomadVarList }}{{ . }}{{ end }}.
func (v Variable) String() string { return v.Path }

// ErrMissing says that a template reads a variable that there is not yet. Rendering it again helps once there is.
var ErrMissing = errors.New("is not there yet")

// Items is what a variable says, by the names of its items.
type Items map[string]Item

// Item is one value. Templates write {{ .password }} or {{ .password.Value }}.
type Item string

// Value is the text.
func (i Item) Value() string { return string(i) }

// Pair is an item with its name, or a key of Consul's with its value.
type Pair struct {
	Key, Value string
	K, V       string // the same
}

func pair(key, value string) Pair { return Pair{key, value, key, value} }

// Keys are the names, in order.
func (i Items) Keys() []string { return sortedKeys(i) }

// Values are the values in the order of their names.
func (i Items) Values() (all []string) {
	for _, name := range sortedKeys(i) {
		all = append(all, string(i[name]))
	}
	return all
}

// Tuples are names and values.
func (i Items) Tuples() (all []Pair) {
	for _, name := range sortedKeys(i) {
		all = append(all, pair(name, string(i[name])))
	}
	return all
}

// variables are the functions that read variables of the cluster: Nomad's, and those of Vault and Consul, whose paths
// are paths of variables.
func (r *rendering) variables() map[string]any {
	return map[string]any{
		"nomadVar": r.nomadVar,
		"nomadVarExists": func(path any) (bool, error) {
			v, err := r.variable(fmt.Sprint(path))
			return v != nil, err
		},
		"nomadVarList":     r.below,
		"nomadVarListSafe": r.below,

		"secret":  r.secret,
		"secrets": func(prefix string) ([]string, error) { return r.names(prefix) },

		"key": func(path string) (string, error) {
			v, found, err := r.key(path)
			return v, missing(path, found, err)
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

func missing(path string, found bool, err error) error {
	if err != nil || found {
		return err
	}
	return fmt.Errorf("variable %s %w; write it with `drover var put %s`", path, ErrMissing, path)
}

// variable reads a variable, nil for none.
func (r *rendering) variable(path string) (map[string]string, error) {
	v, err := r.ask("variable", strings.Trim(path, "/"))
	items, _ := v.(map[string]string)
	return items, err
}

func (r *rendering) nomadVar(path any) (Items, error) {
	items, err := r.variable(fmt.Sprint(path))
	if err := missing(fmt.Sprint(path), items != nil, err); err != nil {
		return nil, err
	}
	out := Items{}
	for name, value := range items {
		out[name] = Item(value)
	}
	return out, nil
}

// below reads the variables whose paths begin with a prefix: of all that the task may read without one.
func (r *rendering) below(prefix ...string) ([]Variable, error) {
	v, err := r.ask("variables", strings.TrimLeft(strings.Join(prefix, ""), "/"))
	all, _ := v.([]Variable)
	return all, err
}

// secret is what Vault answers for a path. Its second version has "data" in the path, and once more in the answer.
func (r *rendering) secret(path string, more ...string) (any, error) {
	if len(more) > 0 {
		return nil, fmt.Errorf("secret %q: there is no Vault to write to or to ask more of; write its path alone",
			path)
	}
	items, err := r.variable(path)
	if short := strings.Replace(path, "/data/", "/", 1); items == nil && err == nil && short != path {
		path = short
		items, err = r.variable(path)
	}
	if err := missing(path, items != nil, err); err != nil {
		return nil, err
	}
	data := map[string]any{"data": items}
	for name, value := range items {
		data[name] = value
	}
	return struct{ Data map[string]any }{data}, nil
}

// names are those directly below a path, directories with a slash.
func (r *rendering) names(prefix string) (names []string, err error) {
	prefix = strings.Trim(prefix, "/") + "/"
	all, err := r.below(prefix)
	for _, v := range all {
		if rest, ok := strings.CutPrefix(v.Path, prefix); ok {
			first, _, more := strings.Cut(rest, "/")
			if more {
				first += "/"
			}
			names = append(names, first)
		}
	}
	return slices.Compact(names), err
}

// key is the value of a key of Consul's: that of a variable with one item, or an item of the variable above.
func (r *rendering) key(key string) (value string, found bool, err error) {
	key = strings.Trim(key, "/")
	items, err := r.variable(key)
	if value, found = only(items); found || err != nil {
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

// only is the item "value", or the only one.
func only(items map[string]string) (value string, found bool) {
	if value, found = items["value"]; found || len(items) != 1 {
		return value, found
	}
	for _, value = range items {
	}
	return value, true
}

// pairs are the keys below a path with their values: those directly there, or all.
func (r *rendering) pairs(prefix string, deep bool) (out []Pair, err error) {
	prefix = strings.Trim(prefix, "/")
	all, err := r.below(prefix)
	add := func(key, value string) {
		if rest, ok := strings.CutPrefix(key, prefix+"/"); ok && (deep || !strings.Contains(rest, "/")) {
			out = append(out, pair(rest, value))
		}
	}
	for _, v := range all {
		if value, one := only(v.Items); one && v.Path != prefix {
			add(v.Path, value)
			continue
		}
		for _, name := range sortedKeys(v.Items) {
			add(v.Path+"/"+name, v.Items[name])
		}
	}
	return out, err
}

// texted is a function that takes an Item for each of its texts: {{ .password | base64Encode }}.
func texted(f any) any {
	v := reflect.ValueOf(f)
	was := v.Type()
	in := make([]reflect.Type, was.NumIn())
	out := []reflect.Type{was.Out(0), reflect.TypeFor[error]()}
	texts := false
	for i := range in {
		if in[i] = was.In(i); in[i] == reflect.TypeFor[string]() {
			in[i], texts = reflect.TypeFor[any](), true
		}
	}
	if !texts {
		return f
	}
	return reflect.MakeFunc(reflect.FuncOf(in, out, was.IsVariadic()), func(args []reflect.Value) []reflect.Value {
		for i := range args {
			if was.In(i) != reflect.TypeFor[string]() {
				continue
			}
			if args[i].Elem().Kind() != reflect.String {
				err := fmt.Errorf("want a text, not %v", args[i])
				return []reflect.Value{reflect.Zero(out[0]), reflect.ValueOf(&err).Elem()}
			}
			args[i] = args[i].Elem().Convert(was.In(i))
		}
		call := v.Call
		if was.IsVariadic() {
			call = v.CallSlice
		}
		result := call(args)
		if len(result) == 1 {
			result = append(result, reflect.Zero(out[1]))
		}
		return result
	}).Interface()
}
