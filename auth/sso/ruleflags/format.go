package ruleflags

import (
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// Format returns the flags of `drover sso allow` that describe the conditions of a rule.
func Format(r state.SSORule) string {
	var flags []string
	if r.Group != "" {
		flags = append(flags, "--group", wording.ShellQuote(r.Group))
	}
	if r.Email != "" {
		flags = append(flags, "--email", wording.ShellQuote(r.Email))
	}
	for _, name := range slices.Sorted(maps.Keys(r.Claims)) {
		flags = append(flags, "--claim", wording.ShellQuote(name+"="+r.Claims[name]))
	}
	return strings.Join(flags, " ")
}
