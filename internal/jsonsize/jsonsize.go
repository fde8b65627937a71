package jsonsize

import "fmt"

// MaxDepth limits the nesting of objects and lists, because much of their processing is recursive.
const MaxDepth = 64

// Size counts the contents of a JSON text.
type Size struct {
	Values   int // members of objects and elements of lists
	Elements int // of lists only
}

// Measure returns the size of a text, which need not be valid. If the text exceeds limit or MaxDepth, it returns an
// error whose message continues a sentence about the text.
func Measure(text []byte, limit Size) (s Size, err error) {
	var open [MaxDepth + 1]byte // the bracket at each depth
	depth, previous := 0, byte(0)

	for i := 0; i < len(text); i++ {
		b := text[i]
		switch b {
		case ' ', '\t', '\r', '\n':
			continue
		case '}', ']':
			depth, previous = max(0, depth-1), b
			continue
		}

		switch previous {
		case '{', '[', ',':
			s.Values++
			if open[depth] == '[' {
				s.Elements++
			}
		}
		previous = b

		switch b {
		case '"':
			i = endOfString(text, i)
		case '{', '[':
			if depth == MaxDepth {
				return s, fmt.Errorf("is nested more than %d levels deep", MaxDepth)
			}
			depth++
			open[depth] = b
		}
	}

	switch {
	case s.Elements > limit.Elements:
		return s, fmt.Errorf("has %d list elements, the limit is %d", s.Elements, limit.Elements)
	case s.Values > limit.Values:
		return s, fmt.Errorf("has %d values, the limit is %d", s.Values, limit.Values)
	}
	return s, nil
}

// endOfString returns the position of the quote that closes the one at i, or a position after the text.
func endOfString(text []byte, i int) int {
	for i++; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i
}
