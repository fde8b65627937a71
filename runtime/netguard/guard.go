package netguard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"syscall"
)

// ErrInternal is the error for an address that a Guard rejects.
var ErrInternal = errors.New("the job's namespace may not use the host network, so nodes do not connect to other " +
	"allocations or to their own ports on its behalf")

// Guard describes the addresses at which a node has more access than an allocation.
type Guard struct {
	Pods  netip.Prefix // the range of pods and services
	Nodes []netip.Addr

	// NetNS is the path of the allocation's network namespace, if it is on the pod network. A process that has joined
	// it needs no checks.
	NetNS      string
	ResolvConf string // for use in NetNS; "" means the node's

	// CheckPort, if set, returns an error if a network policy protects a port that Exceptions.OnNodes allows.
	CheckPort func(netip.AddrPort) error `json:"-"`
}

type contextKey struct{}

// NewContext returns a context whose downloads are limited by g.
func NewContext(ctx context.Context, g *Guard) context.Context {
	return context.WithValue(ctx, contextKey{}, g)
}

// FromContext returns the Guard of a context, or nil.
func FromContext(ctx context.Context) *Guard {
	g, _ := ctx.Value(contextKey{}).(*Guard)
	return g
}

// check returns ErrInternal for a pod, a service, a loopback or link-local address, and a port of a node other than
// those of the ingress. With nodesAllowed, CheckPort decides on nodes and loopback addresses.
func (g *Guard) check(to netip.AddrPort, nodesAllowed bool) error {
	local, err := net.InterfaceAddrs()
	if err != nil {
		return err
	}

	ip := to.Addr().Unmap().WithZone("")
	isNode := slices.Contains(g.Nodes, ip) || slices.ContainsFunc(local, func(a net.Addr) bool {
		own, ok := a.(*net.IPNet)
		return ok && own.IP.Equal(ip.AsSlice())
	})
	isIngress := to.Port() == 80 || to.Port() == 443
	onlyForNodes := ip.IsLoopback() || isNode && !isIngress
	unroutable := !ip.IsGlobalUnicast() && !ip.IsLoopback()
	if g.Pods.Contains(ip) || unroutable || onlyForNodes && !nodesAllowed {
		return ErrInternal
	}

	if onlyForNodes && g.CheckPort != nil {
		return g.CheckPort(netip.AddrPortFrom(ip, to.Port()))
	}
	return nil
}

// Exceptions relaxes a Guard. Its hosts are as in a URL, with an optional port.
type Exceptions struct {
	OnNodes string   // may resolve to a node, or be localhost or a loopback address
	Trusted []string // chosen by an operator, and not checked
}

// allowsNodes reports whether OnNodes covers addr, which has resolved to ip. The owner of a DNS name could first
// answer with a redirect to any path, and then point the name at loopback.
func (e Exceptions) allowsNodes(addr string, ip netip.Addr) bool {
	host, _, _ := net.SplitHostPort(addr) // an invalid address counts as a name
	isName := host != "localhost" && net.ParseIP(host) == nil
	if isName && ip.IsLoopback() {
		return false
	}
	return e.OnNodes != "" && matches(e.OnNodes, addr)
}

func matches(host, addr string) bool {
	return slices.Contains([]string{host, host + ":80", host + ":443"}, addr)
}

// Restrict makes a transport connect with d, and check each address after DNS resolution, which the job's owner may
// control. The transport's Proxy must be set. A nil Guard restricts only where the registry except.OnNodes redirects.
func (g *Guard) Restrict(t *http.Transport, d net.Dialer, except Exceptions) {
	t.DialContext = d.DialContext
	if g == nil && except.OnNodes == "" {
		return
	}

	var plainHTTP sync.Map // ports that were requested without TLS; a host name has several spellings
	check := func(addr string, to netip.AddrPort) error {
		switch {
		case except.trusts(addr):
			return nil
		case g == nil:
			_, plain := plainHTTP.Load(portOf(addr))
			return except.checkUnconfined(addr, to, plain)
		}
		return g.check(to, except.allowsNodes(addr, to.Addr()))
	}

	var proxies sync.Map // addresses
	proxyFor := t.Proxy
	t.Proxy = func(req *http.Request) (*url.URL, error) {
		if req.URL.Scheme != "https" {
			plainHTTP.Store(portOf(addrOf(req.URL)), true)
		}

		proxy, err := proxyFor(req)
		if proxy == nil || err != nil {
			return nil, err
		}
		proxies.Store(addrOf(proxy), true)

		ctx := req.Context()
		if _, err := netip.ParseAddr(req.URL.Hostname()); g == nil && err != nil {
			if !isLoopbackHost(proxy.Host) {
				return proxy, nil // the node may have no resolver for names that are meant for the proxy
			}
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, proxiedLookupTimeout)
			defer cancel()
		}
		return proxy, checkName(ctx, addrOf(req.URL), check)
	}

	t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		checked := d
		if _, isProxy := proxies.Load(addr); !isProxy {
			checked.Control = func(_, resolved string, _ syscall.RawConn) error {
				to, err := netip.ParseAddrPort(resolved)
				return errors.Join(err, check(addr, to))
			}
		}
		return checked.DialContext(ctx, network, addr)
	}
}

func portOf(addr string) string { return (&url.URL{Host: addr}).Port() }

func addrOf(u *url.URL) string {
	if u.Port() != "" {
		return u.Host
	}
	ports := map[string]string{"http": "80", "https": "443", "socks5": "1080", "socks5h": "1080"}
	return net.JoinHostPort(u.Hostname(), ports[u.Scheme])
}

// checkName checks the target of a request to a proxy. It allows a name that only the proxy can resolve.
func checkName(ctx context.Context, addr string, check func(string, netip.AddrPort) error) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return err
	}

	ips, _ := net.DefaultResolver.LookupHost(ctx, host)
	for _, ip := range ips {
		to, err := netip.ParseAddrPort(net.JoinHostPort(ip, port))
		if err = errors.Join(err, check(addr, to)); err != nil {
			return fmt.Errorf("%s: %w", addr, err)
		}
	}
	return nil
}
