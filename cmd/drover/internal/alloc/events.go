package alloc

import (
	"strings"
	"unicode"
)

// longMessage is the length from which a message is printed only once.
const longMessage = 80

// MessageDeduper remembers long messages that were printed, keyed by the part that is the same in every attempt.
type MessageDeduper map[string]string

// Dedupe returns message, or a short reference to it if it was printed before. Each retry tends to repeat the same
// error.
func (said MessageDeduper) Dedupe(message string) string {
	if len(message) < longMessage {
		return message
	}
	key := strings.Map(func(r rune) rune { // without ports and durations, which differ each time
		if unicode.IsDigit(r) {
			return -1
		}
		return r
	}, message)
	if said[key] != "" {
		return "the same again"
	}
	said[key] = message
	return message
}

// Abbreviate replaces previously printed messages in text with short references.
func (said MessageDeduper) Abbreviate(text string) string {
	for _, message := range said {
		text = strings.Replace(text, message, "see above", 1)
	}
	return text
}
