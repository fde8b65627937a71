package hclgen

import "strings"

// HCL's parser splits a string at each of the breaks, and takes quadratic time to put it together again. A string with
// more than maxBreaks is therefore written as a list of chunks.
const (
	breaks      = "\n$%"
	maxBreaks   = 1000
	chunkBreaks = 250
)

// isLong reports whether text is a literal that must be written with joined.
func isLong(text string) bool {
	count := 0
	for _, c := range breaks {
		count += strings.Count(text, string(c))
	}
	return count > maxBreaks && !strings.Contains(text, marker)
}

// joined returns an expression that concatenates the chunks of a text.
func joined(text string) string {
	var out strings.Builder
	for text != "" {
		chunk := firstChunk(text)
		text = text[len(chunk):]

		if isMultiline(chunk) {
			out.WriteString(heredoc(chunk) + "\n,\n")
		} else {
			out.WriteString(Quote(chunk) + ",\n")
		}
	}
	return "join(\"\", [\n" + out.String() + "])"
}

// firstChunk returns a prefix with at most chunkBreaks breaks, in whole lines if possible.
func firstChunk(text string) string {
	end := 0
	for range chunkBreaks {
		next := strings.IndexAny(text[end:], breaks)
		if next < 0 {
			return text
		}
		end += next + 1
	}

	if last := strings.LastIndexByte(text[:end], '\n'); last >= 0 {
		end = last + 1
	}
	return text[:end]
}
