package state

import (
	"unicode"

	"golang.org/x/text/unicode/rangetable"
)

// nameUnicodeVersion is the version of Unicode whose characters names may contain. The tables of package unicode grow
// with Go versions, but servers that were built with different ones must accept the same commands.
const nameUnicodeVersion = "15.0.0"

// isPrintable is unicode.IsPrint as of nameUnicodeVersion.
func isPrintable(r rune) bool {
	return unicode.IsPrint(r) && (r <= unicode.MaxASCII || unicode.Is(rangetable.Assigned(nameUnicodeVersion), r))
}
