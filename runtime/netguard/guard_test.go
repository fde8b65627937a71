package netguard

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"testing"
)

func TestAddresses(t *testing.T) {
	g := &Guard{Pods: netip.MustParsePrefix("10.32.0.0/12"), Nodes: []netip.Addr{netip.MustParseAddr("198.51.100.1")}}
	for addr, want := range map[string]error{
		"203.0.113.9:8080": nil, "[2001:db8::1]:443": nil, "198.51.100.1:443": nil,
		"198.51.100.1:25000": ErrInternal, "10.32.2.5:80": ErrInternal, "[::ffff:10.32.2.5]:80": ErrInternal,
		"127.0.0.2:80": ErrInternal, "0.0.0.0:80": ErrInternal, "[fe80::1%lo]:443": ErrInternal,
	} {
		if got := g.check(netip.MustParseAddrPort(addr), false); !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", addr, got, want)
		}
	}
}

func TestRedirectsAndProxies(t *testing.T) {
	inner := httptest.NewServer(http.NotFoundHandler())
	defer inner.Close()
	outer := httptest.NewServer(http.RedirectHandler(inner.URL, http.StatusFound))
	defer outer.Close()
	innerHost, outerHost := inner.Listener.Addr().String(), outer.Listener.Addr().String()
	proxy := &url.URL{Scheme: "http", Host: innerHost}

	for name, tt := range map[string]struct {
		except Exceptions
		proxy  *url.URL
		want   error
	}{
		"loopback":         {want: ErrInternal},
		"redirect":         {except: Exceptions{OnNodes: outerHost}, want: ErrInternal},
		"trusted redirect": {except: Exceptions{OnNodes: outerHost, Trusted: []string{innerHost}}},
		"local proxy":      {except: Exceptions{OnNodes: outerHost}, proxy: proxy},
		"behind the proxy": {proxy: proxy, want: ErrInternal},
	} {
		transport := &http.Transport{Proxy: http.ProxyURL(tt.proxy), DisableKeepAlives: true}
		new(Guard).Restrict(transport, net.Dialer{}, tt.except)
		res, err := (&http.Client{Transport: transport}).Get(outer.URL)
		if err == nil {
			err = res.Body.Close()
		}
		if !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
	}
}

func TestRegistriesOnNodes(t *testing.T) {
	g := &Guard{Nodes: []netip.Addr{netip.MustParseAddr("198.51.100.1")}}
	g.CheckPort = func(to netip.AddrPort) error { return map[uint16]error{6000: ErrInternal}[to.Port()] }
	for _, tt := range []struct {
		host, resolved string
		want           error
	}{
		{"localhost:6000", "127.0.0.1:6000", ErrInternal},
		{"registry.test:6000", "198.51.100.1:6000", ErrInternal},
		{"localhost:5000", "[::1]:5000", nil},
		{"registry.test:5000", "198.51.100.1:5000", nil},
		{"registry.test:5000", "127.0.0.1:5000", ErrInternal},
		{"registry.test:5000", "0.0.0.0:5000", ErrInternal},
		{"registry.test:80", "[fe80::1]:80", ErrInternal},
	} {
		to := netip.MustParseAddrPort(tt.resolved)
		if got := g.check(to, Exceptions{OnNodes: tt.host}.allowsNodes(tt.host, to.Addr())); !errors.Is(got, tt.want) {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}
