package entrypoint

import (
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

const scopePrefix = "drover.entrypoint-scope="

// ScopeTag returns a service tag that says what the name of an entry point stands for. Jobs with different scopes
// cannot share the entry point, because one of them may take it for private and the other for public.
func ScopeTag(name, scope string) string { return scopePrefix + scope + "/" + name }

// ParseScopeTag is the inverse of ScopeTag.
func ParseScopeTag(tag string) (name, scope string, ok bool) {
	value, ok := strings.CutPrefix(tag, scopePrefix)
	if !ok {
		return "", "", false
	}
	scope, name, _ = strings.Cut(value, "/")
	return stabletext.ToLower(name), scope, name != "" && scope != ""
}
