package proxy

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// Forwarding headers are accepted from trusted proxies and from no other client.
func TestTrustedProxyHeaders(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{Middlewares: []state.Middleware{{Allow: []string{"203.0.113.0/24", "127.0.0.0/8"}}}})
	s.setEndpoints(s.endpoint("a", echo))
	const fromProxy, plain = "X-Forwarded-For: 127.0.0.1\n", "X-Forwarded-Proto: http\n"
	for _, c := range []struct{ trusted, headers, want string }{
		{"192.0.2.0/24", "X-Forwarded-For: 203.0.113.9|X-Forwarded-Proto: https", fromProxy},
		{"127.0.0.0/8", "X-Forwarded-For: 203.0.113.9", "X-Forwarded-For: 203.0.113.9\n"},
		{"127.0.0.0/8", "X-Forwarded-For: 198.51.100.1, 203.0.113.9:4711, 127.0.0.5", "X-Real-Ip: 203.0.113.9\n"},
		{"127.0.0.0/8", "X-Forwarded-For: unknown, 127.0.0.5", "X-Real-Ip: 127.0.0.5\n"},
		{"127.0.0.0/8", "X-Real-Ip: 203.0.113.9", "X-Real-Ip: 203.0.113.9\n"},
		{"127.0.0.0/8", "X-Forwarded-Proto: https", "X-Forwarded-Port: 443\nX-Forwarded-Proto: https\n"},
		{"127.0.0.0/8", "X-Forwarded-Host: a.example|X-Forwarded-Port: 8443",
			"X-Forwarded-Host: a.example\nX-Forwarded-Port: 8443\n"},
		{"127.0.0.0/8", "X-Forwarded-Host: a.example|X-Forwarded-Port: 8443|Cf-Connecting-Ip: 203.0.113.9",
			"X-Forwarded-Host: shop.example.com\nX-Forwarded-Port: 80\n"},
		{"127.0.0.0/8", "", fromProxy},
		{"127.0.0.0/8", "", plain},
		{"127.0.0.0/8", "X-Forwarded-For: 198.51.100.1", "403 forbidden"},
	} {
		s.proxy.Trust([]netip.Prefix{netip.MustParsePrefix(c.trusted)})
		var headers []string
		if c.headers != "" {
			headers = strings.Split(c.headers, "|")
		}
		if r, text := s.do("GET", "http:///", "", headers...); !strings.Contains(text, c.want) {
			t.Errorf("trusting %s, %s: %s, no %q in\n%s", c.trusted, c.headers, r.Status, c.want, text)
		}
	}
}

// A trusted TCP load balancer reports the client's address in a PROXY protocol header.
func TestProxyProtocol(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{})
	s.setEndpoints(s.endpoint("a", echo))
	for trusted, want := range map[string]int{"127.0.0.0/8": http.StatusOK, "192.0.2.0/24": http.StatusBadRequest} {
		s.proxy.Trust([]netip.Prefix{netip.MustParsePrefix(trusted)})
		c, err := net.Dial("tcp", s.http)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		fmt.Fprint(c, "PROXY TCP4 203.0.113.9 192.0.2.1 4711 80\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n")
		r, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		text := make([]byte, 200)
		n, _ := r.Body.Read(text) // the check below covers errors
		if forwarded := strings.Contains(string(text[:n]), "X-Real-Ip: 203.0.113.9\n"); r.StatusCode != want ||
			forwarded != (want == http.StatusOK) {
			t.Errorf("trusting %s: %s, %s", trusted, r.Status, text[:n])
		}
	}
}
