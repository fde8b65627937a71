package state

import (
	"cmp"
	"strings"
	"time"
)

// Route leads requests from outside to a service, through any node: what an ingress block and Traefik's tags come down
// to. It follows from jobs and is never stored.
type Route struct {
	Name        string        // of the router in the tags; "" for an ingress block
	Rule        string        // which requests, in Traefik's language: see package internal/rule
	Priority    int           // of the routes whose rules match, the one with the highest gets the request
	Entry       string        `json:",omitempty"` // EntryHTTP or EntryHTTPS alone; "" is both
	Tags        string        `json:",omitempty"` // leads only to endpoints that have these; "" is all
	Port        int           `json:",omitempty"` // instead of the endpoint's own
	Scheme      string        `json:",omitempty"` // https or h2c, which the endpoint speaks instead of http
	OwnHost     bool          `json:",omitempty"` // the endpoint is told its own address as host, not the one asked for
	Sticky      string        `json:",omitempty"` // StickyCookie or StickyIP: a client meets the same endpoint again
	Cookie      string        `json:",omitempty"` // its name, for StickyCookie
	Canary      int           `json:",omitempty"` // percent of the requests that canaries get; 0: as many as others
	Timeout     time.Duration `json:",omitempty"` // until an answer begins; 0: none
	Middlewares []Middleware  `json:",omitempty"` // in their order
	Since       uint64        // of routes that are alike, the oldest gets the requests: see Compare
	Certificate string        `json:",omitempty"` // TLSAuto or TLSResolver: its hosts want one by ACME
}

// Compare puts the route first that gets a request which several mean. Every node is to choose the same.
func (r *Route) Compare(o *Route) int {
	return cmp.Or(cmp.Compare(o.Priority, r.Priority), cmp.Compare(len(o.Rule), len(r.Rule)),
		cmp.Compare(r.Since, o.Since), strings.Compare(r.Name, o.Name), strings.Compare(r.Rule, o.Rule))
}

// Entries of a Route.
const (
	EntryHTTP  = "http"
	EntryHTTPS = "https"
)

// Ways for a client to meet the same endpoint again.
const (
	StickyCookie = "cookie"
	StickyIP     = "ip"
)

// Middleware does one thing to requests on their way, or answers them itself. One of its fields is set.
type Middleware struct {
	StripPrefix []string        `json:",omitempty"` // the first that the path begins with; told in X-Forwarded-Prefix
	AddPrefix   string          `json:",omitempty"`
	Redirect    *RouteRedirect  `json:",omitempty"`
	Headers     *RouteHeaders   `json:",omitempty"`
	BasicAuth   *RouteBasicAuth `json:",omitempty"`
	RateLimit   *RouteRateLimit `json:",omitempty"`
	Compress    bool            `json:",omitempty"`
	ReplacePath *RouteReplace   `json:",omitempty"`
	Allow       []string        `json:",omitempty"` // addresses and networks that clients come from; others get 403
	Missing     string          `json:",omitempty"` // why there is none: all requests get 500, for it may have been a guard
}

// RouteReplace makes another path of one that an expression matches.
type RouteReplace struct {
	Regex       string
	Replacement string
}

// RouteRedirect sends clients elsewhere: to another scheme and port, or to what an expression makes of the address.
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
	// Preflight answers what browsers ask before they send a request to another site, with the headers of Response.
	Preflight bool `json:",omitempty"`
	// Origins are expressions: another site that one of them matches may use the answer, which names that site.
	Origins []string `json:",omitempty"`
}

// RouteBasicAuth asks for a name and a password.
type RouteBasicAuth struct {
	Users        []string // name:hash, as htpasswd writes them
	Realm        string   `json:",omitempty"`
	RemoveHeader bool     `json:",omitempty"` // the endpoint does not see the password
	HeaderField  string   `json:",omitempty"` // tells the endpoint the name
}

// RouteRateLimit bounds what one client may ask for.
type RouteRateLimit struct {
	Average int           // requests in each period
	Period  time.Duration // 0 is a second
	Burst   int           // 0 is 1
}
