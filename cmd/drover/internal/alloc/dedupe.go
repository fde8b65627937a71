package alloc

import (
	"strings"
	"unicode"
)

// longMessage is the minimum length of a message that is deduplicated.
const longMessage = 80

// MessageDeduper remembers long messages that were printed, keyed by the part that is the same in every attempt.
type MessageDeduper map[string]string

// Dedupe returns message, or a short reference to it if it was printed before. Each retry tends to repeat the same
// error.
func (d MessageDeduper) Dedupe(message string) string {
	if len(message) < longMessage {
		return message
	}
	key := strings.Map(func(r rune) rune { // drop digits: ports and durations differ in each attempt
		if unicode.IsDigit(r) {
			return -1
		}
		return r
	}, message)
	if d[key] != "" {
		return "same message as above"
	}
	d[key] = message
	return message
}

// Abbreviate replaces previously printed messages in text with short references.
func (d MessageDeduper) Abbreviate(text string) string {
	for _, message := range d {
		text = strings.Replace(text, message, "see above", 1)
	}
	return text
}
