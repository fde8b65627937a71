package hclgen

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/zclconf/go-cty/cty"
	"golang.org/x/text/unicode/norm"
)

// interpolated matches what a node replaces in a task with expand_env = false, unless another $ precedes it.
var interpolated = regexp.MustCompile(`\$\{\s*(?:(?:NOMAD_|DROVER_|(?:node|attr|meta|env|secret)\.)[\w.-]*\s*` +
	`(?:\[\s*"[^"\]]*"\s*])?|(?:node|attr|meta|env|secret)\s*\[\s*"[^"\]]*"\s*])\s*}`)

// Literal escapes text so that a task with expand_env = false receives it unchanged. beforeVariable reports whether a
// variable follows in the same string.
func Literal(text string, beforeVariable bool) string {
	escapesNext := beforeVariable && strings.HasSuffix(text, "$")
	switch {
	case escapesNext || !CanContain(text) || strings.Contains(text, codePointPrefix):
		return withCodePoints(text)
	case strings.Contains(text, "${"):
		return interpolated.ReplaceAllString(text, "$$$0")
	}
	return text
}

// CanContain reports whether a job file can contain s. HCL converts all strings to Unicode normalization form C.
func CanContain(s string) bool {
	return utf8.ValidString(s) && !strings.Contains(s, "\x00") && cty.NormalizeString(s) == s
}

// codePointPrefix starts ${U+0301}, which a node replaces with that character.
const codePointPrefix = "${U+"

// withCodePoints escapes the dollar signs of a literal, and the characters that normalization may change.
func withCodePoints(s string) string {
	var out strings.Builder
	for _, r := range s {
		isStable := CanContain(string(r)) && norm.NFC.PropertiesString(string(r)).BoundaryBefore()
		if isStable && r != '$' {
			out.WriteRune(r)
		} else {
			fmt.Fprintf(&out, "%s%04X}", codePointPrefix, r)
		}
	}
	return out.String()
}
