package traefik

import "strings"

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
