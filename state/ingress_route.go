package state

import (
	"cmp"
	"strings"
	"time"
)

// Route forwards external requests that arrive at any node to a service. Routes are derived from ingress blocks and
// Traefik tags, and are never stored.
type Route struct {
	Name        string        // router name from the tags; "" for an ingress block
	Rule        string        // request matcher in Traefik's syntax, see package internal/rule
	Priority    int           // the matching route with the highest priority wins
	Entry       string        `json:",omitempty"` // EntryHTTP or EntryHTTPS; "" means both
	Tags        string        `json:",omitempty"` // use only endpoints with these tags; "" means all
	Port        int           `json:",omitempty"` // overrides the endpoint's port
	Scheme      string        `json:",omitempty"` // backend protocol, https or h2c; "" means http
	OwnHost     bool          `json:",omitempty"` // send the backend's address as the Host header
	Sticky      string        `json:",omitempty"` // session affinity: StickyCookie or StickyIP
	Cookie      string        `json:",omitempty"` // cookie name for StickyCookie
	Canary      int           `json:",omitempty"` // percentage of requests for canaries; 0 means an equal share
	Timeout     time.Duration `json:",omitempty"` // until the response starts; 0 means no timeout
	Middlewares []Middleware  `json:",omitempty"` // applied in order
	Since       uint64        // creation index; the oldest of equal routes wins, see Compare
	Certificate string        `json:",omitempty"` // TLSAuto or TLSResolver to obtain certificates through ACME
}

// Compare orders routes by precedence, highest first. The order is deterministic, so that all nodes choose the same
// route.
func (r *Route) Compare(o *Route) int {
	return cmp.Or(cmp.Compare(o.Priority, r.Priority), cmp.Compare(len(o.Rule), len(r.Rule)),
		cmp.Compare(r.Since, o.Since), strings.Compare(r.Name, o.Name), strings.Compare(r.Rule, o.Rule))
}

// Entry points of a Route.
const (
	EntryHTTP  = "http"
	EntryHTTPS = "https"
)

// Kinds of session affinity.
const (
	StickyCookie = "cookie"
	StickyIP     = "ip"
)

// Middleware modifies a request or responds to it. Exactly one field is set.
type Middleware struct {
	StripPrefix []string        `json:",omitempty"` // strips the first matching prefix and sets X-Forwarded-Prefix
	AddPrefix   string          `json:",omitempty"`
	Redirect    *RouteRedirect  `json:",omitempty"`
	Headers     *RouteHeaders   `json:",omitempty"`
	BasicAuth   *RouteBasicAuth `json:",omitempty"`
	RateLimit   *RouteRateLimit `json:",omitempty"`
	Compress    bool            `json:",omitempty"`
	ReplacePath *RouteReplace   `json:",omitempty"`
	Allow       []string        `json:",omitempty"` // allowed client networks; other clients get 403
	Missing     string          `json:",omitempty"` // Missing is why the middleware is unavailable. Requests get 500, because it may have restricted access.
}

// RouteReplace rewrites paths that match a regular expression.
type RouteReplace struct {
	Regex       string
	Replacement string
}

// RouteRedirect redirects clients to another scheme and port, or to a URL that is rewritten by a regular expression.
type RouteRedirect struct {
	Scheme      string `json:",omitempty"`
	Port        int    `json:",omitempty"`
	Regex       string `json:",omitempty"`
	Replacement string `json:",omitempty"`
	Permanent   bool   `json:",omitempty"`
}

// RouteHeaders sets headers; an empty value removes one.
type RouteHeaders struct {
	Request  map[string]string `json:",omitempty"`
	Response map[string]string `json:",omitempty"`
	// Preflight enables responding to CORS preflight requests with the headers in Response.
	Preflight bool `json:",omitempty"`
	// Origins are regular expressions for the allowed CORS origins. A matching origin is echoed in the response.
	Origins []string `json:",omitempty"`
}

// RouteBasicAuth requires HTTP basic authentication.
type RouteBasicAuth struct {
	Users        []string // name:hash, in htpasswd format
	Realm        string   `json:",omitempty"`
	RemoveHeader bool     `json:",omitempty"` // do not forward the credentials to the backend
	HeaderField  string   `json:",omitempty"` // header that passes the user name to the backend
}

// RouteRateLimit limits the request rate of each client.
type RouteRateLimit struct {
	Average int           // requests per period
	Period  time.Duration // 0 means one second
	Burst   int           // 0 means 1
}
