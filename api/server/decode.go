package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/internal/body"
	"github.com/drover-io/drover/api/server/internal/fields"
	"github.com/drover-io/drover/internal/nearest"
	"github.com/drover-io/drover/state"
)

// decodeStrict decodes a request body from a user and rejects unknown fields.
func decodeStrict(data []byte, into any) error {
	return decode(bytes.TrimPrefix(data, []byte("\ufeff")), into, true) // some editors write a byte order mark
}

// decodeLenient decodes a request body from another agent, which may run a newer version.
func decodeLenient(data []byte, into any) error { return decode(data, into, false) }

func decode(data []byte, into any, strict bool) error {
	if len(bytes.TrimSpace(data)) == 0 {
		data = []byte("{}")
	}
	if _, err := body.Measure(data, state.MaxAppliedBytes); err != nil { // admitBody checks the route's own limits
		return err
	}
	dec := json.NewDecoder(bytes.NewReader(data))
	if strict {
		dec.DisallowUnknownFields()
	}
	if err := dec.Decode(into); err != nil {
		return badBody(err, reflect.TypeOf(into))
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return api.NewError(api.CodeInvalid, "", "the request body contains more than one JSON value")
	}
	return nil
}

// badBody converts a JSON decoding error into an API error. Released clients match the prefix "the body has an unknown
// field " to detect an older agent, so that message must not change.
func badBody(err error, t reflect.Type) *api.Error {
	var syntax *json.SyntaxError
	var kind *json.UnmarshalTypeError
	switch {
	case errors.As(err, &syntax):
		return api.NewError(api.CodeInvalid, "", "the request body is not valid JSON: %s at byte %d", syntax,
			syntax.Offset)
	case errors.As(err, &kind):
		return api.NewError(api.CodeInvalid, "",
			"invalid request body: %s is a %s, expected a %s", describeField(kind.Field), kind.Value, kind.Type)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return api.NewError(api.CodeInvalid, "", "the request body is not valid JSON: unexpected end of input")
	}
	// encoding/json has no type for this error.
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		name = strings.Trim(name, `"`)
		return api.NewError(api.CodeInvalid, fields.DidYouMean(nearest.Name(name, fields.Names(t))),
			"the body has an unknown field %q", name)
	}
	return api.NewError(api.CodeInvalid, "", "cannot decode the request body: %s", err)
}

func describeField(field string) string {
	if field == "" {
		return "value"
	}
	return "field " + field
}
