package wording

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Sentence capitalizes a message and ends it with a period. An empty message stays empty.
func Sentence(text string) string {
	if text = Capitalize(strings.TrimSpace(text)); text != "" && !strings.HasSuffix(text, ".") {
		text += "."
	}
	return text
}

// Capitalize converts the first letter of text to uppercase.
func Capitalize(text string) string {
	r, n := utf8.DecodeRuneInString(text)
	if n == 0 {
		return ""
	}
	return string(unicode.ToUpper(r)) + text[n:]
}

// Duration formats d without trailing zero units: "1h" instead of "1h0m0s".
func Duration(d time.Duration) string {
	text := d.String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}

// FirstNames lists at most limit names and counts the rest, as in "a, b, c and 2 more".
func FirstNames(names []string, limit int) string {
	if more := len(names) - limit; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), more)
	}
	return strings.Join(names, ", ")
}
