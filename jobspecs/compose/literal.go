package compose

import (
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

// literal escapes a value of env, config, a probe or pre_stop, so that the node interpolates only its secrets.
func literal(text string) string {
	var out strings.Builder
	end := 0
	for _, at := range secretMarker.FindAllStringIndex(text, -1) {
		out.WriteString(hclgen.Literal(text[end:at[0]], true) + text[at[0]:at[1]])
		end = at[1]
	}
	return out.String() + hclgen.Literal(text[end:], false)
}

func literals(texts []string) (out []string) {
	for _, text := range texts {
		out = append(out, literal(text))
	}
	return out
}

type body = hclgen.Body

// withVariables replaces the placeholders for secrets with input variables.
func withVariables(text string) string {
	return secretMarker.ReplaceAllString(text, hclgen.Interpolate("var.${1}"))
}

func quoted(text string) string   { return hclgen.Quote(withVariables(text)) }
func unquoted(text string) string { return hclgen.Escape(withVariables(text)) }
