package edge

import (
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// slowResolver starts a resolver that knows every name and responds after a delay.
func slowResolver(t *testing.T, addr string, delay time.Duration) *mockResolver {
	return newMockResolver(t, addr, func(string) (int, []string) {
		if pause.For(t.Context(), delay) != nil {
			return -1, nil
		}
		return dns.RcodeSuccess, []string{"0 IN A 192.0.2.80"}
	})
}

func (s *testServer) resolve(t *testing.T) string {
	t.Helper()
	return summarize(s.query(t, "udp", "", "example.com.", dns.TypeA, 0))
}

func TestLookupWaitsForSlowResolvers(t *testing.T) {
	t.Parallel()
	const delay = 5200 * time.Millisecond // longer than one attempt
	s := startServer(t, slowResolver(t, "127.0.2.1", delay).addr, slowResolver(t, "127.0.2.2", delay).addr)
	if got := s.resolve(t); got != "NOERROR 192.0.2.80" {
		t.Error(got)
	}
}

func TestLookupPrefersSlowResolverThatKnowsName(t *testing.T) {
	t.Parallel()
	public := newMockResolver(t, "127.0.2.4", func(string) (int, []string) { return dns.RcodeNameError, nil })
	s := startServer(t, slowResolver(t, "127.0.2.3", 2*time.Second).addr, public.addr)
	if got := s.resolve(t); got != "NOERROR 192.0.2.80" {
		t.Error(got)
	}
}

func TestLookupHonorsOptions(t *testing.T) {
	t.Parallel()
	dead := slowResolver(t, "127.0.2.5", time.Hour)
	s := startServer(t)
	if err := os.WriteFile(s.file, []byte("nameserver 127.0.2.5\noptions timeout:1 attempts:3\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	got := s.resolve(t)
	if took := time.Since(start); !strings.HasPrefix(got, "SERVFAIL") || took < 3*time.Second ||
		dead.queries.Load() != 3 {
		t.Errorf("got %s after %s and %d queries", got, took, dead.queries.Load())
	}
}

func TestDemotedResolverIsProbed(t *testing.T) {
	t.Parallel()
	var recovered atomic.Bool
	first := newMockResolver(t, "127.0.2.6", func(string) (int, []string) {
		if !recovered.Load() {
			return -1, nil
		}
		return dns.RcodeSuccess, []string{"0 IN A 192.0.2.1"}
	})
	s := startServer(t, first.addr, slowResolver(t, "127.0.2.7", 0).addr)
	for range maxFailures {
		s.resolve(t)
	}
	recovered.Store(true)
	if got := s.resolve(t); got != "NOERROR 192.0.2.80" || first.queries.Load() != maxFailures {
		t.Fatalf("got %s; the first resolver got %d queries", got, first.queries.Load())
	}
	s.upstream.mu.Lock()
	s.upstream.resolvers[0].nextProbe = time.Now()
	s.upstream.mu.Unlock()
	waitfor.Until(t, "the first resolver is used again", func() bool { return s.resolve(t) == "NOERROR 192.0.2.1" })
}
