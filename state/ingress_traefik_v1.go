package state

import (
	"strings"

	"github.com/drover-io/drover/state/internal/traefik"
)

// Traefik 1 had one rule for each service, which also said what happens to paths, and options beside it. They come down
// to a router, a service and middlewares of today, all named after the service.

// readOld notes a tag for Traefik 1.
func (t *tagParser) readOld(tag, option, value string) {
	kind, now, known := traefik.TranslateV1(option)
	switch {
	case option == "frontend.rule":
		t.readOldRule(tag, value)
	case option == "backend": // a name
	case kind == "services":
		set(t.services, t.service, now, tag, value)
	case kind == "routers":
		set(t.routers, t.service, now, tag, value)
	case known:
		t.guard(tag, now, value)
	case strings.HasPrefix(option, "frontend.auth."):
		t.guard(tag, strings.TrimPrefix(option, "frontend."), value) // which is not supported, and never left out
	case !t.closeIfGuard(tag):
		t.ignore(tag, "it is for Traefik 1")
	}
}

// guard gives the service's router a middleware. Who may come is asked first, and prefixes are taken off before others
// are added.
func (t *tagParser) guard(tag, option, value string) {
	kind, _, _ := strings.Cut(option, ".")
	set(t.middlewares, t.service+"-"+kind, option, tag, value)
	var names []string
	for _, kind := range []string{"ipallowlist", "auth", "basicauth", "redirectscheme", "redirectregex", "stripprefix",
		"addprefix", "replacepath"} {
		if name := t.service + "-" + kind; t.middlewares[strings.ToLower(name)] != nil {
			names = append(names, name)
		}
	}
	set(t.routers, t.service, "middlewares", tag, strings.Join(names, ","))
}

// readOldRule reads Host:a.com,b.com;PathPrefixStrip:/x.
func (t *tagParser) readOldRule(tag, text string) {
	var matchers []string
	for part := range strings.SplitSeq(text, ";") {
		name, values, _ := strings.Cut(strings.TrimSpace(part), ":")
		name = strings.TrimSpace(name)
		values = strings.TrimSpace(values)
		switch name {
		case "AddPrefix":
			t.guard(tag, "addprefix.prefix", values)
			continue
		case "ReplacePath":
			t.guard(tag, "replacepath.path", values)
			continue
		case "PathStrip", "PathPrefixStrip":
			t.guard(tag, "stripprefix.prefixes", values)
			name = strings.TrimSuffix(name, "Strip")
		}
		all := strings.Split(values, ",")
		for i := range all {
			all[i] = "`" + strings.TrimSpace(all[i]) + "`"
		}
		matchers = append(matchers, name+"("+strings.Join(all, ", ")+")")
	}
	set(t.routers, t.service, "rule", tag, strings.Join(matchers, " && "))
}
