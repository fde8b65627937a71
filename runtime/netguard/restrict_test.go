package netguard

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"path/filepath"
	"testing"
)

func TestOwnAddressesCountAsNodes(t *testing.T) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}

	for _, a := range addrs {
		to := netip.AddrPortFrom(netip.MustParsePrefix(a.String()).Addr(), 25000)
		if err := new(Guard).check(to, false); !errors.Is(err, ErrInternal) {
			t.Errorf("%s: got %v, want %v", to, err, ErrInternal)
		}
	}
}

// TestProxiedTargets only selects the proxy, and opens no connection.
func TestProxiedTargets(t *testing.T) {
	const name = "LOCALHOST" // resolves to loopback, but counts as an ordinary name
	for _, tt := range []struct {
		guard         *Guard
		proxy, target string
		want          error
	}{
		{new(Guard), "proxy.test", "https://192.0.2.1", nil},
		{new(Guard), "proxy.test", "https://" + name, ErrInternal},
		{nil, "proxy.test", "https://127.0.0.1", ErrNodeLocal},
		{nil, "localhost", "https://" + name, nil},
		{nil, "localhost", "http://" + name, ErrNodeLocal},
	} {
		transport := &http.Transport{Proxy: http.ProxyURL(&url.URL{Scheme: "http", Host: tt.proxy})}
		tt.guard.Restrict(transport, net.Dialer{}, Exceptions{OnNodes: name})
		if _, err := transport.Proxy(httptest.NewRequest(http.MethodGet, tt.target, nil)); !errors.Is(err, tt.want) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}

func TestProbeNeverConnectsFromTheNode(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()

	for _, netNS := range []string{"", filepath.Join(t.TempDir(), "deleted")} {
		g := &Guard{NetNS: netNS}
		if g.Probe(netip.MustParseAddrPort(server.Listener.Addr().String())) == nil {
			t.Errorf("the probe succeeds without the network namespace %q", netNS)
		}
	}
}
