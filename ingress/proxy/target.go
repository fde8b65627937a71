package proxy

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/netview"
)

const (
	// targetTimeout limits a request to an authentication server or for an error page.
	targetTimeout = 30 * time.Second
	// externalDialTimeout allows for a DNS query and a server on the internet.
	externalDialTimeout = 10 * time.Second
)

var errConfined = errors.New("a namespace without host access may not connect to this address")

// target is a server that a middleware sends requests to: a service of the cluster, or any other host.
type target struct {
	*state.RouteTarget
	url       *url.URL
	transport *http.Transport
	endpoints route                          // the backends of a service
	table     atomic.Pointer[state.NetTable] // the nodes and the service as of the last request
}

func newTarget(config *state.RouteTarget) (*target, error) {
	u, err := url.Parse(config.URL)
	if err != nil {
		return nil, errors.New("has an invalid address")
	}
	t := &target{RouteTarget: config, url: u}
	t.transport = newTransport(newDialer(func() bool { return t.table.Load().Unroutable }))
	t.endpoints.Route = state.Route{Port: config.Port, Tags: config.Tag}
	if t.transport.TLSClientConfig, err = clientTLS(config.TLS, u.Hostname()); err != nil {
		return nil, err
	}
	if config.Namespace == "" {
		d := &net.Dialer{Timeout: externalDialTimeout, Control: t.checkAddress}
		t.transport.DialContext = d.DialContext
	}
	return t, nil
}

func clientTLS(c *state.RouteClientTLS, serverName string) (*tls.Config, error) {
	config := &tls.Config{ServerName: serverName}
	if c == nil {
		return config, nil
	}
	config.InsecureSkipVerify = c.SkipVerify
	if c.CA != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM([]byte(c.CA)) // an empty pool trusts no server
	}
	if c.Cert != "" {
		pair, err := tls.X509KeyPair([]byte(c.Cert), []byte(c.Key))
		if err != nil {
			return nil, fmt.Errorf("has an invalid client certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// checkAddress runs after DNS resolution, which the job's owner may control.
func (t *target) checkAddress(_, address string, _ syscall.RawConn) error {
	if t.Confined {
		return t.checkConfined(address)
	}
	return netview.CheckRoutable(t.table.Load(), address)
}

// checkConfined rejects the addresses at which a connection from the node has more rights than one from an allocation.
func (t *target) checkConfined(address string) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	local, err := net.InterfaceAddrs()
	if err != nil {
		return err
	}
	if internalAddr(to.Addr().Unmap(), t.table.Load(), local) {
		return errConfined
	}
	return nil
}

// internalAddr reports whether ip is a loopback or link-local address, belongs to a node or the pod network, or is an
// IPv6 address, to which the pod network has no route.
func internalAddr(ip netip.Addr, table *state.NetTable, local []net.Addr) bool {
	hasIP := func(n state.NetNode) bool { return n.HostIP == ip || n.Holds == ip || n.Public == ip }
	return !ip.Is4() || !ip.IsGlobalUnicast() || table.Range.Contains(ip) ||
		slices.ContainsFunc(table.Nodes, hasIP) ||
		slices.ContainsFunc(local, func(a net.Addr) bool {
			own, ok := a.(*net.IPNet)
			return ok && own.IP.Equal(ip.AsSlice())
		})
}

// roundTrip sends a request whose URL has the target's scheme and host. It tries other endpoints of a service if one is
// unreachable or aborts a request that is safe to repeat, and does not follow redirects. A request with a body must
// have GetBody.
func (t *target) roundTrip(table *state.NetTable, req *http.Request) (*http.Response, error) {
	if user := t.url.User; user != nil && req.Header.Get("Authorization") == "" {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	if _, sent := req.Header["User-Agent"]; !sent {
		req.Header.Set("User-Agent", "") // keeps net/http from adding its own
	}
	t.follow(table)
	if t.Namespace == "" {
		return t.transport.RoundTrip(req)
	}
	var tried []*backend
	err := errNoBackend
	for aborts := 0; len(tried) < maxAttempts; {
		b := t.endpoints.pick(req, tried)
		if b == nil {
			break
		}
		out := req.Clone(req.Context())
		out.URL.Host = b.host
		if req.GetBody != nil {
			out.Body, _ = req.GetBody() // reads from memory
		}
		var resp *http.Response
		resp, err = attempt{&t.endpoints, b, tried, safeToRetry(req), nil}.roundTrip(out, t.transport.RoundTrip)
		if err == nil || req.Context().Err() != nil {
			return resp, err
		}
		if isDialError(err) || errors.Is(err, syscall.ETIMEDOUT) {
			b.cooldownUntil.Store(new(time.Now().Add(cooldown)))
		}
		if !isDialError(err) {
			aborts++
			if aborts == maxAborts || !safeToRetry(req) {
				return nil, err
			}
		}
		tried = append(tried, b)
	}
	return nil, err
}

// follow updates the endpoints from a table. It keeps only a part of the table, because each target may have seen
// another version.
func (t *target) follow(table *state.NetTable) {
	s := table.Service(state.ServiceKey{Namespace: t.Namespace, Name: t.Service})
	if s == nil {
		s = &state.NetService{}
	}
	if last := t.table.Load(); sameNodes(last, table) && netview.SameSlice(last.Services[0].Endpoints, s.Endpoints) {
		return
	}
	t.endpoints.backends.Store(newBackends(table, s, &t.endpoints.Route, t.endpoints.backends.Load()))
	t.table.Store(&state.NetTable{Range: table.Range, Nodes: table.Nodes, DeadPaths: table.DeadPaths, Self: table.Self,
		Impaired: table.Impaired, Unroutable: table.Unroutable, Unverified: table.Unverified,
		Services: []state.NetService{*s}})
}

// endToEnd returns a copy of the headers without those that describe one connection. If only is not empty, the copy has
// only those headers.
func endToEnd(h http.Header, only []string) http.Header {
	out := h.Clone()
	if len(only) > 0 {
		out = http.Header{}
		for _, name := range only {
			if values := h.Values(name); len(values) > 0 {
				out[http.CanonicalHeaderKey(name)] = slices.Clone(values)
			}
		}
	}
	for _, name := range []string{"Connection", "Keep-Alive", "Te", "Trailer", "Transfer-Encoding", "Upgrade",
		"Expect"} {
		delete(out, name)
	}
	return out
}

// origin returns the X-Forwarded headers that describe a request. If trust is set, it keeps the values that a trusted
// proxy or an earlier middleware has set. Those of other clients were removed on arrival.
func (r *request) origin(req *http.Request, trust bool) http.Header {
	proto, port := "http", "80"
	if r.secure {
		proto, port = "https", "443"
	}
	if _, value, err := net.SplitHostPort(req.Host); err == nil {
		port = value
	}
	h := http.Header{"X-Forwarded-Method": {req.Method}, "X-Forwarded-Proto": {proto}, "X-Forwarded-Port": {port},
		"X-Forwarded-Host": {req.Host}, "X-Forwarded-Uri": {req.URL.RequestURI()}}
	for name := range h {
		if value := req.Header.Get(name); trust && value != "" {
			h.Set(name, value)
		}
	}
	// Servers take the first address as the client's, so the addresses that a client has claimed are never passed on.
	h.Set("X-Forwarded-For", clientIP(req))
	h.Set("X-Real-Ip", clientIP(req))
	return h
}
