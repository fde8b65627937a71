package jobspecs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/drover-io/drover/state"
)

// fill stores a normalized block in the struct dst, using the JSON names in the field table. The result is the same as
// that of decoding the block's JSON form, and shares no memory with the tree.
func fill(dst reflect.Value, n *node) error {
	if n.LabelKey != "" && !n.has("id") {
		if err := setField(dst, n.LabelKey, n.label); err != nil {
			return err
		}
	}
	for name, a := range n.attrs {
		f := n.schema.attrs[name]
		if a.invalid && a.keys == nil || len(f.JSON) == 0 || empty(a.value) {
			continue
		}
		if err := setField(dst, f.JSON[0], a.value); err != nil {
			return err
		}
	}
	for _, k := range n.children {
		if err := addBlock(dst, k); err != nil {
			return err
		}
	}
	return nil
}

// addBlock stores a nested block in its parent's struct.
func addBlock(parent reflect.Value, k *node) error {
	name := k.JSON[0]
	if k.Path == "network.port" && k.has("static") {
		name = k.JSON[1]
	}
	field, err := fieldByJSONName(parent, name)
	if err != nil {
		return err
	}
	if field.Kind() == reflect.Pointer && field.Type().Elem().Kind() == reflect.Slice {
		if field.IsNil() {
			field.Set(reflect.New(field.Type().Elem()))
		}
		field = field.Elem()
	}
	switch field.Kind() {
	case reflect.Map:
		if field.IsNil() {
			field.Set(reflect.MakeMap(field.Type()))
		}
		element := reflect.New(field.Type().Elem()).Elem()
		err := fill(newStruct(element), k)
		field.SetMapIndex(reflect.ValueOf(k.label), element)
		return err
	case reflect.Slice:
		field.Grow(1)
		field.SetLen(field.Len() + 1)
		field = field.Index(field.Len() - 1)
	}
	return fill(newStruct(field), k)
}

// newStruct sets v, a struct or a pointer to one, to an empty struct and returns that struct.
func newStruct(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		return v.Elem()
	}
	v.SetZero()
	return v
}

// setField stores an attribute's value in a struct.
func setField(dst reflect.Value, name string, value any) error {
	field, err := fieldByJSONName(dst, name)
	if err != nil || setSimple(field, value) {
		return err
	}
	if config, ok := field.Addr().Interface().(*map[string]any); ok && *config == nil {
		copied, exact := copyAsDecoded(value)
		if m, isMap := copied.(map[string]any); exact && isMap {
			*config = m
			return nil
		}
	}

	text, err := json.Marshal(value)
	if err == nil {
		dec := json.NewDecoder(bytes.NewReader(text))
		dec.DisallowUnknownFields()
		err = dec.Decode(field.Addr().Interface())
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// setSimple stores a value that needs no conversion, and reports whether it did.
func setSimple(field reflect.Value, value any) bool {
	switch v := value.(type) {
	case string:
		if field.Kind() == reflect.String && utf8.ValidString(v) {
			field.SetString(v)
			return true
		}
	case bool:
		if field.Kind() == reflect.Bool {
			field.SetBool(v)
			return true
		}
	case int64:
		if field.CanInt() && !field.OverflowInt(v) {
			field.SetInt(v)
			return true
		}
	case []string:
		if list, ok := field.Addr().Interface().(*[]string); ok && !slices.ContainsFunc(v, invalidUTF8) {
			*list = slices.Clone(v)
			return true
		}
	case map[string]string:
		if m, ok := field.Addr().Interface().(*map[string]string); ok && *m == nil && validUTF8Map(v) {
			*m = maps.Clone(v)
			return true
		}
	}
	return false
}

// copyAsDecoded returns what encoding v as JSON and decoding it would. It handles only the usual values.
func copyAsDecoded(v any) (copied any, ok bool) {
	switch value := v.(type) {
	case nil, bool:
		return v, true
	case string:
		return v, utf8.ValidString(value)
	case float64:
		return v, !math.IsInf(value, 0) && !math.IsNaN(value)
	case []any:
		list := make([]any, len(value))
		for i := range value {
			if list[i], ok = copyAsDecoded(value[i]); !ok {
				return nil, false
			}
		}
		return list, value != nil
	case map[string]any:
		m := make(map[string]any, len(value))
		for key := range value {
			if m[key], ok = copyAsDecoded(value[key]); !ok || invalidUTF8(key) {
				return nil, false
			}
		}
		return m, value != nil
	}
	return nil, false
}

func validUTF8Map(m map[string]string) bool {
	for key, value := range m {
		if invalidUTF8(key) || invalidUTF8(value) {
			return false
		}
	}
	return true
}

func invalidUTF8(s string) bool { return !utf8.ValidString(s) }

func fieldByJSONName(v reflect.Value, name string) (reflect.Value, error) {
	index, ok := jobFields()[structField{v.Type(), name}]
	if !ok {
		return reflect.Value{}, fmt.Errorf("%s has no field %s", v.Type(), name)
	}
	return v.FieldByIndex(index), nil
}

// structField identifies a field of a struct type by its JSON name.
type structField struct {
	owner reflect.Type
	name  string
}

// jobFields returns the index of every field of the structs in a state.Job.
var jobFields = sync.OnceValue(func() map[structField][]int {
	return fieldIndexes(reflect.TypeFor[state.Job]())
})

func fieldIndexes(t reflect.Type) map[structField][]int {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return fieldIndexes(t.Elem())
	case reflect.Struct:
		all := map[structField][]int{}
		for _, f := range reflect.VisibleFields(t) {
			tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			all[structField{t, cmp.Or(tag, f.Name)}] = f.Index
			maps.Copy(all, fieldIndexes(f.Type))
		}
		return all
	}
	return nil
}
