package overload

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
)

// TrimBOM returns a body without the byte order mark that some editors write, which RFC 8259 lets a parser ignore.
func TrimBOM(data []byte) []byte { return bytes.TrimPrefix(data, []byte("\ufeff")) }

// NewDecoder returns a decoder that accepts what encoding/json does, but has the typed errors of encoding/json/v2.
// A strict one rejects unknown fields.
func NewDecoder(data []byte, strict bool) *jsontext.Decoder {
	return jsontext.NewDecoder(bytes.NewBuffer(data), jsonv1.DefaultOptionsV1(),
		jsonv1.ReportErrorsWithLegacySemantics(false), json.RejectUnknownMembers(strict))
}

// UnknownField returns the name of the field if err is a strict decoder's rejection of one.
func UnknownField(err error) (name string, ok bool) {
	semantic, ok := errors.AsType[*json.SemanticError](err)
	if !ok || !errors.Is(semantic.Err, json.ErrUnknownName) {
		return "", false
	}
	return semantic.JSONPointer.LastToken(), true
}
