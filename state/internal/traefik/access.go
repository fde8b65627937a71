package traefik

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/internal/stabletext"
)

// KeyRestrictsAccess reports whether the key of an unrecognized tag looks like an attempt to restrict access.
func KeyRestrictsAccess(key string) bool {
	words := strings.FieldsFunc(stabletext.ToLower(key), func(r rune) bool { return strings.ContainsRune(".: ", r) })
	restricts := slices.ContainsFunc(words, func(word string) bool {
		return word == "auth" || resembles(word, "middlewares", "entrypoints", "basicauth", "digestauth", "forwardauth",
			"whitelist", "whitelistsourcerange", "ipwhitelist", "ipallowlist", "ipstrategy", "allowedhosts",
			"clientauth")
	})
	return restricts || strings.Contains(stabletext.ToLower(key), ".tls.options")
}

// RouterOptionRestrictsAccess reports whether a router option is unsupported and may restrict access.
func RouterOptionRestrictsAccess(option, value string) bool {
	word, rest, _ := strings.Cut(option, ".")
	switch {
	case slices.Contains([]string{"rule", "priority", "entrypoints", "middlewares", "service", "tls"}, option):
		return false
	case option == "tls.options": // the default options apply to every router anyway
		return !slices.Contains([]string{"", "default", "default@file"}, value)
	case word == "tls":
		first, _, _ := strings.Cut(rest, ".")
		return !resembles(first, "certresolver", "domains")
	}
	return word == "auth" || strings.HasPrefix(rest, "options") || resembles(word, "rule", "middlewares", "entrypoints",
		"service", "parentrefs", "basicauth", "forwardauth", "whitelist", "ipallowlist", "ipwhitelist")
}

// MiddlewareOptionRestrictsAccess reports whether ignoring an option of the given kind of middleware could allow
// requests that Traefik would reject.
func MiddlewareOptionRestrictsAccess(kind, option, value string) bool {
	word, _, _ := strings.Cut(option, ".")
	switch kind {
	case "ipallowlist", "ipwhitelist":
		return true
	case "forwardauth":
		return option != "headerfield" // only names the user in Traefik's access log
	case "basicauth":
		return option != "usersfile" // a users file can only admit more users
	case "ratelimit":
		return word != "sourcecriterion" && word != "redis" // the limit still applies, at each node
	case "headers":
		return resembles(word, "allowedhosts") && value != ""
	}
	return false
}

// resembles reports whether a word is one of words, or a misspelling of one.
func resembles(word string, words ...string) bool {
	return wording.Nearest(word, words) != ""
}
