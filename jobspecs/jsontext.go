package jobspecs

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/drover-io/drover/internal/values"
	"github.com/hashicorp/hcl/v2"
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

// jsonText parses valid JSON into values with source ranges.
type jsonText struct {
	*collector
	name string
	src  []byte
	text string // src as a string; strings without escapes are slices of it
	pos  int
}

// parseJSONText parses a JSON document. It returns nil after reporting an error.
func (c *collector) parseJSONText(name string, src []byte) *jsonValue {
	c.files[name] = src
	t := &jsonText{collector: c, name: name, src: src}
	switch i := checkJSON(src); {
	case len(src) > MaxSource:
		t.errorf(t.span(0, 0), "the text is larger than %d bytes", MaxSource)
	case !utf8.Valid(src):
		bad := badUTF8(src)
		t.errorf(t.span(bad, bad+1), "the text is not UTF-8")
	case i >= 0:
		t.errorf(t.span(i, i+1), "objects and lists are nested deeper than %d levels", MaxNesting)
	case !json.Valid(src):
		t.reportSyntaxError()
	default:
		t.text = string(src)
		return t.next()
	}
	return nil
}

func badUTF8(src []byte) int {
	for i := 0; i < len(src); {
		r, n := utf8.DecodeRune(src[i:])
		if r == utf8.RuneError && n == 1 {
			return i
		}
		i += n
	}
	return -1
}

// span returns the range between two byte offsets.
func (t *jsonText) span(start, end int) hcl.Range {
	return hcl.Range{Filename: t.name, Start: hcl.Pos{Byte: start}, End: hcl.Pos{Byte: end}}
}

// reportSyntaxError reports why the text is not valid JSON.
func (t *jsonText) reportSyntaxError() {
	dec := json.NewDecoder(bytes.NewReader(t.src))
	err := dec.Decode(new(json.RawMessage))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		at := max(0, int(syntax.Offset)-1)
		t.errorf(t.span(at, at+1), "invalid JSON: %v", err)
	} else if err != nil {
		t.errorf(t.span(len(t.src), len(t.src)), "unexpected end of JSON")
	} else {
		at := len(t.src) - len(bytes.TrimLeft(t.src[dec.InputOffset():], " \t\r\n"))
		t.errorf(t.span(at, at+1), "unexpected text after the job")
	}
}

// peek skips white space and separators, and returns the first byte of the next token.
func (t *jsonText) peek() byte {
	for {
		switch b := t.src[t.pos]; b {
		case ' ', '\t', '\r', '\n', ',', ':':
			t.pos++
		default:
			return b
		}
	}
}

// next reads a value. It returns nil after reporting an error.
func (t *jsonText) next() *jsonValue {
	first := t.peek()
	start, v := t.pos, new(jsonValue)
	switch first {
	case '{', '[':
		v.kind = first
		if !t.readElements(v) {
			return nil
		}
	case '"':
		v.plain = t.readString()
	case 't', 'f':
		v.plain = t.readWord() == "true"
	case 'n':
		t.readWord()
	default:
		n, err := values.ParseNumber(t.readWord())
		if err != nil {
			t.errorf(t.span(start, t.pos), "%v", err)
			return nil
		}
		v.plain = n
	}
	v.at = t.span(start, t.pos)
	return v
}

// readWord reads a number, true, false or null.
func (t *jsonText) readWord() string {
	word := t.text[t.pos:]
	if n := strings.IndexAny(word, ",}] \t\r\n"); n >= 0 {
		word = word[:n]
	}
	t.pos += len(word)
	return word
}

func (t *jsonText) readString() string {
	start := t.pos
	t.pos = endOfString(t.src, start) + 1
	if s := t.text[start+1 : t.pos-1]; strings.IndexByte(s, '\\') < 0 {
		return s
	}
	var unescaped string
	_ = json.Unmarshal(t.src[start:t.pos], &unescaped) // the text is valid
	return unescaped
}

// readElements reads an object or a list. It returns false after reporting an error.
func (t *jsonText) readElements(v *jsonValue) bool {
	seen := map[string]bool{}
	for t.pos++; t.peek() != '}' && t.peek() != ']'; {
		var m member
		if v.kind == '{' {
			start := t.pos
			m.name = t.readString()
			m.nameAt = t.span(start, t.pos)
			if seen[m.name] {
				t.errorf(m.nameAt, "the name %q is used twice", m.name)
				return false
			}
			seen[m.name] = true
		}
		if m.value = t.next(); m.value == nil {
			return false
		}
		if v.kind == '{' {
			v.members = append(v.members, m)
		} else {
			v.list = append(v.list, m.value)
		}
	}
	t.pos++
	return true
}
