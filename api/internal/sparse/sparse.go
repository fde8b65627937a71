package sparse

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// Marshal is like json.Marshal, but omits struct fields that have their zero value. Decoding either result into a zero
// value gives the same value, provided that no UnmarshalJSON method fills in defaults.
func Marshal(v any) ([]byte, error) { return appendValue(nil, reflect.ValueOf(v)) }

func appendValue(out []byte, v reflect.Value) ([]byte, error) {
	switch {
	case !v.IsValid():
		return append(out, "null"...), nil
	case !isPlain(v.Type()):
		if v.CanAddr() {
			v = v.Addr() // its methods may have pointer receivers
		}
		text, err := json.Marshal(v.Interface())
		return append(out, text...), err
	case v.Kind() == reflect.Struct:
		return appendStruct(out, v)
	case v.IsNil():
		return append(out, "null"...), nil
	case v.Kind() == reflect.Pointer:
		return appendValue(out, v.Elem())
	}
	return appendSlice(out, v)
}

func appendSlice(out []byte, v reflect.Value) (_ []byte, err error) {
	out = append(out, '[')
	for i := range v.Len() {
		if i > 0 {
			out = append(out, ',')
		}
		if out, err = appendValue(out, v.Index(i)); err != nil {
			return nil, err
		}
	}
	return append(out, ']'), nil
}

func appendStruct(out []byte, v reflect.Value) (_ []byte, err error) {
	out = append(out, '{')
	empty := len(out)
	for field, value := range v.Fields() {
		name, option := parseTag(field)
		if !field.IsExported() || name == "-" || value.IsZero() || option == "omitempty" && isEmpty(value) {
			continue
		}
		if len(out) > empty {
			out = append(out, ',')
		}
		if out, err = appendValue(append(out, `"`+name+`":`...), value); err != nil {
			return nil, err
		}
	}
	return append(out, '}'), nil
}

func parseTag(field reflect.StructField) (name, option string) {
	name, option, _ = strings.Cut(field.Tag.Get("json"), ",")
	return cmp.Or(name, field.Name), option
}

func isEmpty(v reflect.Value) bool {
	return (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.Len() == 0
}

// isPlain reports whether t is a struct, or a pointer to or a slice of structs, whose fields are encoded one by one.
// All other types are left to encoding/json.
func isPlain(t reflect.Type) bool {
	if p := reflect.PointerTo(t); p.Implements(reflect.TypeFor[json.Marshaler]()) ||
		p.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return false
	}
	if t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		return isPlain(t.Elem())
	}
	if t.Kind() != reflect.Struct {
		return false
	}
	for field := range t.Fields() {
		_, option := parseTag(field)
		if field.Anonymous || !slices.Contains([]string{"", "omitempty", "omitzero"}, option) {
			return false
		}
	}
	return true
}
