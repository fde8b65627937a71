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

func TestUnconfinedRegistryAddresses(t *testing.T) {
	for _, c := range []struct {
		registry, addr, resolved string
		want                     error
	}{
		{"registry.test", "cdn.test:443", "192.0.2.1:443", nil},
		{"registry.test", "10.0.0.5:9000", "10.0.0.5:9000", nil},
		{"registry.test:5000", "registry.test:5000", "127.0.0.1:5000", nil},
		{"localhost:5000", "127.0.0.1:9000", "127.0.0.1:9000", nil},
		{"registry.test", "registry.test:8200", "127.0.0.1:8200", nil},
		{"registry.test", "other.test:8200", "127.0.0.1:8200", ErrNodeLocal},
		{"registry.test", "[::%lo]:8200", "[::%lo]:8200", ErrNodeLocal},
		{"registry.test", "0.0.0.0:8200", "0.0.0.0:8200", ErrNodeLocal},
		{"registry.test", "registry.test:80", "169.254.0.7:80", ErrNodeLocal},
		{"localhost:5000", "other.test:80", "[::ffff:169.254.0.7]:80", ErrNodeLocal},
	} {
		got := Exceptions{OnNodes: c.registry}.checkUnconfined(c.addr, netip.MustParseAddrPort(c.resolved), false)
		if !errors.Is(got, c.want) {
			t.Errorf("%s directs to %s at %s: got %v, want %v", c.registry, c.addr, c.resolved, got, c.want)
		}
	}
}

func TestUnconfinedPullReachesLoopbackOnlyIfTrusted(t *testing.T) {
	local := httptest.NewServer(http.NotFoundHandler())
	defer local.Close()

	get := func(except Exceptions) error {
		transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
		(*Guard)(nil).Restrict(transport, net.Dialer{}, except)
		res, err := (&http.Client{Transport: transport}).Get(local.URL)
		if err != nil {
			return err
		}
		return res.Body.Close()
	}

	if err := get(Exceptions{OnNodes: "registry.test"}); !errors.Is(err, ErrNodeLocal) {
		t.Errorf("got %v, want %v", err, ErrNodeLocal)
	}
	if err := get(Exceptions{OnNodes: "registry.test", Trusted: []string{local.Listener.Addr().String()}}); err != nil {
		t.Errorf("a host in the registry settings: %v", err)
	}
}

func TestRegistryNameOnLoopbackRequiresTLS(t *testing.T) {
	const host = "registry.test:8200"
	err := Exceptions{OnNodes: host}.checkUnconfined(host, netip.MustParseAddrPort("127.0.0.1:8200"), true)
	if !errors.Is(err, ErrNodeLocal) {
		t.Errorf("got %v, want %v", err, ErrNodeLocal)
	}
}

func TestUnconfinedPullThroughLocalProxy(t *testing.T) {
	transport := &http.Transport{Proxy: http.ProxyURL(&url.URL{Scheme: "http", Host: "127.0.0.1:3128"})}
	(*Guard)(nil).Restrict(transport, net.Dialer{}, Exceptions{OnNodes: "registry.test"})

	for _, target := range []string{"http://LOCALHOST:8200", "http://[::%25lo]:8200"} {
		if _, err := transport.Proxy(httptest.NewRequest(http.MethodGet, target, nil)); !errors.Is(err, ErrNodeLocal) {
			t.Errorf("%s: got %v, want %v", target, err, ErrNodeLocal)
		}
	}
}
