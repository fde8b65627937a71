package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/server/internal/fields"
	"github.com/drover-io/drover/internal/nearest"
)

// maxNesting bounds how deep a JSON body may nest, as much of what is done with it is recursive.
const maxNesting = 64

// decodeStrict decodes a user's body and refuses unknown fields.
func decodeStrict(data []byte, into any) error {
	return decode(bytes.TrimPrefix(data, []byte("\ufeff")), into, true) // some editors begin files with a mark
}

// decodeLenient decodes another agent's body, which may be of a newer version.
func decodeLenient(data []byte, into any) error { return decode(data, into, false) }

func decode(data []byte, into any, strict bool) error {
	if len(bytes.TrimSpace(data)) == 0 {
		data = []byte("{}") // an empty body
	}
	if nesting(data) > maxNesting {
		return api.NewError(api.CodeTooLarge, "", "the body nests more than %d levels deep", maxNesting)
	}
	dec := json.NewDecoder(bytes.NewReader(data))
	if strict {
		dec.DisallowUnknownFields()
	}
	if err := dec.Decode(into); err != nil {
		return badBody(err, reflect.TypeOf(into))
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return api.NewError(api.CodeInvalid, "", "the body has more than one JSON value")
	}
	return nil
}

// nesting is how deep the brackets of a JSON text nest.
func nesting(data []byte) int {
	depth, deepest := 0, 0
	inString, escaped := false, false
	for _, b := range data {
		switch {
		case escaped:
			escaped = false
		case inString:
			escaped = b == '\\'
			inString = b != '"'
		case b == '"':
			inString = true
		case b == '{' || b == '[':
			depth++
			deepest = max(deepest, depth)
		case b == '}' || b == ']':
			depth--
		}
	}
	return deepest
}

// badBody says what is wrong with a body.
func badBody(err error, t reflect.Type) *api.Error {
	var syntax *json.SyntaxError
	var kind *json.UnmarshalTypeError
	switch {
	case errors.As(err, &syntax):
		return api.NewError(api.CodeInvalid, "", "the body is not JSON: %s at byte %d", syntax, syntax.Offset)
	case errors.As(err, &kind):
		return api.NewError(api.CodeInvalid, "",
			"the body's %s is a %s, want a %s", orValue(kind.Field), kind.Value, kind.Type)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return api.NewError(api.CodeInvalid, "", "the body is not JSON: it ends too early")
	}
	// encoding/json has no type for this error.
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		name = strings.Trim(name, `"`)
		return api.NewError(api.CodeInvalid, fields.DidYouMean(nearest.Name(name, fields.Names(t))),
			"the body has an unknown field %q", name)
	}
	return api.NewError(api.CodeInvalid, "", "decode the body: %s", err)
}

func orValue(field string) string {
	if field == "" {
		return "value"
	}
	return "field " + field
}
