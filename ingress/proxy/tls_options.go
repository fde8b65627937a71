package proxy

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/rule"
)

var errNoCertificate = errors.New("no certificate covers the requested server name")

// tlsPolicy is a set of TLS options with its parsed CAs.
type tlsPolicy struct {
	*state.RouteTLS
	cas func() []*x509.Certificate
}

func newTLSPolicy(options *state.RouteTLS) *tlsPolicy {
	return &tlsPolicy{RouteTLS: options, cas: sync.OnceValue(func() (all []*x509.Certificate) {
		for block, rest := pem.Decode([]byte(options.CAs)); block != nil; block, rest = pem.Decode(rest) {
			if c, err := x509.ParseCertificate(block.Bytes); err == nil {
				all = append(all, c)
			}
		}
		return all
	})}
}

// tlsPolicies returns the TLS options of the services' routes by name.
func tlsPolicies(services map[state.ServiceKey]*service) map[string]*tlsPolicy {
	all := map[string]*tlsPolicy{}
	for _, s := range services {
		for _, r := range s.routes {
			if options := r.TLSOptions(); options != nil && all[options.Name] == nil {
				all[options.Name] = newTLSPolicy(options)
			}
		}
	}
	return all
}

// tlsPolicy returns the options for a connection to a server name, or nil. If the routes of a host have different
// options, it prefers those that demand the most of a client.
func (t *table) tlsPolicy(at arrival, serverName string) *tlsPolicy {
	if len(t.policies) == 0 {
		return nil
	}
	routes := t.routesOfHost(at, rule.RequestHost(serverName))
	if len(routes) == 0 {
		return t.policies[state.DefaultTLSOptions]
	}
	var best *tlsPolicy
	for _, r := range routes {
		options := r.TLSOptions()
		if options != nil && (best == nil || cmp.Or(cmp.Compare(options.ClientAuth, best.ClientAuth),
			cmp.Compare(options.MinVersion, best.MinVersion)) > 0) {
			best = t.policies[options.Name]
		}
	}
	return best
}

// routesOfHost returns the HTTPS routes that name a host, or else the one that serves its root path. They belong to the
// first entry point that accepts the connection and has such a route, or to one with the same restrictions.
func (t *table) routesOfHost(at arrival, host string) (routes []*route) {
	owner := t.source.Owners.Of(host)
	admit := func(r *route) bool { return owner.Admits(r.service.Namespace, &r.Route) }
	probe := &http.Request{Method: http.MethodGet, Host: host, URL: &url.URL{Path: "/"},
		RemoteAddr: netip.AddrPortFrom(at.client, 0).String()}
	at.tls, at.secure = true, true
	var first *entrypoint.Listener
	var root *route
	for _, l := range t.accepting(nil, at) {
		if first != nil && !l.SameRestrictions(first) {
			continue
		}
		entry := t.routers[l.Name]
		for _, r := range entry.httpsHosts[host] {
			if host != "" && admit(r) {
				routes = append(routes, r)
			}
		}
		if r := findAmong(entry.https, probe, admit); r != nil && (root == nil || r.Priority > root.Priority) {
			root = r
		}
		if routes != nil || root != nil {
			first = l
		}
	}
	if routes == nil && root != nil {
		return []*route{root}
	}
	return routes
}

// withTLSOptions makes a configuration apply the TLS options of the server name that a client requests.
func (l *listener) withTLSOptions(base *tls.Config) *tls.Config {
	config := base.Clone()
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		at := arrival{port: l.port, local: ipOf(hello.Conn.LocalAddr()), client: ipOf(hello.Conn.RemoteAddr())}
		policy := l.proxy.table.Load().tlsPolicy(at, hello.ServerName)
		if policy == nil {
			return nil, nil
		}
		if policy.SNIStrict && !hasCertificate(base, hello) {
			return nil, errNoCertificate
		}
		return policy.apply(base.Clone()), nil
	}
	return config
}

func hasCertificate(config *tls.Config, hello *tls.ClientHelloInfo) bool {
	c, err := config.GetCertificate(hello)
	return err == nil && hello.ServerName != "" && c.Leaf != nil && c.Leaf.VerifyHostname(hello.ServerName) == nil
}

func (p *tlsPolicy) apply(config *tls.Config) *tls.Config {
	config.ClientAuth = tls.ClientAuthType(p.ClientAuth)
	config.ClientCAs = x509.NewCertPool() // never nil, which would trust the node's CAs
	for _, c := range p.cas() {
		config.ClientCAs.AddCert(c)
	}
	config.MinVersion, config.MaxVersion = cmp.Or(p.MinVersion, tls.VersionTLS12), p.MaxVersion
	config.CipherSuites, config.SessionTicketsDisabled = p.CipherSuites, p.NoTickets
	for _, id := range p.Curves {
		config.CurvePreferences = append(config.CurvePreferences, tls.CurveID(id))
	}
	config.NextProtos = p.ALPN
	if len(p.ALPN) == 0 {
		config.NextProtos = []string{"h2", "http/1.1"}
	}
	return config
}

// satisfiedBy reports whether a connection meets the options, whichever options it was made with.
func (p *tlsPolicy) satisfiedBy(c *tls.ConnectionState) bool {
	switch {
	case c.Version < cmp.Or(p.MinVersion, tls.VersionTLS12), p.SNIStrict && c.ServerName == "":
		return false
	case c.Version < tls.VersionTLS13 && len(p.CipherSuites) > 0 && !slices.Contains(p.CipherSuites, c.CipherSuite):
		return false
	case len(c.PeerCertificates) == 0:
		return !p.RequiresCertificate()
	case tls.ClientAuthType(p.ClientAuth) < tls.VerifyClientCertIfGiven:
		return true
	}
	return slices.ContainsFunc(c.VerifiedChains, func(chain []*x509.Certificate) bool {
		return slices.ContainsFunc(p.cas(), chain[len(chain)-1].Equal)
	})
}

// requireTLS returns a middleware that rejects the requests whose connection does not meet a route's TLS options. The
// handshake cannot ensure that, because a client may name one host in it and another in a request.
func requireTLS(options *state.RouteTLS) (middleware, error) {
	policy := newTLSPolicy(options)
	toHTTPS, err := redirect(&state.RouteRedirect{Scheme: state.EntryHTTPS})
	return func(next http.Handler) http.Handler {
		redirecting := toHTTPS(http.NotFoundHandler())
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			switch r := requestOf(w); {
			case req.TLS == nil && !policy.RequiresCertificate():
				next.ServeHTTP(w, req)
			case req.TLS == nil && !r.secure:
				redirecting.ServeHTTP(w, req)
			case req.TLS == nil: // a trusted proxy has terminated TLS
				writeStatus(w, http.StatusForbidden, "a client certificate is required")
			case !policy.satisfiedBy(req.TLS), req.TLS.ServerName != rule.RequestHost(req.Host) &&
				r.table.tlsPolicy(r.arrival, req.TLS.ServerName) != r.table.tlsPolicy(r.arrival, req.Host):
				w.Header().Set("Connection", "close")
				writeStatus(w, http.StatusMisdirectedRequest, "this connection does not meet the route's TLS options")
			default:
				next.ServeHTTP(w, req)
			}
		})
	}, err
}
