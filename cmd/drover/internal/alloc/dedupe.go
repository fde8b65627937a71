package alloc

import (
	"strings"
	"unicode"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/failfast"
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

	short := d.Abbreviate(message)
	d[key] = message
	return short
}

// Event is like Dedupe for the message of an event. It keeps the progress of a download, whose numbers are the news.
func (d MessageDeduper) Event(e state.TaskEvent) string {
	if failfast.IsDownloadProgress(e) {
		return e.Message
	}
	return d.Dedupe(SimplifyCheckNames(e.Message))
}

// Abbreviate replaces the longest previously printed message in text with a short reference. The end of a message
// counts too, because several events wrap the same error.
func (d MessageDeduper) Abbreviate(text string) string {
	longest := ""
	for _, message := range d {
		for rest := message; len(rest) >= longMessage; _, rest, _ = strings.Cut(rest, ": ") {
			if len(rest) > len(longest) && strings.Contains(text, rest) {
				longest = rest
			}
		}
	}
	if longest == "" {
		return text
	}
	return strings.Replace(text, longest, "see above", 1)
}
