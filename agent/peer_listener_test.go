package agent

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/multiplex"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/metrics"
)

// withPeerListener runs f in simulated time with a peer listener and a function that dials it from another host.
func withPeerListener(t *testing.T, f func(t *testing.T, p *peerListener, dial func() net.Conn)) {
	simtime.Test(t, func(t *testing.T) {
		n := simnet.New(simnet.Options{})
		defer n.Close()
		a := &Agent{network: n.Host("10.0.0.1"), peerTLS: newPeerTLS(nil), metrics: metrics.New("test")}
		p, err := openPeerListener(t.Context(), a, "10.0.0.1:4647", hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		f(t, p, func() net.Conn {
			t.Helper()
			c, err := n.Host("10.0.0.2").Dial(t.Context(), "10.0.0.1:4647")
			if err != nil {
				t.Fatal(err)
			}
			return c
		})
	})
}

func write(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := c.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
}

func TestPeerListenerDispatchesByProtocol(t *testing.T) {
	withPeerListener(t, func(t *testing.T, p *peerListener, dial func() net.Conn) {
		admitted := make(chan struct{})
		raft, http := p.raftLayer(admitted), p.httpListener()
		raftConn, httpConn := dial(), dial()
		write(t, raftConn, "\x01entries")
		write(t, httpConn, "GET / HTTP/1.1\r\n")
		check := func(l net.Listener, want string) {
			t.Helper()
			c, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			got := make([]byte, len(want))
			if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
				t.Errorf("read %q, %v; want %q", got, err, want)
			}
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
		check(http, "GET / HTTP/1.1\r\n")
		time.Sleep(time.Second)
		close(admitted) // Raft accepts no connections before this
		check(raft, "entries")
	})
}

// TestPeerListenerDropsUnclaimed checks that idle connections, and those of a protocol without a listener, time out.
func TestPeerListenerDropsUnclaimed(t *testing.T) {
	for _, payload := range []string{"", "\x01entries"} {
		withPeerListener(t, func(t *testing.T, _ *peerListener, dial func() net.Conn) {
			c := dial()
			write(t, c, payload)
			start := time.Now()
			_, err := c.Read(make([]byte, 1))
			if took := time.Since(start); err == nil || took < firstByteTimeout || took > firstByteTimeout+time.Second {
				t.Errorf("after %q: dropped after %s with %v, want after %s", payload, took, err, firstByteTimeout)
			}
		})
	}
}

// TestPeerListenerLimitsIdle checks that idle connections use only their client's slots and do not delay other clients.
func TestPeerListenerLimitsIdle(t *testing.T) {
	withPeerListener(t, func(t *testing.T, p *peerListener, dial func() net.Conn) {
		for range maxPendingPeers {
			dial()
			time.Sleep(time.Millisecond) // let the listener accept it
		}
		synctest.Wait()
		p.mu.Lock()
		got := len(p.reading)
		p.mu.Unlock()
		if got != maxPendingPerClient {
			t.Fatalf("slots in use: got %d, want %d", got, maxPendingPerClient)
		}
		own, err := p.a.network.Dial(t.Context(), "10.0.0.1:4647")
		if err != nil {
			t.Fatal(err)
		}
		write(t, own, "GET /")
		start := time.Now()
		if _, err := p.httpListener().Accept(); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > time.Second {
			t.Errorf("another client's connection waited %s", took)
		}
	})
}

// TestPeerListenerDropsLateHandshakes checks that a connection leaves the queue before its peer abandons the handshake.
func TestPeerListenerDropsLateHandshakes(t *testing.T) {
	withPeerListener(t, func(t *testing.T, p *peerListener, dial func() net.Conn) {
		p.a.peerTLS.setKeys(&trust.Member{})
		for range maxPendingPerClient {
			dial()
		}
		time.Sleep(10 * time.Millisecond) // let the listener accept them
		c, start := dial(), time.Now()
		write(t, c, string(rune(trust.FirstByte)))
		_, err := c.Read(make([]byte, 1))
		if took := time.Since(start).Round(time.Second); err == nil || took != 3*time.Second {
			t.Errorf("dropped after %s with %v, want after 3s", took, err)
		}
	})
}

// TestPeerListenerClose checks that idle connections do not delay shutdown.
func TestPeerListenerClose(t *testing.T) {
	withPeerListener(t, func(t *testing.T, p *peerListener, dial func() net.Conn) {
		l := p.httpListener()
		dial()
		write(t, dial(), "\x01entries")
		synctest.Wait()
		time.Sleep(10 * time.Millisecond)
		start := time.Now()
		if err := p.Close(); err != nil {
			t.Error(err)
		}
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("closed after %s", took)
		}
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("accept after close: %v", err)
		}
	})
}

func TestWithPort(t *testing.T) {
	at := address("127.0.0.1:40123")
	if got := withPort("10.0.0.1:0", at); got != "10.0.0.1:40123" {
		t.Errorf("port 0 became %s", got)
	}
	if got := withPort("10.0.0.1:4647", at); got != "10.0.0.1:4647" {
		t.Errorf("an explicit port became %s", got)
	}
}

type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

func TestSharedConnectionsLimitUnsentData(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	keys, err := trust.Founder("n")
	check(err)
	a := &Agent{network: hostNetwork{}, peerTLS: newPeerTLS(keys), metrics: metrics.New("test")}
	p, err := openPeerListener(t.Context(), a, "127.0.0.1:0", hclog.NewNullLogger())
	check(err)
	defer p.Close()

	client, err := a.dialPeer(multiplex.Request(t.Context()), p.listener.Addr().String())
	check(err)
	defer client.Close()
	write(t, client, "PRI")
	accepted, err := p.httpListener().Accept()
	check(err)
	defer accepted.Close()

	encrypted := accepted.(identifiedConn).Conn.(*trust.Conn)
	socket, err := encrypted.NetConn().(*peekedConn).Conn.(*net.TCPConn).SyscallConn()
	check(err)
	check(socket.Control(func(fd uintptr) {
		if got, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT); got != maxUnsentBytes {
			t.Errorf("got a limit of %d bytes, want %d: %v", got, maxUnsentBytes, err)
		}
	}))
}

func TestAbandonedConnectionGetsNoHandshake(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()

	write(t, client, string([]byte{trust.FirstByte}))
	if closedByPeer(server) {
		t.Fatal("an open connection counts as closed")
	}
	client.Close()
	waitfor.Until(t, "the connection is closed", func() bool { return closedByPeer(server) })

	a := &Agent{network: hostNetwork{}, peerTLS: newPeerTLS(nil), metrics: metrics.New("test")}
	p, err := openPeerListener(t.Context(), a, "127.0.0.1:0", hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if _, _, err := p.identify(server); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v, want %v", err, net.ErrClosed)
	}
}
