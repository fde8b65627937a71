package apiserver

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestDecodeErrorsNameTheirPlace(t *testing.T) {
	var into struct{ Groups []struct{ Count int } }
	const count = "invalid request body: field Groups.0.Count "
	const syntax = "the request body is not valid JSON: "
	for text, want := range map[string]string{
		`{"Groups": [{"Cont": 1}]}`:    `the body has an unknown field "Cont"`,
		`{"Groups": [{"Count": "1"}]}`: count + "is a string, expected a int",
		`{"Groups": [{"Count": 1.5}]}`: count + "is not a valid int: invalid syntax",
		`{"Groups": [`:                 syntax + "unexpected end of input",
		`{"Groups": x}`:                syntax + "invalid character 'x' at start of value at byte 12",
		"\ufeff{} {}":                  "the request body contains more than one JSON value",
	} {
		e, ok := errors.AsType[*api.Error](decodeStrict([]byte(text), &into))
		if !ok || e.Code != api.CodeInvalid || e.Message != want {
			t.Errorf("%s: got %v, want %s", text, e, want)
		}
	}
}
