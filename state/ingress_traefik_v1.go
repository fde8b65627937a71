package state

import (
	"strings"

	"github.com/drover-io/drover/state/internal/traefik"
)

// In Traefik 1, each service has one rule, which can also rewrite paths, and a flat list of options. They are
// translated to a router, a service and middlewares that are all named after the service.

// readV1 parses a Traefik 1 tag.
func (t *tagParser) readV1(tag, option, value string) {
	kind, translated, known := traefik.TranslateV1(option)
	switch {
	case option == "frontend.rule":
		t.readV1Rule(tag, value)
	case option == "backend": // only names the backend
	case kind == "services":
		setOption(t.services, t.service, translated, tag, value)
	case kind == "routers":
		setOption(t.routers, t.service, translated, tag, value)
	case known:
		t.addV1Middleware(tag, translated, value)
	case strings.HasPrefix(option, "frontend.auth."):
		// unsupported, so the route rejects requests
		t.addV1Middleware(tag, strings.TrimPrefix(option, "frontend."), value)
	case !t.closeIfGuard(tag):
		t.ignore(tag, "this Traefik 1 option is not supported")
	}
}

// addV1Middleware adds a middleware to the service's router. Access checks come first, and prefixes are stripped before
// others are added.
func (t *tagParser) addV1Middleware(tag, option, value string) {
	kind, _, _ := strings.Cut(option, ".")
	setOption(t.middlewares, t.service+"-"+kind, option, tag, value)
	var names []string
	for _, kind := range []string{"ipallowlist", "auth", "basicauth", "redirectscheme", "redirectregex", "stripprefix",
		"addprefix", "replacepath"} {
		if name := t.service + "-" + kind; t.middlewares[strings.ToLower(name)] != nil {
			names = append(names, name)
		}
	}
	setOption(t.routers, t.service, "middlewares", tag, strings.Join(names, ","))
}

// readV1Rule parses a rule such as Host:a.com,b.com;PathPrefixStrip:/x.
func (t *tagParser) readV1Rule(tag, text string) {
	var matchers []string
	for part := range strings.SplitSeq(text, ";") {
		name, values, _ := strings.Cut(strings.TrimSpace(part), ":")
		name = strings.TrimSpace(name)
		values = strings.TrimSpace(values)
		switch name {
		case "AddPrefix":
			t.addV1Middleware(tag, "addprefix.prefix", values)
			continue
		case "ReplacePath":
			t.addV1Middleware(tag, "replacepath.path", values)
			continue
		case "PathStrip", "PathPrefixStrip":
			t.addV1Middleware(tag, "stripprefix.prefixes", values)
			name = strings.TrimSuffix(name, "Strip")
		}
		all := strings.Split(values, ",")
		for i := range all {
			all[i] = "`" + strings.TrimSpace(all[i]) + "`"
		}
		matchers = append(matchers, name+"("+strings.Join(all, ", ")+")")
	}
	setOption(t.routers, t.service, "rule", tag, strings.Join(matchers, " && "))
}
