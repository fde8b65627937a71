package openapi

import (
	"encoding"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/listing"
	"github.com/drover-io/drover/state"
)

// schemas converts Go types to JSON schemas, following encoding/json. Structs become named components.
type schemas struct {
	components object
	names      map[reflect.Type]string
	taken      map[string]reflect.Type
	requested  map[reflect.Type]bool // types used in requests, whose fields are optional
}

func errorType() reflect.Type { return reflect.TypeFor[api.Error]() }

func newSchemas(routes []api.Route) *schemas {
	s := &schemas{components: object{}, names: map[reflect.Type]string{}, taken: map[string]reflect.Type{},
		requested: map[reflect.Type]bool{}}
	for _, r := range routes {
		if r.Request != nil {
			s.markRequest(r.Request)
		}
	}
	return s
}

// markRequest records every struct that is reachable from a request type.
func (s *schemas) markRequest(t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		s.markRequest(t.Elem())
	case reflect.Struct:
		// Only agents send a deleted volume, and always whole. It must not make the fields of all volumes optional.
		if s.requested[t] || t == reflect.TypeFor[state.DeletedVolume]() {
			return
		}
		s.requested[t] = true
		for _, f := range listing.FieldsByJSONName(t) {
			s.markRequest(f.Type)
		}
	}
}

// customSchema returns the schema of a type with a custom JSON encoding, or nil for other types.
func customSchema(t reflect.Type) object {
	switch t {
	case reflect.TypeFor[time.Duration]():
		return object{"type": "integer", "format": "int64", "description": "nanoseconds"}
	case reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case reflect.TypeFor[json.RawMessage]():
		return object{} // any
	case reflect.TypeFor[[]byte]():
		return object{"type": "string", "contentEncoding": "base64"}
	}
	if t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return object{"type": "string"}
	}
	return nil
}

// of returns the schema of a type.
func (s *schemas) of(t reflect.Type) object {
	if custom := customSchema(t); custom != nil {
		return custom
	}
	switch t.Kind() {
	case reflect.Pointer:
		return s.of(t.Elem())
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Int64:
		return object{"type": "integer", "format": "int64"}
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return object{"type": "integer", "format": "uint64", "minimum": 0}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32:
		return object{"type": "integer"}
	case reflect.Float32, reflect.Float64:
		return object{"type": "number"}
	case reflect.Slice, reflect.Array:
		return object{"type": "array", "items": s.of(t.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.of(t.Elem())}
	case reflect.Struct:
		return object{"$ref": "#/components/schemas/" + s.component(t)}
	}
	return object{} // any
}

// component adds a struct to the components and returns its name.
func (s *schemas) component(t reflect.Type) string {
	if name, known := s.names[t]; known {
		return name
	}
	name := componentName(t)
	if name == "" || s.taken[name] != nil { // only for a caller's own routes; see TestNamesDoNotDependOnOtherTypes
		pkg := t.PkgPath()[strings.LastIndexByte(t.PkgPath(), '/')+1:]
		name = strings.ToUpper(pkg[:1]) + pkg[1:] + name
	}
	s.names[t], s.taken[name] = name, t
	properties, required := object{}, []string{}
	byName := listing.FieldsByJSONName(t)
	// Sort the fields, so that types with the same name always get the same components.
	for _, field := range slices.Sorted(maps.Keys(byName)) {
		f := byName[field]
		schema := s.of(f.Type)
		_, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		omitted := strings.Contains(options, "omitempty") || strings.Contains(options, "omitzero")
		if !omitted && nilable(f.Type) {
			schema = orNull(schema)
		}
		if !omitted {
			required = append(required, field)
		}
		properties[field] = schema
	}
	for field, f := range formerFields(t) {
		properties[field] = s.of(f.Type)
	}
	component := object{"type": "object", "properties": properties}
	if !s.requested[t] && len(required) > 0 {
		component["required"] = required
	}
	s.components[name] = component
	return name
}

// nilable reports whether a field of the type may be null.
func nilable(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice:
		return t != reflect.TypeFor[json.RawMessage]()
	}
	return false
}

// orNull allows a schema to be null.
func orNull(schema object) object {
	if kind, ok := schema["type"].(string); ok {
		schema["type"] = []string{kind, "null"}
		return schema
	}
	if _, ref := schema["$ref"]; ref {
		return object{"oneOf": []any{schema, object{"type": "null"}}}
	}
	return schema
}
