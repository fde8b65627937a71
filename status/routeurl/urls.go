package routeurl

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/entrypoint"
)

// anyNode stands for the host in the URL of a route that has no host name.
const anyNode = "<any node>"

// Of returns the URLs of routes, preferring HTTPS.
func Of(routes []state.IngressRoute, entryPoints []state.EntryPoint) []string {
	urls := map[string]bool{}
	for _, r := range routes {
		scheme, port := schemeAndPort(&r.Route, entryPoints)
		parsed, err := r.Route.ParseRule()
		switch {
		case r.Inactive, r.NoPort, r.Route.SendsOn():
		case r.TCP != 0:
			urls[fmt.Sprintf("tcp://%s:%d", anyNode, r.TCP)] = true
		case scheme == state.EntryTCP, scheme == state.EntryUDP:
			urls[scheme+"://"+anyNode+port] = true
		case err == nil:
			for _, l := range parsed.Locations() {
				if l.Path == "/" {
					l.Path = ""
				}
				urls[scheme+"://"+cmp.Or(l.Host, anyNode)+port+l.Path] = true
			}
		}
	}

	return slices.DeleteFunc(slices.Sorted(maps.Keys(urls)), func(url string) bool {
		address, plain := strings.CutPrefix(url, "http://")
		return plain && urls["https://"+address]
	})
}

// schemeAndPort returns how a route is reached. port is like ":8443", or empty if the scheme implies it.
func schemeAndPort(r *state.Route, entryPoints []state.EntryPoint) (scheme, port string) {
	name, scheme := r.EntryPoint()
	secure := scheme == state.EntryHTTPS || r.Certificate != ""
	if i := slices.IndexFunc(entryPoints, func(e state.EntryPoint) bool { return e.Name == name }); i >= 0 {
		e := &entryPoints[i]
		number := e.Ports[0]
		if secure {
			number = cmp.Or(e.TLSPort(), number)
		}
		secure = e.Serves(number, true) && (secure || !e.Serves(number, false))
		if !r.IsHTTP() || !entrypoint.IsWebPort(number) {
			port = fmt.Sprint(":", number)
		}
	} else if name != "" {
		port = ":<port of " + name + ">"
	}

	switch {
	case scheme == state.EntryPassthrough:
		return state.EntryTLS, port
	case !r.IsHTTP():
		return scheme, port
	case secure:
		return state.EntryHTTPS, port
	}
	return state.EntryHTTP, port
}
