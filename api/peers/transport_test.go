package peers

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/multiplex"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
)

const serverAddr = "10.0.0.1:4647"

// link is a node and a server that responds to pings and never to polls.
type link struct {
	t            *testing.T
	net          *simnet.Net
	server, node *simnet.Host
	keys         *trust.Member
	client       *api.Client
	http         *http.Server
	dials, proto atomic.Int64
}

type tlsListener struct {
	net.Listener
	handshake func(net.Conn) (net.Conn, error)
}

func (l tlsListener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if c, err := l.handshake(raw); err == nil {
			return struct{ net.Conn }{c}, nil // as in the agent, net/http does not see the encryption
		}
	}
}

func withLink(t *testing.T, released bool, test func(t *testing.T, l *link)) {
	simtime.Test(t, func(t *testing.T) {
		keys, keysErr := trust.Founder("n")
		l := &link{t: t, net: simnet.New(simnet.Options{}), keys: keys}
		defer l.net.Close()
		l.server, l.node = l.net.Host("10.0.0.1"), l.net.Host("10.0.0.2")

		p, err := New(l.dial, l.dial, "n", nil)
		if err := errors.Join(keysErr, err); err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		l.client = p.Server(serverAddr)

		l.serve(released)
		defer func() { l.http.Close() }()
		test(t, l)
	})
}

func (l *link) dial(ctx context.Context, addr string) (net.Conn, error) {
	l.dials.Add(1)
	raw, err := l.node.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return l.keys.Connect(ctx, raw)
}

// serve starts the server. A released one does not negotiate a protocol.
func (l *link) serve(released bool) {
	listener, err := l.server.Listen(l.t.Context(), serverAddr)
	if err != nil {
		l.t.Fatal(err)
	}
	handshake := func(raw net.Conn) (net.Conn, error) {
		if released {
			return l.keys.Accept(l.t.Context(), raw)
		}
		return l.keys.Accept(multiplex.Request(l.t.Context()), raw)
	}

	l.http = &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(l.respond)}
	l.http.Protocols.SetHTTP1(true)
	l.http.Protocols.SetUnencryptedHTTP2(!released)
	go l.http.Serve(tlsListener{listener, handshake})
}

func (l *link) respond(w http.ResponseWriter, r *http.Request) {
	l.proto.Store(int64(r.ProtoMajor))
	if n, _ := io.Copy(io.Discard, r.Body); n > 0 {
		<-r.Context().Done()
	}
	_, _ = io.WriteString(w, "{}")
}

// abandonPolls sends n concurrent polls, which time out after a second.
func (l *link) abandonPolls(n int) {
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Second)
	defer cancel()
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() {
			if _, err := l.client.NodePoll(ctx, &api.PollRequest{}, true); !errors.Is(err, context.DeadlineExceeded) {
				l.t.Errorf("got %v, want a timeout", err)
			}
		})
	}
	wg.Wait()
}

func (l *link) wantPing(proto, dials int64) {
	l.t.Helper()
	start := time.Now()
	if _, err := l.client.Ping(l.t.Context()); err != nil || time.Since(start) > 100*time.Millisecond {
		l.t.Fatalf("after %s: %v", time.Since(start), err)
	}
	if l.proto.Load() != proto || l.dials.Load() != dials {
		l.t.Errorf("got HTTP/%d after %d dials, want HTTP/%d after %d", l.proto.Load(), l.dials.Load(), proto, dials)
	}
}

func TestTimeoutsKeepTheHandshakeAndTheConnection(t *testing.T) {
	withLink(t, false, func(t *testing.T, l *link) {
		for range 2 {
			l.net.Freeze(l.server)
			for range 20 {
				l.abandonPolls(3)
			}
			l.net.Thaw(l.server)
			l.wantPing(2, 1)
		}
	})
}

func TestDeadPathEndsTheConnection(t *testing.T) {
	withLink(t, false, func(t *testing.T, l *link) {
		l.wantPing(2, 1)
		l.net.Cut(l.node, l.server)
		start := time.Now()
		if _, err := l.client.Ping(t.Context()); !errors.Is(err, api.ErrUnreachable) || time.Since(start) > TryFor {
			t.Errorf("after %s: got %v, want %v", time.Since(start), err, api.ErrUnreachable)
		}

		l.net.Heal()
		l.wantPing(2, 2)
	})
}

func TestProtocolFollowsUpgradeAndRollback(t *testing.T) {
	withLink(t, true, func(t *testing.T, l *link) {
		l.wantPing(1, 1)
		l.wantPing(1, 1)
		for i, proto := range []int64{2, 1} {
			l.http.Close()
			time.Sleep(time.Second)
			l.serve(proto == 1)
			l.wantPing(proto, int64(i)+2)
		}
	})
}

func TestLongPollsCannotUseUpTheStreams(t *testing.T) {
	withLink(t, false, func(t *testing.T, l *link) {
		l.wantPing(2, 1)
		var wg sync.WaitGroup
		defer wg.Wait()
		for range 300 {
			wg.Go(func() { l.abandonPolls(1) })
			synctest.Wait()
		}
		l.wantPing(2, 2)
	})
}

func TestBurstsReuseTheConnectionsThatWereFull(t *testing.T) {
	withLink(t, false, func(t *testing.T, l *link) {
		l.wantPing(2, 1)
		for range 3 {
			var wg sync.WaitGroup
			for range 300 {
				wg.Go(func() { l.abandonPolls(1) })
				synctest.Wait()
			}
			wg.Wait()
			time.Sleep(time.Second)
		}
		l.wantPing(2, 2)
	})
}

func TestDownloadsUseSeparateConnections(t *testing.T) {
	withLink(t, false, func(t *testing.T, l *link) {
		l.wantPing(2, 1)
		body, err := l.client.NodeUpgradeFile(t.Context(), "digest")
		if err != nil {
			t.Fatal(err)
		}
		defer body.Close()
		l.wantPing(2, 2)
	})
}

func TestSingletonLeasesKeepASeparateConnection(t *testing.T) {
	withLink(t, false, func(t *testing.T, l *link) {
		l.wantPing(2, 1)
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := l.client.NodeRenewSingletons(ctx, &api.SingletonRequest{})
			cancel()
			if err == nil {
				t.Error("the renewal did not time out")
			}
		}
		l.wantPing(2, 2)
	})
}
