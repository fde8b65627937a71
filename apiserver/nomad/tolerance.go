package nomad

import (
	"bytes"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/overload"
	"github.com/drover-io/drover/state"
)

// knownParameters returns the parameters of q that the route accepts. The regular API rejects the others as possible
// misspellings, but Nomad's clients add new ones with each release.
func knownParameters(rt *api.Route, q url.Values) url.Values {
	known := rt.Parameters()
	q = maps.Clone(q)
	maps.DeleteFunc(q, func(name string, _ []string) bool { return !slices.Contains(known, name) })
	return q
}

// dropUnset removes the fields of a JSON document that type t does not have and that have a zero value. Nomad's clients
// send every field that they know. Data that does not fit t is returned as it is, for the decoder to report.
func dropUnset(data []byte, t reflect.Type) []byte {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	var cleaned any
	switch {
	case t == reflect.TypeFor[state.Job](): // the parser of job files does the same
		return data
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		var items []json.RawMessage
		if json.Unmarshal(data, &items) != nil {
			return data
		}
		for i := range items {
			items[i] = dropUnset(items[i], t.Elem())
		}
		cleaned = items
	case t.Kind() == reflect.Struct:
		var fields map[string]json.RawMessage
		if json.Unmarshal(data, &fields) != nil || len(fields) == 0 {
			return data
		}
		dropUnsetFields(fields, t)
		cleaned = fields
	default:
		return data
	}
	var out bytes.Buffer
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false) // escapes could push the body over its limit
	if enc.Encode(cleaned) != nil {
		return data
	}
	return bytes.TrimSpace(out.Bytes())
}

// dropUnsetFields is like dropUnset for a decoded object and a struct type.
func dropUnsetFields(fields object, t reflect.Type) {
	known := reflect.VisibleFields(t)
	for name, value := range fields {
		if field := fieldType(known, name); field != nil {
			fields[name] = dropUnset(value, field)
		} else if isUnset(value) {
			delete(fields, name)
		}
	}
}

// encodeRequest encodes the body of a route that accepts type t. An object, which may hold a large job, is encoded only
// once.
func encodeRequest(body any, t reflect.Type) ([]byte, error) {
	if fields, ok := body.(object); ok && t.Kind() == reflect.Struct {
		fields = maps.Clone(fields)
		dropUnsetFields(fields, t)
		return json.Marshal(fields)
	}

	data, err := json.Marshal(body)
	return dropUnset(data, t), err
}

// fieldType returns the type of the field that encoding/json decodes name into, or nil.
func fieldType(fields []reflect.StructField, name string) reflect.Type {
	for _, f := range fields {
		tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.IsExported() && (strings.EqualFold(tag, name) || tag == "" && strings.EqualFold(f.Name, name)) {
			return f.Type
		}
	}
	return nil
}

// isUnset reports whether a JSON value is the encoding of a zero value in Go.
func isUnset(data []byte) bool {
	var v any
	return json.Unmarshal(data, &v) == nil && isZero(v)
}

func isZero(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		for _, inner := range v {
			if !isZero(inner) {
				return false
			}
		}
		return true
	case []any:
		return len(v) == 0
	case string:
		return v == "" || v == "0s" || v == "0001-01-01T00:00:00Z"
	}
	return v == nil || v == false || v == 0.0
}

// decodeBody decodes the request body. An unknown field is an error only if it is set, because ignoring it would give
// the client something other than what it requested.
func decodeBody[T any](x *exchange) (*T, error) {
	data, err := x.body()
	if err != nil {
		return nil, err
	}
	if len(bytes.TrimSpace(data)) == 0 {
		data = []byte("{}")
	}
	out := new(T)
	decoder := overload.NewDecoder(dropUnset(data, reflect.TypeFor[T]()), true)
	if err := jsonv2.UnmarshalDecode(decoder, out); err != nil {
		if name, unknown := overload.UnknownField(err); unknown {
			return nil, api.NewError(api.CodeInvalid, "omit it", "the field %q is not supported", name)
		}
		return nil, api.NewError(api.CodeInvalid, "", "cannot decode the request body: %s", err)
	}
	return out, nil
}

// object is a JSON object whose fields are passed on as they are.
type object map[string]json.RawMessage

// key returns the key of a field as the client spelled it. Like encoding/json, Nomad ignores its case.
func (o object) key(name string) string {
	for key := range o {
		if strings.EqualFold(key, name) {
			return key
		}
	}
	return name
}

// text returns the value of a string field, or "".
func (o object) text(name string) (value string) {
	_ = json.Unmarshal(o[o.key(name)], &value) // a value of another type is reported when it is passed on
	return value
}

// set sets a field to a value that can always be encoded.
func (o object) set(name string, value any) { o[o.key(name)], _ = json.Marshal(value) }

// decodeObject decodes a request body that is passed on with few changes.
func decodeObject(x *exchange) (object, error) {
	o, err := decodeBody[object](x)
	if err != nil || *o == nil {
		return object{}, err
	}
	return *o, nil
}

// objectOf decodes a JSON object. It returns nil for anything else.
func objectOf(data []byte) (o object) {
	if json.Unmarshal(data, &o) != nil {
		return nil
	}
	return o
}
