package edge

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

// listen opens both sockets of a DNS server at an address.
func listen(t *testing.T, addr string) (net.PacketConn, net.Listener) {
	t.Helper()
	udp, err := net.ListenPacket("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	tcp, err := net.Listen("tcp", udp.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	return udp, tcp
}

// testServer is a DNS server under test.
type testServer struct {
	*server
	addr string
	file string // its machine's resolv.conf

	mu       sync.Mutex
	problems []string // the problems that it has reported
}

// startServer starts a server at 127.0.0.53 that has the given upstream resolvers and serves testTable.
func startServer(t *testing.T, resolvers ...string) *testServer {
	t.Helper()
	s := &testServer{file: filepath.Join(t.TempDir(), "resolv.conf")}
	s.setResolvers(t, resolvers...)
	own := netip.MustParseAddr("127.0.0.53")
	udp, tcp := listen(t, "127.0.0.53:0")
	s.addr = udp.LocalAddr().String()
	s.server = &server{self: own, upstream: newUpstream(s.file, "53", own, func(problem string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.problems = append(s.problems, problem)
	}), panics: panics.NewRecorder(func(string, ...any) {})}
	table := testTable()
	s.snapshot.Store(&snapshot{zone: NewZone(table, false), podRange: table.Range,
		pods: map[netip.Addr]string{netip.MustParseAddr("127.0.0.9"): "prod"}})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- s.serve(ctx, udp, tcp) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	return s
}

func (s *testServer) setResolvers(t *testing.T, addrs ...string) {
	t.Helper()
	text := "search example.net\n"
	for _, a := range addrs {
		text += "nameserver " + a + "\n"
	}
	if err := os.WriteFile(s.file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// query sends a query from the address from, or from any address if from is empty.
func (s *testServer) query(t *testing.T, network, from, name string, qtype uint16, size uint16) *dns.Msg {
	t.Helper()
	c := &dns.Client{Net: network, Timeout: 10 * time.Second, Dialer: &net.Dialer{}}
	if from != "" {
		c.Dialer.LocalAddr = &net.UDPAddr{IP: net.ParseIP(from)}
	}
	q := new(dns.Msg).SetQuestion(name, qtype)
	if size > 0 {
		q.SetEdns0(size, false)
	}
	m, _, err := c.Exchange(q, s.addr)
	if err != nil {
		t.Fatalf("query %s: %v", name, err)
	}
	return m
}

// summarize formats a message on one line.
func summarize(m *dns.Msg) string {
	words := []string{dns.RcodeToString[m.Rcode]}
	for _, rr := range m.Answer {
		words = append(words, strings.TrimPrefix(rr.String(), rr.Header().String()))
	}
	if opt := m.IsEdns0(); opt != nil {
		for _, o := range opt.Option {
			if ede, ok := o.(*dns.EDNS0_EDE); ok {
				words = append(words, "("+ede.ExtraText+")")
			}
		}
	}
	return strings.Join(words, " ")
}

// mockResolver is a fake upstream resolver.
type mockResolver struct {
	addr    string
	queries atomic.Int64
}

// newMockResolver starts a resolver on port 53 of an address. It does not respond if answer returns a negative rcode.
func newMockResolver(t *testing.T, addr string, answer func(name string) (rcode int, records []string)) *mockResolver {
	t.Helper()
	m := &mockResolver{addr: addr}
	udp, tcp := listen(t, addr+":53")
	h := dns.HandlerFunc(func(w dns.ResponseWriter, r *dns.Msg) {
		m.queries.Add(1)
		rcode, records := answer(r.Question[0].Name)
		if rcode < 0 {
			return
		}
		a := new(dns.Msg).SetRcode(r, rcode)
		for _, text := range records {
			rr, err := dns.NewRR(r.Question[0].Name + " " + text)
			if err != nil {
				t.Error(err)
				return
			}
			if rr.Header().Rrtype == r.Question[0].Qtype {
				a.Answer = append(a.Answer, rr)
			}
		}
		if w.RemoteAddr().Network() == "udp" {
			size := dns.MinMsgSize
			if opt := r.IsEdns0(); opt != nil {
				size = int(opt.UDPSize())
			}
			a.Truncate(size)
		}
		if err := w.WriteMsg(a); err != nil {
			t.Error(err)
		}
	})
	var wg sync.WaitGroup
	for _, srv := range []*dns.Server{{PacketConn: udp, Handler: h}, {Listener: tcp, Handler: h}} {
		started := make(chan struct{})
		srv.NotifyStartedFunc = func() { close(started) }
		wg.Go(func() { _ = srv.ActivateAndServe() })
		<-started
		t.Cleanup(func() {
			if err := srv.Shutdown(); err != nil {
				t.Error(err)
			}
		})
	}
	return m
}

func TestServerUsesClientNamespace(t *testing.T) {
	s := startServer(t)
	for _, c := range []struct{ network, from, name, want string }{
		{"udp", "", "web.", "NOERROR 10.127.0.1"},
		{"tcp", "", "web.prod.drover.internal.", "NOERROR 10.127.0.2"},
		{"udp", "127.0.0.9", "web.", "NOERROR 10.127.0.2"},
		{"udp", "", "nobody.default.drover.internal.", "NXDOMAIN"},
	} {
		if got := summarize(s.query(t, c.network, c.from, c.name, dns.TypeA, 0)); got != c.want {
			t.Errorf("%s from %q over %s: %s, want %s", c.name, c.from, c.network, got, c.want)
		}
	}
}

func TestServerForwardsOtherNames(t *testing.T) {
	up := newMockResolver(t, "127.0.1.1", func(name string) (int, []string) {
		switch name {
		case "example.com.":
			return dns.RcodeSuccess, []string{"300 IN A 192.0.2.80"}
		case "many.example.com.":
			var all []string
			for i := range 200 {
				all = append(all, fmt.Sprintf("300 IN A 192.0.2.%d", i))
			}
			return dns.RcodeSuccess, all
		}
		return dns.RcodeNameError, nil
	})
	s := startServer(t, up.addr)
	for range 3 {
		if got, want := summarize(s.query(t, "udp", "", "example.com.", dns.TypeA,
			0)), "NOERROR 192.0.2.80"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if n := up.queries.Load(); n != 1 {
		t.Errorf("the resolver got %d queries for one name, want 1", n)
	}
	if got, want := summarize(s.query(t, "udp", "", "none.example.com.", dns.TypeA, 0)), "NXDOMAIN"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	// A truncated response is retried over TCP. Cached responses are truncated to each client's limit.
	for _, c := range []struct {
		network string
		size    uint16
		whole   bool
	}{{"udp", 0, false}, {"tcp", 0, true}, {"udp", 0, false}, {"udp", 1232, false}, {"udp", 65535, false}} {
		m := s.query(t, c.network, "", "many.example.com.", dns.TypeA, c.size)
		if m.Truncated == c.whole || (len(m.Answer) == 200) != c.whole {
			t.Errorf("%s with a limit of %d bytes: %d of 200 records, truncated: %t", c.network, c.size,
				len(m.Answer), m.Truncated)
		}
	}
}

func TestServerFailsOverToNextResolver(t *testing.T) {
	unreachable := newMockResolver(t, "127.0.1.2", func(string) (int, []string) { return -1, nil })
	failing := newMockResolver(t, "127.0.1.3", func(string) (int, []string) { return dns.RcodeServerFailure, nil })
	working := newMockResolver(t, "127.0.1.4", func(string) (int, []string) {
		return dns.RcodeSuccess, []string{"0 IN A 192.0.2.80"}
	})
	// The first address is the server's own, and forwarding to it would loop.
	s := startServer(t, "127.0.0.53", failing.addr, unreachable.addr, working.addr)
	for range 5 {
		if got, want := summarize(s.query(t, "udp", "", "example.com.", dns.TypeA,
			0)), "NOERROR 192.0.2.80"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if n := unreachable.queries.Load(); n != maxFailures {
		t.Errorf("the unreachable resolver got %d queries, want %d", n, maxFailures)
	}
}

func TestServerWithoutResolvers(t *testing.T) {
	s := startServer(t)
	none := "SERVFAIL (this node has no resolvers: " + s.file + " lists none)"
	if got := summarize(s.query(t, "udp", "", "example.com.", dns.TypeA, 1232)); got != none {
		t.Errorf("got %s, want %s", got, none)
	}
	if got, want := summarize(s.query(t, "udp", "", "web.", dns.TypeA, 0)), "NOERROR 10.127.0.1"; got != want {
		t.Errorf("the cluster's names: got %s, want %s", got, want)
	}
	// The machine gets a resolver.
	up := newMockResolver(t, "127.0.1.5", func(string) (int, []string) {
		return dns.RcodeSuccess, []string{"0 IN A 192.0.2.80"}
	})
	s.setResolvers(t, up.addr)
	if got, want := summarize(s.query(t, "udp", "", "example.com.", dns.TypeA,
		1232)), "NOERROR 192.0.2.80"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if want := []string{"this node has no resolvers: " + s.file + " lists none", ""}; !slices.Equal(s.problems, want) {
		t.Errorf("reported problems %q, want %q", s.problems, want)
	}
}

func TestServerRefuses(t *testing.T) {
	s := startServer(t)
	s.snapshot.Store(&snapshot{podRange: netip.MustParsePrefix(state.DefaultPodRange)})
	for _, c := range []struct {
		name  string
		qtype uint16
		want  string
	}{
		{"web.default.drover.internal.", dns.TypeA,
			"SERVFAIL (this node has not received the service table yet)"},
		{"example.com.", dns.TypeAXFR, "REFUSED (zone transfers and classes other than IN are not supported)"},
	} {
		if got := summarize(s.query(t, "udp", "", c.name, c.qtype, 1232)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
	q := new(dns.Msg).SetQuestion("web.", dns.TypeA)
	q.SetEdns0(1232, false)
	got := summarize(s.respond(q, netip.MustParseAddr("192.0.2.7"), false))
	if want := "REFUSED (only queries from this node are allowed)"; got != want {
		t.Errorf("a neighbor got %s, want %s", got, want)
	}
}
