package sizeof

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
)

// MaxJSONDepth limits the nesting of objects and lists, because much of their processing is recursive.
const MaxJSONDepth = 64

// JSONSize counts the contents of a JSON text.
type JSONSize struct {
	Values   int // members of objects and elements of lists
	Elements int // of lists only
}

// JSON returns the size of a text up to its first syntax error, where decoders stop too. If that exceeds limit or
// MaxDepth, it returns an error whose message continues a sentence about the text.
func JSON(text []byte, limit JSONSize) (s JSONSize, err error) {
	// It must accept whatever encoding/json does. The decoder reads a Buffer in place.
	dec := jsontext.NewDecoder(bytes.NewBuffer(text), json.DefaultOptionsV1())
	for {
		parent, read := dec.StackIndex(dec.StackDepth())
		token, err := dec.ReadToken()
		if err != nil {
			return s, s.check(limit)
		}

		switch kind := token.Kind(); {
		case dec.StackDepth() > MaxJSONDepth:
			return s, fmt.Errorf("is nested more than %d levels deep", MaxJSONDepth)
		case kind == '}', kind == ']':
		case parent == '[':
			s.Values++
			s.Elements++
		case parent == '{' && read%2 == 0: // the name of a member
			s.Values++
		}
	}
}

func (s JSONSize) check(limit JSONSize) error {
	switch {
	case s.Elements > limit.Elements:
		return fmt.Errorf("has %d list elements, the limit is %d", s.Elements, limit.Elements)
	case s.Values > limit.Values:
		return fmt.Errorf("has %d values, the limit is %d", s.Values, limit.Values)
	}
	return nil
}
