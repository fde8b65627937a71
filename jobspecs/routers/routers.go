package routers

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Router is an HTTP router in a service's tags.
type Router struct {
	Prefix  string            // of the tags that apply to it
	Options map[string]string // in lower case
}

var routerTag = regexp.MustCompile(`^(traefik\.http\.routers\.[^.=]+\.|traefik\.frontend\.)([^=\[]+)[^=]*=(.*)`)

// In returns the HTTP routers that the ingress derives from a service's tags.
func In(tags []string) (routers []Router) {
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

	for _, prefix := range slices.Sorted(maps.Keys(byPrefix)) {
		if byPrefix[prefix]["service"] != "api@internal" { // the ingress ignores Traefik's dashboard
			routers = append(routers, Router{prefix, byPrefix[prefix]})
		}
	}
	return routers
}

// HasStream reports whether a service's tags define a TCP or UDP router.
func HasStream(tags []string) bool {
	all := "\n" + strings.ToLower(strings.Join(tags, "\n"))
	has := func(prefix string) bool { return strings.Contains(all, "\n"+prefix) }
	return (has("traefik.tcp.routers.") || has("traefik.udp.routers.")) && !has("traefik.enable=false")
}
