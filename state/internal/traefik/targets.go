package traefik

import (
	"cmp"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// Target is a server that a middleware sends requests to.
type Target struct {
	URL string
	// Namespace and Service identify the service whose endpoints receive the requests. If Namespace is "", the host of
	// the URL is resolved through DNS, and Service is a service that would take its place if it existed.
	Namespace string `json:",omitempty"`
	Service   string `json:",omitempty"`
	Tag       string `json:",omitempty"` // use only endpoints with this tag
	Port      int    `json:",omitempty"` // overrides the endpoint's port
	// Confined is set for a namespace without host access. The host must not resolve to a node or the pod network.
	Confined bool       `json:",omitempty"`
	TLS      *ClientTLS `json:",omitempty"`
}

// ForwardAuth lets an authentication server decide on each request.
type ForwardAuth struct {
	Target               Target
	TrustForwarded       bool     `json:",omitempty"` // pass on the X-Forwarded headers of trusted proxies
	RequestHeaders       []string `json:",omitempty"` // sent to the server; empty means all
	ResponseHeaders      []string `json:",omitempty"` // copied from the server's response to the request
	ResponseHeadersRegex string   `json:",omitempty"` // matches more of those
	Cookies              []string `json:",omitempty"` // copied from the server's response to the client's
	ForwardBody          bool     `json:",omitempty"`
	MaxBody              int64    `json:",omitempty"` // 0 means the proxy's limit
	MaxResponseBody      int64    `json:",omitempty"` // 0 means the proxy's limit
	PreserveLocation     bool     `json:",omitempty"` // do not make the Location header absolute
	PreserveMethod       bool     `json:",omitempty"` // use the request's method instead of GET
	SignInURL            string   `json:",omitempty"` // where clients are redirected on status 401
}

// Errors replaces responses that have certain statuses with a page from another server.
type Errors struct {
	Target   Target
	Statuses []StatusRange
	Rewrites []StatusRange `json:",omitempty"`
	Query    string        `json:",omitempty"` // path of the page, with {status}, {originalStatus} and {url}
	OwnHost  bool          `json:",omitempty"` // send the target's address as the Host header
	// RequestHeaders are sent to the target; empty means all.
	RequestHeaders []string `json:",omitempty"`
}

// StatusRange is an inclusive range of HTTP statuses.
type StatusRange struct {
	From, To int
	Rewrite  int `json:",omitempty"` // the status that replaces them
}

// Contains reports whether a status is in the range.
func (r StatusRange) Contains(status int) bool { return r.From <= status && status <= r.To }

// ParseForwardAuth parses a forwardauth middleware.
func ParseForwardAuth(o *Options) *ForwardAuth {
	a := &ForwardAuth{
		Target:         Target{URL: o.Text("address"), TLS: parseClientTLS(o)},
		TrustForwarded: o.Bool("trustforwardheader"), RequestHeaders: o.Headers("authrequestheaders"),
		ResponseHeaders: o.Headers("authresponseheaders"), ResponseHeadersRegex: o.Text("authresponseheadersregex"),
		Cookies: o.List("addauthcookiestoresponse"), SignInURL: o.Text("authsigninurl"),
		ForwardBody: o.Bool("forwardbody"), MaxBody: o.Bytes("maxbodysize"),
		MaxResponseBody: o.Bytes("maxresponsebodysize"), PreserveLocation: o.Bool("preservelocationheader"),
		PreserveMethod: o.Bool("preserverequestmethod"),
	}
	o.Require(a.Target.URL != "", "address")
	if strings.Contains(a.Target.URL, "${") {
		o.Failf("address has a variable (${…}) without a value")
	}
	if _, ok := ParseURL(a.Target.URL); !ok { // the message omits the value, which may contain a token
		o.Failf("address must be a URL such as http://authelia.service.consul:9091/api/authz/forward-auth")
	}
	return a
}

// ParseURL parses the address of an HTTP or HTTPS server.
func ParseURL(text string) (u *url.URL, ok bool) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, false
	}
	port, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16)
	return u, err == nil && port > 0
}

// ParseErrors parses an errors middleware. The caller derives its Target from the Traefik service that it names.
func ParseErrors(o *Options) (e *Errors, service string) {
	e = &Errors{Query: o.Text("query"), RequestHeaders: o.Headers("errorrequestheaders")}
	for _, text := range o.List("status") {
		e.Statuses = append(e.Statuses, parseStatusRange(o, text))
	}
	rewrites := o.Sub(o.Prefix + "statusrewrites")
	for _, text := range slices.Sorted(maps.Keys(rewrites)) {
		r := parseStatusRange(o, text)
		r.Rewrite = int(o.Int("statusrewrites."+text, 200, 599))
		e.Rewrites = append(e.Rewrites, r)
	}
	service = o.Text("service")
	o.Require(len(e.Statuses) > 0, "status")
	o.Require(service != "", "service")
	return e, service
}

func parseStatusRange(o *Options, text string) StatusRange {
	first, last, _ := strings.Cut(text, "-")
	from, _ := strconv.Atoi(strings.TrimSpace(first))
	to, _ := strconv.Atoi(strings.TrimSpace(cmp.Or(last, first)))
	if from < 100 || to < from || to > 999 {
		o.Failf("%.32q is not a status or a range such as 500-599", text)
	}
	return StatusRange{From: from, To: to}
}

// ServiceHost is a host name that may denote a service of the cluster.
type ServiceHost struct {
	Name      string
	Namespace string // "" if the host does not name one
	Tagged    bool   // a Consul-style name, whose first label may be a tag
	Optional  bool   // a single label, which DNS resolves if there is no such service
}

// ParseServiceHost recognizes the names web, web.service.consul, web.service.dc1.consul, web.service.nomad and
// web.prod.drover.internal. It does not treat web.prod as a service: a namespace called com could otherwise receive the
// requests for example.com.
func ParseServiceHost(host string) (h ServiceHost, ok bool) {
	host = strings.TrimSuffix(stabletext.ToLower(host), ".")
	if inner, found := strings.CutSuffix(host, ".drover.internal"); found {
		i := strings.LastIndexByte(inner, '.')
		return ServiceHost{Name: inner[:max(i, 0)], Namespace: inner[i+1:]}, true
	}
	if i := strings.LastIndex(host, ".service."); i > 0 {
		domain := strings.Split(host[i+len(".service."):], ".")
		last := domain[len(domain)-1]
		return ServiceHost{Name: host[:i], Tagged: true}, len(domain) <= 2 && (last == "consul" || last == "nomad")
	}
	_, err := netip.ParseAddr(host)
	return ServiceHost{Name: host, Optional: true}, err != nil && host != "localhost" && !strings.Contains(host, ".")
}
