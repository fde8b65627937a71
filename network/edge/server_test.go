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

// running is a server under test.
type running struct {
	*server
	addr string
	file string // its machine's resolv.conf

	mu      sync.Mutex
	trouble []string // that it told of
}

// run starts a server at 127.0.0.53 whose machine has the resolvers. It answers from the table of shop.
func run(t *testing.T, resolvers ...string) *running {
	t.Helper()
	s := &running{file: filepath.Join(t.TempDir(), "resolv.conf")}
	s.resolvers(t, resolvers...)
	own := netip.MustParseAddr("127.0.0.53")
	udp, tcp := listen(t, "127.0.0.53:0")
	s.addr = udp.LocalAddr().String()
	s.server = &server{own: own, up: newUpstream(s.file, "53", own, func(trouble string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.trouble = append(s.trouble, trouble)
	}), panics: panics.NewRecorder(func(string, ...any) {})}
	table := shop()
	s.known.Store(&known{zone: NewZone(table, false), near: table.Range,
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

func (s *running) resolvers(t *testing.T, addrs ...string) {
	t.Helper()
	text := "search example.net\n"
	for _, a := range addrs {
		text += "nameserver " + a + "\n"
	}
	if err := os.WriteFile(s.file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// ask asks as a program at an address does; "" is any.
func (s *running) ask(t *testing.T, network, from, name string, kind uint16, size uint16) *dns.Msg {
	t.Helper()
	c := &dns.Client{Net: network, Timeout: 10 * time.Second, Dialer: &net.Dialer{}}
	if from != "" {
		c.Dialer.LocalAddr = &net.UDPAddr{IP: net.ParseIP(from)}
	}
	q := new(dns.Msg).SetQuestion(name, kind)
	if size > 0 {
		q.SetEdns0(size, false)
	}
	m, _, err := c.Exchange(q, s.addr)
	if err != nil {
		t.Fatalf("ask for %s: %v", name, err)
	}
	return m
}

// gist is a message in one line.
func gist(m *dns.Msg) string {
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

// mock is a resolver that somebody's network has.
type mock struct {
	addr  string
	asked atomic.Int64
}

// resolver starts a mock at port 53 of an address. answer gets the question's name; no records is silence.
func newMock(t *testing.T, addr string, answer func(name string) (rcode int, records []string)) *mock {
	t.Helper()
	m := &mock{addr: addr}
	udp, tcp := listen(t, addr+":53")
	h := dns.HandlerFunc(func(w dns.ResponseWriter, r *dns.Msg) {
		m.asked.Add(1)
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

func TestServerKnowsWhoAsks(t *testing.T) {
	s := run(t)
	for _, c := range []struct{ network, from, name, want string }{
		{"udp", "", "web.", "NOERROR 10.127.0.1"},
		{"tcp", "", "web.prod.drover.internal.", "NOERROR 10.127.0.2"},
		{"udp", "127.0.0.9", "web.", "NOERROR 10.127.0.2"},
		{"udp", "", "nobody.default.drover.internal.", "NXDOMAIN"},
	} {
		if got := gist(s.ask(t, c.network, c.from, c.name, dns.TypeA, 0)); got != c.want {
			t.Errorf("%s from %q over %s: %s, want %s", c.name, c.from, c.network, got, c.want)
		}
	}
}

func TestServerPassesOtherNamesOn(t *testing.T) {
	up := newMock(t, "127.0.1.1", func(name string) (int, []string) {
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
	s := run(t, up.addr)
	for range 3 {
		if got, want := gist(s.ask(t, "udp", "", "example.com.", dns.TypeA, 0)), "NOERROR 192.0.2.80"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if n := up.asked.Load(); n != 1 {
		t.Errorf("the resolver was asked %d times for one name, want once", n)
	}
	if got, want := gist(s.ask(t, "udp", "", "none.example.com.", dns.TypeA, 0)), "NXDOMAIN"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	// What does not fit is asked again over TCP; kept answers are cut for who takes less.
	for _, c := range []struct {
		network string
		size    uint16
		whole   bool
	}{{"udp", 0, false}, {"tcp", 0, true}, {"udp", 0, false}, {"udp", 1232, false}, {"udp", 65535, false}} {
		m := s.ask(t, c.network, "", "many.example.com.", dns.TypeA, c.size)
		if m.Truncated == c.whole || (len(m.Answer) == 200) != c.whole {
			t.Errorf("over %s to who takes %d bytes: %d of 200 records, truncated: %t", c.network, c.size,
				len(m.Answer), m.Truncated)
		}
	}
}

func TestServerAsksTheNextResolver(t *testing.T) {
	silent := newMock(t, "127.0.1.2", func(string) (int, []string) { return -1, nil })
	unable := newMock(t, "127.0.1.3", func(string) (int, []string) { return dns.RcodeServerFailure, nil })
	able := newMock(t, "127.0.1.4", func(string) (int, []string) {
		return dns.RcodeSuccess, []string{"0 IN A 192.0.2.80"}
	})
	// The first address is the server's own: asking it would go round for ever.
	s := run(t, "127.0.0.53", unable.addr, silent.addr, able.addr)
	for range 5 {
		if got, want := gist(s.ask(t, "udp", "", "example.com.", dns.TypeA, 0)), "NOERROR 192.0.2.80"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if n := silent.asked.Load(); n != maxSilent {
		t.Errorf("a silent resolver was waited for %d times, want %d", n, maxSilent)
	}
}

func TestServerWithoutResolvers(t *testing.T) {
	s := run(t)
	none := "SERVFAIL (this node has no resolvers: " + s.file + " names none)"
	if got := gist(s.ask(t, "udp", "", "example.com.", dns.TypeA, 1232)); got != none {
		t.Errorf("got %s, want %s", got, none)
	}
	if got, want := gist(s.ask(t, "udp", "", "web.", dns.TypeA, 0)), "NOERROR 10.127.0.1"; got != want {
		t.Errorf("the cluster's names: got %s, want %s", got, want)
	}
	// The machine gets a network.
	up := newMock(t, "127.0.1.5", func(string) (int, []string) {
		return dns.RcodeSuccess, []string{"0 IN A 192.0.2.80"}
	})
	s.resolvers(t, up.addr)
	if got, want := gist(s.ask(t, "udp", "", "example.com.", dns.TypeA, 1232)), "NOERROR 192.0.2.80"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if want := []string{"this node has no resolvers: " + s.file + " names none", ""}; !slices.Equal(s.trouble, want) {
		t.Errorf("it told of %q, want %q", s.trouble, want)
	}
}

func TestServerRefuses(t *testing.T) {
	s := run(t)
	s.known.Store(&known{near: netip.MustParsePrefix(state.DefaultPodRange)})
	for _, c := range []struct {
		name string
		kind uint16
		want string
	}{
		{"web.default.drover.internal.", dns.TypeA,
			"SERVFAIL (this node has not yet heard which services there are)"},
		{"example.com.", dns.TypeAXFR, "REFUSED (only single records of class IN are answered)"},
	} {
		if got := gist(s.ask(t, "udp", "", c.name, c.kind, 1232)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
	q := new(dns.Msg).SetQuestion("web.", dns.TypeA)
	q.SetEdns0(1232, false)
	got := gist(s.answer(q, netip.MustParseAddr("192.0.2.7"), false))
	if want := "REFUSED (only programs on this node are answered)"; got != want {
		t.Errorf("a neighbour got %s, want %s", got, want)
	}
}
