package edge

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/miekg/dns"
)

func TestHeaderWithoutAQuestion(t *testing.T) {
	s := startServer(t)
	for _, network := range []string{"udp", "tcp"} {
		c, err := dns.Dial(network, s.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		if _, err := c.Write(headerOnly); err != nil {
			t.Fatal(err)
		}
		if m, err := c.ReadMsg(); err != nil || m.Rcode != dns.RcodeFormatError {
			t.Errorf("%s: %v, %v", network, m, err)
		}
	}
}

func TestPanicFailsOnlyItsQuery(t *testing.T) {
	s := startServer(t)
	valid := s.snapshot.Load()
	s.snapshot.Store(&snapshot{zone: &Zone{}}) // a zone without a table panics
	for _, network := range []string{"udp", "tcp"} {
		if got := summarize(s.query(t, network, "", "1.0.64.10.in-addr.arpa.", dns.TypePTR, 0)); got != "SERVFAIL" {
			t.Errorf("%s: got %s", network, got)
		}
	}
	s.snapshot.Store(valid)
	got := summarize(s.query(t, "udp", "", "web.", dns.TypeA, 0))
	if n := s.panics.Counts()["dns"]; got != "NOERROR 10.127.0.1" || n != 2 {
		t.Errorf("got %s after %d panics", got, n)
	}
}

func TestDNSConnectionsPerClient(t *testing.T) {
	s := startServer(t)
	query := func(from string) error {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		c, err := d.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		client := &dns.Client{Timeout: 10 * time.Second}
		_, _, err = client.ExchangeWithConn(new(dns.Msg).SetQuestion("web.", dns.TypeA), &dns.Conn{Conn: c})
		return err
	}
	for i := range maxConnsPerClient {
		if err := query("127.0.0.9"); err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
	}
	if over, other := query("127.0.0.9"), query("127.0.0.10"); over == nil || other != nil {
		t.Errorf("over the limit: %v; another client: %v", over, other)
	}
}

func TestForwardingIsSharedFairly(t *testing.T) {
	var f forwardLimiter
	var releases []func()
	flood := func(addr, namespace string) (admitted int) {
		for ; ; admitted++ {
			release, err := f.acquire(client{netip.MustParseAddr(addr), namespace})
			if err != nil {
				return admitted
			}
			releases = append(releases, release)
		}
	}
	for range 2 {
		got := [4]int{flood("10.64.0.1", "a"), flood("10.64.0.2", "a"), flood("10.64.0.3", "a"),
			flood("10.64.0.4", "b")}
		if want := [4]int{maxForwardedPerClient, maxForwardedPerClient, 0, maxForwardedPerClient}; got != want {
			t.Errorf("admitted %v, want %v", got, want)
		}
		for _, release := range releases {
			release()
		}
		releases = nil
	}
}

func TestEdgeAppliesAndReportsTheIngressLimit(t *testing.T) {
	t.Parallel()
	n := newNode(t, 41)
	table := ingressTable(t)
	p, stopAgent := n.startAgent(table)
	defer stopAgent()
	n.waitFor("the ingress serves a page", n.get("http"))
	p.Tell(View{Table: table, MaxConnsPerClient: 1})
	n.waitFor("a connection is rejected", func() error {
		c, err := net.Dial("tcp", netip.AddrPortFrom(n.cfg.Web, httpPort).String())
		if err != nil {
			return err
		}
		t.Cleanup(func() { _ = c.Close() })
		if _, counted := p.Panics()["ingress"]; !counted || p.RejectedConns()["ingress"] == 0 {
			return fmt.Errorf("rejected %v, panics %v", p.RejectedConns(), p.Panics())
		}
		return nil
	})
}
