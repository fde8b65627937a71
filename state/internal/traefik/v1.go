package traefik

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// TranslateV1 returns the current equivalent of a Traefik v1 option: its section, which is "services", "routers" or
// "middlewares", and its name in that section. ok is false if the option has no equivalent.
func TranslateV1(option string) (section, name string, ok bool) {
	return strings.Cut(v1Options()[option], " ")
}

// v1Options maps each Traefik v1 option to its current section and name, separated by a space.
func v1Options() map[string]string {
	return map[string]string{
		"port":                            "services loadbalancer.server.port",
		"protocol":                        "services loadbalancer.server.scheme",
		"backend.loadbalancer.sticky":     "services loadbalancer.sticky",
		"backend.loadbalancer.stickiness": "services loadbalancer.sticky",
		"backend.loadbalancer.stickiness.cookiename": "services loadbalancer.sticky.cookie.name",
		"frontend.passhostheader":                    "services loadbalancer.passhostheader",
		"frontend.priority":                          "routers priority",
		"frontend.entrypoints":                       "routers entrypoints",
		"frontend.auth.basic":                        "middlewares basicauth.users",
		"frontend.auth.basic.users":                  "middlewares basicauth.users",
		"frontend.auth.basic.removeheader":           "middlewares basicauth.removeheader",
		"frontend.auth.headerfield":                  "middlewares basicauth.headerfield",
		"frontend.whitelist.sourcerange":             "middlewares ipallowlist.sourcerange",
		"frontend.whitelistsourcerange":              "middlewares ipallowlist.sourcerange",
		"frontend.redirect.entrypoint":               "middlewares redirectscheme.scheme",
		"frontend.redirect.regex":                    "middlewares redirectregex.regex",
		"frontend.redirect.replacement":              "middlewares redirectregex.replacement",
		"frontend.redirect.permanent":                "middlewares redirectregex.permanent",
	}
}

// WithoutLeftovers returns the tags without Traefik 1's port and protocol if only later versions have a router. Those
// versions ignore the two tags, so their values may be outdated.
func WithoutLeftovers(tags []string) []string {
	startsWith := func(prefixes ...string) func(string) bool {
		return func(tag string) bool {
			return slices.ContainsFunc(prefixes, func(prefix string) bool {
				return len(tag) >= len(prefix) && stabletext.EqualFold(tag[:len(prefix)], prefix)
			})
		}
	}
	leftover := startsWith("traefik.port=", "traefik.protocol=")
	if !slices.ContainsFunc(tags, leftover) || slices.ContainsFunc(tags, startsWith("traefik.frontend.rule=")) ||
		!slices.ContainsFunc(tags, startsWith("traefik.http.routers.")) {
		return tags
	}
	return slices.DeleteFunc(slices.Clone(tags), leftover)
}
