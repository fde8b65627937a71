package proxy

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/drover-io/drover/state"
)

// trustedProxies lists the networks of the load balancers in front of the nodes, which may report their clients'
// addresses.
type trustedProxies []netip.Prefix

// Trust sets the networks from which the proxy accepts X-Forwarded headers and the PROXY protocol.
func (p *Proxy) Trust(networks []netip.Prefix) {
	t := trustedProxies(networks)
	p.trusted.Store(&t)
}

func (t trustedProxies) contains(ip netip.Addr) bool {
	ip = ip.Unmap()
	return slices.ContainsFunc(t, func(n netip.Prefix) bool { return n.Contains(ip) })
}

// acceptProxyProtocol makes a connection from a trusted proxy read the PROXY protocol header, if one arrives in time.
// From any other client, such a header is invalid HTTP.
func (p *Proxy) acceptProxyProtocol(c *clientConn, timeout time.Duration) {
	if c.trusted = p.trusted.Load().contains(ipOf(c.socket.RemoteAddr())); c.trusted {
		c.Conn = proxyproto.NewConn(c.socket, proxyproto.WithPolicy(proxyproto.USE),
			proxyproto.SetReadHeaderTimeout(timeout))
	}
}

// applyForwarded replaces the remote address of a request from a trusted proxy with the client's, and returns the
// scheme that the client used. trusted is false if the request does not come from a trusted proxy.
func (t trustedProxies) applyForwarded(req *http.Request, entry string) (clientEntry string, trusted bool) {
	from, err := netip.ParseAddrPort(req.RemoteAddr)
	if err != nil || !t.contains(from.Addr()) {
		return entry, false
	}
	hops := strings.Split(strings.Join(req.Header["X-Forwarded-For"], ","), ",")
	if len(hops) == 1 && hops[0] == "" {
		hops[0] = req.Header.Get("X-Real-Ip")
	}
	client := from.Addr()
	for i := len(hops) - 1; i >= 0 && t.contains(client); i-- { // each hop appends the address of its client
		next, ok := parseHop(strings.TrimSpace(hops[i]))
		if !ok {
			break
		}
		client = next
	}
	if client != from.Addr() {
		req.RemoteAddr = netip.AddrPortFrom(client, 0).String()
	}
	switch proto, _, _ := strings.Cut(strings.ToLower(req.Header.Get("X-Forwarded-Proto")), ","); proto {
	case "https", "wss":
		entry = state.EntryHTTPS
	case "http", "ws":
		entry = state.EntryHTTP
	}
	return entry, true
}

// parseHop parses an X-Forwarded-For entry, which may include a port.
func parseHop(text string) (netip.Addr, bool) {
	if a, err := netip.ParseAddrPort(text); err == nil {
		return a.Addr().Unmap(), true
	}
	a, err := netip.ParseAddr(strings.Trim(text, "[]"))
	return a.Unmap(), err == nil
}
