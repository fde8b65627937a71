package limit

import (
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// endlessConn fills every read.
type endlessConn struct {
	net.Conn
	ip     string
	closed atomic.Bool
}

func (c *endlessConn) Read(b []byte) (int, error) { return len(b), nil }

func (c *endlessConn) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.ip + ":1"))
}

func (c *endlessConn) Close() error {
	c.closed.Store(true)
	return nil
}

func TestUnverifiedClosesTheLargestClient(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		u := &Unverified{MaxConns: 3, MaxBytes: 100, MaxAge: time.Minute}
		var conns []*UnverifiedConn
		wantOpen := func(want string) {
			t.Helper()
			for i, c := range conns {
				if closed := c.Conn.(*endlessConn).closed.Load(); closed != (want[i] == '-') {
					t.Errorf("connection %d: closed = %v, want %s", i, closed, want)
				}
			}
		}

		for _, ip := range []string{"192.0.2.1", "192.0.2.2", "192.0.2.2", "192.0.2.3"} {
			conns = append(conns, u.Add(&endlessConn{ip: ip}))
		}
		wantOpen("+-++")

		_, _ = conns[2].Read(make([]byte, 90))
		_, _ = conns[0].Read(make([]byte, 20))
		wantOpen("+--+")

		conns[0].Verified()
		_, _ = conns[0].Read(make([]byte, 1000))
		time.Sleep(2 * time.Minute)
		wantOpen("+---")
	})
}
