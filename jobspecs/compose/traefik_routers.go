package compose

import (
	"regexp"
	"slices"
	"strings"
)

// router is an HTTP router in a service's tags.
type router struct {
	prefix  string            // of the tags that apply to it
	options map[string]string // in lower case
}

var routerTag = regexp.MustCompile(`^(traefik\.http\.routers\.[^.=]+\.|traefik\.frontend\.)([^=\[]+)[^=]*=(.*)`)

// routersIn returns the HTTP routers that the ingress derives from a service's tags.
func routersIn(tags []string) (routers []router) {
	all := "\n" + strings.ToLower(strings.Join(tags, "\n"))
	has := func(prefix string) bool { return strings.Contains(all, "\n"+prefix) }
	if has("traefik.enable=false") {
		return nil
	}

	byPrefix := map[string]map[string]string{}
	for _, tag := range tags {
		m := routerTag.FindStringSubmatch(strings.ToLower(tag))
		if m == nil {
			continue
		}

		prefix := strings.Replace(m[1], "traefik.frontend.", "traefik.", 1) // Traefik 1 has one router
		if byPrefix[prefix] == nil {
			byPrefix[prefix] = map[string]string{}
		}
		byPrefix[prefix][m[2]] = strings.TrimPrefix(byPrefix[prefix][m[2]]+","+m[3], ",")
	}
	if len(byPrefix) == 0 && has("traefik.enable=true") && !has("traefik.tcp.") && !has("traefik.udp.") {
		byPrefix["traefik."] = nil // the default router
	}

	for _, prefix := range sorted(byPrefix) {
		if byPrefix[prefix]["service"] != "api@internal" { // the ingress ignores Traefik's dashboard
			routers = append(routers, router{prefix, byPrefix[prefix]})
		}
	}
	return routers
}

// hasStreamRouter reports whether a service's tags define a TCP or UDP router.
func hasStreamRouter(tags []string) bool {
	all := "\n" + strings.ToLower(strings.Join(tags, "\n"))
	has := func(prefix string) bool { return strings.Contains(all, "\n"+prefix) }
	return (has("traefik.tcp.routers.") || has("traefik.udp.routers.")) && !has("traefik.enable=false")
}

// bypasses reports whether Traefik applies a guard to the router, and the router's own options lack it.
func (r router) bypasses(g guard) bool {
	entryPoints := commaList(r.options["entrypoints"])
	byDefault := len(entryPoints) == 0 && !g.notDefault
	if !byDefault && !slices.Contains(entryPoints, g.entryPoint) {
		return false
	}

	switch g.setting {
	case guardMiddlewares:
		own := map[string]bool{}
		for _, name := range commaList(r.options["middlewares"]) {
			own[middlewareName(name)] = true
		}
		return slices.ContainsFunc(commaList(g.value), func(name string) bool { return !own[middlewareName(name)] })
	case guardTLSOptions:
		return r.options["tls.options"] == ""
	}
	return true
}
