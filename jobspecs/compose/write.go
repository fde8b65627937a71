package compose

import "github.com/drover-io/drover/jobspecs/internal/hclgen"

type body = hclgen.Body

// withVariables replaces the placeholders for secrets with input variables.
func withVariables(text string) string {
	return secretMarker.ReplaceAllString(text, hclgen.Interpolate("var.${1}"))
}

func quoted(text string) string   { return hclgen.Quote(withVariables(text)) }
func unquoted(text string) string { return hclgen.Escape(withVariables(text)) }
