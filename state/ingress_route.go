package state

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state/internal/traefik"
	"github.com/drover-io/drover/state/rule"
)

// Route forwards external requests that arrive at any node to a service. Routes are derived from ingress blocks and
// Traefik tags, and are never stored.
type Route struct {
	Name        string        // router name from the tags; "" for an ingress block
	Rule        string        // request matcher in Traefik's syntax, see package state/rule
	Priority    int           // the matching route with the highest priority wins
	Entry       string        `json:",omitempty"` // EntryHTTP, EntryHTTPS, "" for both, or see EntryPoint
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
	Domains     []string      `json:"-"`          // further names for certificates; known only to the servers
	Certificate string        `json:",omitempty"` // TLSAuto or TLSResolver to obtain certificates through ACME

	// Except identifies endpoints that have Tags but must not be used, see Excludes. Level 3 agents ignore it.
	Except []uint64 `json:",omitempty"`
}

// Excludes reports whether the route must not use an endpoint, because the endpoint's own tags, given one per line,
// protect it better than the route does.
func (r *Route) Excludes(tags string) bool {
	return len(r.Except) > 0 && slices.Contains(r.Except, xxhash.Sum64String(tags))
}

// Compare orders routes by precedence, highest first. The order is deterministic, so that all nodes choose the same
// route.
func (r *Route) Compare(o *Route) int {
	return cmp.Or(cmp.Compare(o.Priority, r.Priority), cmp.Compare(len(o.Rule), len(r.Rule)),
		cmp.Compare(r.Since, o.Since), strings.Compare(r.Name, o.Name), strings.Compare(r.Rule, o.Rule))
}

// BalancesWith reports whether two routes of one namespace share their requests, instead of the older one receiving
// all. As in Fabio, this applies to Fabio tags with the same host, port and path.
func (r *Route) BalancesWith(o *Route) bool {
	return r.Rule == o.Rule && r.Entry == o.Entry && r.Priority == o.Priority && r.IsFabio() && o.IsFabio()
}

// IsFabio reports whether a Fabio tag defines the route.
func (r *Route) IsFabio() bool { return traefik.IsFabioTag(r.Tags) }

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

// Middleware modifies a request or responds to it. One field selects its kind.
//
// A level 3 agent rejects all requests on a route with a kind that it does not know. A newer kind that does not
// restrict access therefore also has an empty Headers, which makes such an agent skip it.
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

	// Level 3 agents do not know the following fields.
	RejectStatus     int                  `json:",omitempty"` // replaces 403 for Allow and AllowForwarded
	AllowForwarded   *RouteAllowForwarded `json:",omitempty"`
	AllowHosts       *RouteAllowHosts     `json:",omitempty"`
	ForwardAuth      *RouteForwardAuth    `json:",omitempty"`
	Errors           *RouteErrors         `json:",omitempty"`
	Buffering        *RouteBuffering      `json:",omitempty"`
	InFlight         *RouteInFlight       `json:",omitempty"`
	Retry            *RouteRetry          `json:",omitempty"`
	StripPrefixRegex []string             `json:",omitempty"`
	PassClientCert   *RoutePassClientCert `json:",omitempty"`
	GRPCWeb          *RouteGRPCWeb        `json:",omitempty"`
	TLS              *RouteTLS            `json:",omitempty"` // precedes the router's middlewares

	// The following fields are set only if all agents support level 5.
	Deny        []string          `json:",omitempty"` // client networks that get 403
	Compression *RouteCompression `json:",omitempty"` // the options of Compress
	STSNeedsTLS bool              `json:",omitempty"` // Headers sets Strict-Transport-Security only for HTTPS
}

// Target returns the server that the middleware sends requests to, or nil.
func (m *Middleware) Target() *RouteTarget {
	switch {
	case m.ForwardAuth != nil:
		return &m.ForwardAuth.Target
	case m.Errors != nil:
		return &m.Errors.Target
	}
	return nil
}

// TLSOptions returns the requirements on the route's TLS connections, or nil.
func (r *Route) TLSOptions() *RouteTLS {
	for i := range r.Middlewares {
		if options := r.Middlewares[i].TLS; options != nil {
			return options
		}
	}
	return nil
}

// level3Routes returns the routes as a level 3 agent decodes them.
func level3Routes(routes []Route) []Route {
	routes = slices.Clone(routes)
	for i := range routes {
		r := &routes[i]
		r.Middlewares, r.Except = slices.Clone(r.Middlewares), nil
		for k := range r.Middlewares {
			r.Middlewares[k] = r.Middlewares[k].level3()
		}
	}
	return routes
}

func (m *Middleware) level3() Middleware {
	old := Middleware{StripPrefix: m.StripPrefix, AddPrefix: m.AddPrefix, Redirect: m.Redirect, Headers: m.Headers,
		BasicAuth: m.BasicAuth, RateLimit: m.RateLimit, Compress: m.Compress, ReplacePath: m.ReplacePath,
		Allow: m.Allow, Missing: m.Missing}
	if l := m.RateLimit; l != nil && l.Source != nil {
		old.RateLimit = &RouteRateLimit{Average: l.Average, Period: l.Period, Burst: l.Burst}
	}
	return old
}

