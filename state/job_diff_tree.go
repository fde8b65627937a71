package state

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"
)

// jsonTreeConverter converts a value to the result of encoding it as JSON and decoding that with UseNumber, mostly
// without encoding it. A part that cannot be encoded becomes nil.
type jsonTreeConverter func(reflect.Value) any

// jsonTreeFor returns the converter for a type, which must not be recursive.
func jsonTreeFor(t reflect.Type) jsonTreeConverter {
	methods := reflect.PointerTo(t)
	custom := methods.Implements(reflect.TypeFor[json.Marshaler]()) ||
		methods.Implements(reflect.TypeFor[encoding.TextMarshaler]())

	switch kind := t.Kind(); {
	case custom, t == reflect.TypeFor[json.Number]():
	case kind == reflect.String:
		return jsonText
	case kind == reflect.Bool:
		return func(v reflect.Value) any { return v.Bool() }
	case kind == reflect.Int, kind == reflect.Int64:
		return func(v reflect.Value) any { return json.Number(strconv.FormatInt(v.Int(), 10)) }
	case kind == reflect.Interface:
		return jsonNullable(jsonDynamic)
	case kind == reflect.Pointer:
		elem := jsonTreeFor(t.Elem())
		return jsonNullable(func(v reflect.Value) any { return elem(v.Elem()) })
	case kind == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return jsonNullable(jsonSliceOf(jsonTreeFor(t.Elem())))
	case kind == reflect.Map && t.Key().Kind() == reflect.String:
		return jsonNullable(jsonMapOf(jsonTreeFor(t.Elem())))
	case kind == reflect.Struct:
		return jsonStructOf(t)
	}
	return jsonRoundTrip
}

// jsonRoundTrip is the slow converter for all types.
func jsonRoundTrip(v reflect.Value) (tree any) {
	if v.CanAddr() {
		v = v.Addr()
	}
	data, _ := json.Marshal(v.Interface()) // after an error, Decode leaves tree nil

	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	_ = d.Decode(&tree)
	return tree
}

func jsonText(v reflect.Value) any {
	if s := v.String(); utf8.ValidString(s) {
		return s
	}
	return jsonRoundTrip(v)
}

func jsonDynamic(v reflect.Value) any {
	if v.Elem().Type() == reflect.TypeFor[string]() {
		return jsonText(v.Elem())
	}
	return jsonRoundTrip(v)
}

func jsonNullable(convert jsonTreeConverter) jsonTreeConverter {
	return func(v reflect.Value) any {
		if v.IsNil() {
			return nil
		}
		return convert(v)
	}
}

func jsonSliceOf(elem jsonTreeConverter) jsonTreeConverter {
	return func(v reflect.Value) any {
		list := make([]any, v.Len())
		for i := range list {
			list[i] = elem(v.Index(i))
		}
		return list
	}
}

func jsonMapOf(elem jsonTreeConverter) jsonTreeConverter {
	return func(v reflect.Value) any {
		object := make(map[string]any, v.Len())
		for key, value := range v.Seq2() {
			if !utf8.ValidString(key.String()) {
				return jsonRoundTrip(v)
			}
			object[key.String()] = elem(value)
		}
		return object
	}
}

type jsonField struct {
	key, option string
	convert     jsonTreeConverter
}

func (f jsonField) omits(v reflect.Value) bool {
	if f.option != "omitempty" {
		return f.option == "omitzero" && v.IsZero()
	}

	kind := v.Kind()
	if kind == reflect.Map || kind == reflect.Slice || kind == reflect.Array {
		return v.Len() == 0
	}
	return kind != reflect.Struct && v.IsZero()
}

func jsonStructOf(t reflect.Type) jsonTreeConverter {
	var fields []jsonField
	required := 0
	for f := range t.Fields() {
		name, option, _ := strings.Cut(f.Tag.Get("json"), ",")
		customZero := reflect.PointerTo(f.Type).Implements(reflect.TypeFor[interface{ IsZero() bool }]())
		knownOption := option == "" || option == "omitempty" || option == "omitzero" && !customZero
		if f.Anonymous || !f.IsExported() || name == "-" || !knownOption {
			return jsonRoundTrip
		}

		fields = append(fields, jsonField{cmp.Or(name, f.Name), option, jsonTreeFor(f.Type)})
		if option == "" {
			required++
		}
	}

	return func(v reflect.Value) any {
		object := make(map[string]any, required)
		for i, f := range fields {
			if value := v.Field(i); !f.omits(value) {
				object[f.key] = f.convert(value)
			}
		}
		return object
	}
}
