package dist

import (
	_ "embed" // for go:embed
	"strings"
)

//go:embed VERSION
var version string

// Version returns the semantic version in the file VERSION, such as "1.2.3". Its release has the tag "v1.2.3".
func Version() string { return strings.TrimSpace(version) }