// level4MiddlewaresDigest returns a hash of the parts of routes that level3Routes changes, or 0 if there are none.
func (v *NetService) level4MiddlewaresDigest() (sum uint64) {
	for i := range v.Routes {
		if except := v.Routes[i].Except; len(except) > 0 {
			s := newHasher()
			s.texts(v.Namespace, v.Name)
			s.numbers(i)
			_ = json.NewEncoder(s).Encode(except) // never fails
			sum += s.Sum64()
		}
		for k := range v.Routes[i].Middlewares {
			if m := &v.Routes[i].Middlewares[k]; !reflect.DeepEqual(*m, m.level3()) {
				s := newHasher()
				s.texts(v.Namespace, v.Name)
				s.numbers(i, k)
				_ = json.NewEncoder(s).Encode(m) // never fails
				sum += s.Sum64()
			}
		}
	}
	return sum
}

// The settings of middlewares.
type (
	// RouteAllowForwarded admits only requests whose forwarded client address is in one of its networks.
	RouteAllowForwarded = traefik.AllowForwarded
	// RouteAllowHosts admits only requests for its hosts.
	RouteAllowHosts = traefik.AllowHosts
	// RouteBuffering limits the size of bodies.
	RouteBuffering = traefik.Buffering
	// RouteClientTLS configures the TLS connections to a RouteTarget.
	RouteClientTLS = traefik.ClientTLS
	// RouteCompression selects the responses to compress, and the encodings.
	RouteCompression = traefik.Compression
	// RouteErrors replaces error responses with a page from another server.
	RouteErrors = traefik.Errors
	// RouteForwardAuth lets an authentication server decide on each request.
	RouteForwardAuth = traefik.ForwardAuth
	// RouteGRPCWeb translates gRPC-Web calls to gRPC.
	RouteGRPCWeb = traefik.GRPCWeb
	// RouteInFlight limits concurrent requests.
	RouteInFlight = traefik.InFlight
	// RouteIPStrategy selects the client's address from X-Forwarded-For.
	RouteIPStrategy = traefik.IPStrategy
	// RoutePassClientCert describes the client's certificate to the backend.
	RoutePassClientCert = traefik.PassClientCert
	// RouteRetry repeats a request that no backend has received.
	RouteRetry = traefik.Retry
	// RouteSource defines which requests share a limit.
	RouteSource = traefik.Source
	// RouteStatusRange is a range of HTTP statuses.
	RouteStatusRange = traefik.StatusRange
	// RouteTarget is a server that a middleware sends requests to.
	RouteTarget = traefik.Target
	// RouteTLS holds requirements on the TLS connection of a request.
	RouteTLS = traefik.TLSOptions
)

// DefaultTLSOptions is the name of the stored TLS options that apply to routes which name none.
const DefaultTLSOptions = traefik.DefaultTLSOptions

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
	Source  *RouteSource  `json:",omitempty"` // nil means each client; level 3 agents ignore it
}

// Protocols of a route on a named entry point, in addition to EntryHTTP and EntryHTTPS.
const (
	EntryAnyHTTP     = "any"         // HTTP with or without TLS
	EntryTCP         = "tcp"         // TCP without TLS
	EntryTLS         = "tls"         // TCP after the proxy has terminated TLS
	EntryPassthrough = "passthrough" // TLS that the backend terminates
	EntryUDP         = "udp"
)

// Values of Route.Scheme for TCP routes whose backends expect the PROXY protocol.
const (
	SchemeProxyV1 = "proxy-v1"
	SchemeProxyV2 = "proxy-v2"
)

// EntryPoint returns the name of the route's entry point and the protocol that it serves there. name is "" for HTTP on
// the built-in entry points. All other routes have an Entry of the form name/protocol, which level 3 agents do not
// serve.
func (r *Route) EntryPoint() (name, protocol string) {
	if name, protocol, named := strings.Cut(r.Entry, "/"); named {
		return name, protocol
	}
	return "", cmp.Or(r.Entry, EntryAnyHTTP)
}

// IsHTTP reports whether the route matches HTTP requests, as opposed to TCP connections or UDP packets.
func (r *Route) IsHTTP() bool {
	_, protocol := r.EntryPoint()
	return protocol == EntryAnyHTTP || protocol == EntryHTTP || protocol == EntryHTTPS
}

// Serves reports whether the route applies to a protocol on an entry point.
func (r *Route) Serves(e *EntryPoint, protocol string) bool {
	name, own := r.EntryPoint()
	if own == EntryAnyHTTP && (protocol == EntryHTTP || protocol == EntryHTTPS) {
		own = protocol
	}
	return own == protocol && (name == e.Name || name == "" && e.BuiltIn && e.Name == protocol)
}

// coveringEntries returns the values of Entry with which another route would get all of this route's traffic.
func (r *Route) coveringEntries() []string {
	switch name, protocol := r.EntryPoint(); {
	case name == "":
		return slices.Compact([]string{"", r.Entry})
	case protocol == EntryHTTP || protocol == EntryHTTPS:
		return []string{name + "/" + EntryAnyHTTP, r.Entry}
	}
	return []string{r.Entry}
}

// ParseRule parses the route's rule as an HTTP or TCP rule.
func (r *Route) ParseRule() (*rule.Rule, error) {
	if r.IsHTTP() {
		return rule.Parse(r.Rule)
	}
	return rule.ParseTCP(r.Rule)
}
