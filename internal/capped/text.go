package capped

import "strings"

// Text returns at most the first limit bytes of text, as valid UTF-8.
func Text(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}
