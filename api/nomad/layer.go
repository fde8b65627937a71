package nomad

import (
	"cmp"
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
}

// translator converts a JSON document to a value that is then encoded as JSON.
type translator func(data []byte) (any, error)

// route is an API route with its translation.
type route struct {
	api.Route
	translation
}

// Layer returns a handler that serves Nomad's clients by translating the responses of next, the user API.
func Layer(next http.Handler) http.Handler {
	routes := sortedRoutes()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(api.HeaderClient) != "" { // the drover CLI, which also reads NOMAD_ADDR
			next.ServeHTTP(w, r)
			return
		}
		var t translation
		if i := slices.IndexFunc(routes, func(o route) bool { return o.matches(r) }); i >= 0 {
			t = routes[i].translation
		}
		r = r.Clone(r.Context())
		r.Header.Del("Accept-Encoding") // the response is decoded here
		q := r.URL.Query()
		moveTagToQuery(r.URL, q)
		if q.Get("region") == "global" { // the default region of Nomad's clients
			q.Del("region")
		}
		if t.request != nil {
			t.request(r.Header, q)
		}
		r.URL.RawQuery = q.Encode()
		rw := &responseWriter{ResponseWriter: w, translation: t, head: r.Method == http.MethodHead,
			path: r.URL.EscapedPath()}
		next.ServeHTTP(rw, r)
		rw.finish()
	})
}

// sortedRoutes returns all routes, most specific first, so that "pools" is not taken for a node ID or "web/plan" for a
// job ID.
func sortedRoutes() []route {
	table := translations()
	var out []route
	for _, r := range api.Routes() {
		out = append(out, route{r, table[r.Name]})
	}
	slices.SortStableFunc(out, func(a, b route) int { return cmp.Compare(a.Path+"\xff", b.Path+"\xff") })
	return out
}

// matches reports whether r is a request for this route. IDs may contain escaped slashes, and job IDs may also contain
// unescaped ones.
func (rt *route) matches(r *http.Request) bool {
	before, after, wild := strings.Cut(rt.Path, "{id}")
	id, hasPrefix := strings.CutPrefix(r.URL.EscapedPath(), before)
	id, hasSuffix := strings.CutSuffix(id, after)
	return hasPrefix && hasSuffix && slices.Contains(rt.Methods(), r.Method) && wild == (id != "") &&
		(!strings.Contains(id, "/") || strings.HasPrefix(rt.Path, "/v1/job/"))
}
