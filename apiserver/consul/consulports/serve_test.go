package consulports

import (
	"net"
	"net/netip"
	"slices"
	"testing"
)

// clients accepts one connection from each address.
type clients struct {
	net.Listener
	addrs []string
}

func (l *clients) Accept() (net.Conn, error) {
	c := clientConn{addr: l.addrs[0]}
	l.addrs = l.addrs[1:]
	return c, nil
}

type clientConn struct {
	net.Conn
	addr string
}

func (c clientConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.addr)} }
func (c clientConn) Close() error         { return nil }

func TestConnectionsAreLimitedByNamespace(t *testing.T) {
	namespaces := map[string]string{"10.0.0.1": "shop", "10.0.0.2": "shop", "10.0.0.3": "bank"}
	var rejected []string
	p := &Ports{cfg: Config{
		NamespaceAt: func(a netip.Addr) string { return namespaces[a.String()] },
		Rejected:    func(client string) { rejected = append(rejected, client) },
	}}
	l := p.limitConns(&clients{addrs: []string{"10.0.0.1", "10.0.0.2", "10.0.0.3", "192.0.2.1", "192.0.2.1"}}, 4)

	for range 4 {
		if _, err := l.Accept(); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"the tasks of namespace shop"}; !slices.Equal(rejected, want) {
		t.Errorf("rejected %q, want %q", rejected, want)
	}
}
