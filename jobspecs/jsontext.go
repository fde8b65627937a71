package jobspecs

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/internal/values"
)

// jsonValue is a JSON value with its source range.
type jsonValue struct {
	at      hcl.Range
	plain   any // nil, bool, string or *big.Float; unused for objects and lists
	members []member
	list    []*jsonValue
	kind    byte // '{', '[' or 0
}

// member is one name and value of an object.
type member struct {
	name   string
	nameAt hcl.Range
	value  *jsonValue
}

// value converts v to a plain value, as values.FromHCL does for HCL.
func (v *jsonValue) value() any {
	switch v.kind {
	case '{':
		m := make(map[string]any, len(v.members))
		for _, mb := range v.members {
			m[mb.name] = mb.value.value()
		}
		return m
	case '[':
		list := make([]any, len(v.list))
		for i, e := range v.list {
			list[i] = e.value()
		}
		return list
	}
	return v.plain
}

func (v *jsonValue) null() bool { return v.kind == 0 && v.plain == nil }

// member returns the value of the named member, or nil.
func (v *jsonValue) member(name string) *jsonValue {
	for _, m := range v.members {
		if m.name == name {
			return m.value
		}
	}
	return nil
}

// jsonText parses JSON into values with source ranges.
type jsonText struct {
	*collector
	name string
	src  []byte
	dec  *jsontext.Decoder
}

// parseJSONText parses a JSON document that decodeText has returned. It returns nil after reporting an error.
func (c *collector) parseJSONText(name string, src []byte) *jsonValue {
	c.files[name] = src
	t := &jsonText{collector: c, name: name, src: src}
	if len(src) > MaxSource {
		t.errorf(t.span(0, 0), "the text is larger than %d bytes", MaxSource)
		return nil
	}

	// Like encoding/json, it accepts the escape of half a surrogate pair. readElements reports duplicate names.
	t.dec = jsontext.NewDecoder(bytes.NewBuffer(src),
		jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))
	v := t.readValue()
	if rest := bytes.TrimLeft(src[t.dec.InputOffset():], " \t\r\n"); v != nil && len(rest) > 0 {
		at := len(src) - len(rest)
		t.errorf(t.span(at, at+1), "unexpected text after the job")
		return nil
	}
	return v
}

// span returns the range between two byte offsets.
func (t *jsonText) span(start, end int) hcl.Range {
	return hcl.Range{Filename: t.name, Start: hcl.Pos{Byte: start}, End: hcl.Pos{Byte: end}}
}

// readToken returns the next token and its range. It returns false after reporting an error.
func (t *jsonText) readToken() (token jsontext.Token, at hcl.Range, ok bool) {
	start := len(t.src) - len(bytes.TrimLeft(t.src[t.dec.InputOffset():], " \t\r\n,:"))
	token, err := t.dec.ReadToken()
	at = t.span(start, int(t.dec.InputOffset()))

	syntax, isSyntax := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case isSyntax && !errors.Is(err, io.ErrUnexpectedEOF):
		t.errorf(t.span(int(syntax.ByteOffset), int(syntax.ByteOffset)+1), "invalid JSON: %v", syntax.Err)
	case err != nil:
		t.errorf(t.span(len(t.src), len(t.src)), "unexpected end of JSON")
	case t.dec.StackDepth() > MaxNesting:
		t.errorf(at, "objects and lists are nested deeper than %d levels", MaxNesting)
	default:
		return token, at, true
	}
	return token, at, false
}

// readValue returns the next value, or nil after reporting an error.
func (t *jsonText) readValue() *jsonValue {
	token, at, ok := t.readToken()
	if !ok {
		return nil
	}

	v := &jsonValue{at: at}
	switch token.Kind() {
	case '{', '[':
		v.kind = byte(token.Kind())
		if !t.readElements(v) {
			return nil
		}
	case '"':
		v.plain = token.String()
	case 't', 'f':
		v.plain = token.Bool()
	case '0':
		n, err := values.ParseNumber(token.String())
		if err != nil {
			t.errorf(at, "%v", err)
			return nil
		}
		v.plain = n
	}
	return v
}

// readElements reads the rest of an object or a list. It returns false after reporting an error.
func (t *jsonText) readElements(v *jsonValue) bool {
	seen := map[string]bool{}
	for t.dec.PeekKind() != '}' && t.dec.PeekKind() != ']' {
		var m member
		if v.kind == '{' {
			token, at, ok := t.readToken()
			if !ok {
				return false
			}
			m.name, m.nameAt = token.String(), at
			if seen[m.name] {
				t.errorf(at, "the name %q is used twice", m.name)
				return false
			}
			seen[m.name] = true
		}
		if m.value = t.readValue(); m.value == nil {
			return false
		}
		if v.kind == '{' {
			v.members = append(v.members, m)
		} else {
			v.list = append(v.list, m.value)
		}
	}

	_, end, ok := t.readToken()
	v.at.End = end.End
	return ok
}
