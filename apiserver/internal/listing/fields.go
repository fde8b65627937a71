package listing

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
)

// FieldsByJSONName returns the fields of a struct by JSON name, following the rules of encoding/json.
func FieldsByJSONName(t reflect.Type) map[string]reflect.StructField {
	out := map[string]reflect.StructField{}
	addJSONFields(out, t, nil)
	return out
}

// addJSONFields adds the fields of t, which is embedded at the given field index.
func addJSONFields(out map[string]reflect.StructField, t reflect.Type, index []int) {
	for i := range t.NumField() {
		f := t.Field(i)
		f.Index = append(slices.Clone(index), i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		inner := f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		if f.Anonymous && name == "" && inner.Kind() == reflect.Struct {
			addJSONFields(out, inner, f.Index)
			continue
		}
		name = cmp.Or(name, f.Name)
		have, duplicate := out[name]
		// shadowed by an outer field
		if !f.IsExported() || name == "-" || duplicate && len(have.Index) <= len(f.Index) {
			continue
		}
		out[name] = f
	}
}

// FieldNames returns the JSON names of the fields of a struct and of its nested structs.
func FieldNames(t reflect.Type) []string {
	seen := map[reflect.Type]bool{}
	var names []string
	var walk func(t reflect.Type)
	walk = func(t reflect.Type) {
		for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
			t = t.Elem()
		}
		if t.Kind() != reflect.Struct || seen[t] {
			return
		}
		seen[t] = true
		for f := range t.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if f.IsExported() && name != "-" {
				names = append(names, cmp.Or(name, f.Name))
				walk(f.Type)
			}
		}
	}
	walk(t)
	return names
}

// DidYouMean returns a hint that suggests name, or "" if name is empty.
func DidYouMean(name string) string {
	if name == "" {
		return ""
	}
	return "did you mean " + name + "?"
}
