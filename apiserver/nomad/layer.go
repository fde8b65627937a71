package nomad

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

// translation adapts one route for Nomad's clients. A nil field leaves that part unchanged.
type translation struct {
	request func(h http.Header, q url.Values) // modifies the request
	body    translator                        // translates a complete response body
	line    translator                        // translates each line of a stream
	// serve replaces the route's handler. Its result is sent as JSON, unless it has called exchange.forward.
	serve func(x *exchange) (any, error)
}

// translator converts a JSON document to a value that is then encoded as JSON.
type translator func(data []byte) (any, error)

// route is an API route with its translation.
type route struct {
	api.Route
	translation
	nomadOnly bool // the regular API does not have it
}

// layer serves Nomad's clients by translating for next, the user API.
type layer struct {
	next   http.Handler
	routes []route
}

// Layer returns a handler that serves Nomad's clients by translating the responses of next, the user API.
func Layer(next http.Handler) http.Handler { return &layer{next: next, routes: sortedRoutes()} }

// ServeHTTP translates a request and its response.
func (l *layer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get(api.HeaderClient) != "" { // the drover CLI, which also reads NOMAD_ADDR
		l.next.ServeHTTP(w, r)
		return
	}
	r = r.Clone(r.Context())
	r.Header.Del("Accept-Encoding") // the response is decoded here
	x := &exchange{layer: l, w: w, r: r, query: r.URL.Query()}
	moveTagToQuery(r.URL, x.query)
	if x.query.Get("region") == "global" { // the default region of Nomad's clients
		x.query.Del("region")
	}
	x.route = l.match(r)
	if x.route == nil {
		x.forward(translation{})
		return
	}
	if x.route.request != nil {
		x.route.request(r.Header, x.query)
	}
	x.pace()
	if x.route.serve == nil {
		x.forward(x.route.translation)
		return
	}
	x.respond(x.route.serve(x))
}

// match returns the route of a request, or nil.
func (l *layer) match(r *http.Request) *route {
	path := r.URL.EscapedPath()
	for i := range l.routes {
		if l.routes[i].matches(r.Method, path) {
			return &l.routes[i]
		}
	}
	return nil
}

// sortedRoutes returns all routes, most specific first, so that "pools" is not taken for a node ID or "web/plan" for a
// job ID.
func sortedRoutes() []route {
	table := translations()
	maps.Copy(table, refusals())
	out := nomadOnlyRoutes()
	for _, r := range api.Routes() {
		out = append(out, route{Route: r, translation: table[r.Name]})
	}
	slices.SortStableFunc(out, func(a, b route) int { return cmp.Compare(a.Path+"\xff", b.Path+"\xff") })
	return out
}

// matches reports whether an escaped path belongs to this route. IDs may contain escaped slashes, and job IDs and
// variable paths may also contain unescaped ones.
func (rt *route) matches(method, path string) bool {
	id, ok := rt.escapedID(path)
	return ok && slices.Contains(rt.Methods(), method) && strings.Contains(rt.Path, "{id}") == (id != "") &&
		(!strings.Contains(id, "/") || strings.HasPrefix(rt.Path, "/v1/job/") || strings.HasPrefix(rt.Path, "/v1/var"))
}

// escapedID returns the part of an escaped path that stands for {id}, and whether the rest of the path matches.
func (rt *route) escapedID(path string) (id string, ok bool) {
	before, after, _ := strings.Cut(rt.Path, "{id}")
	id, hasPrefix := strings.CutPrefix(path, before)
	id, hasSuffix := strings.CutSuffix(id, after)
	return id, hasPrefix && hasSuffix
}
