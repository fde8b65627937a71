package edge

import (
	"fmt"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func question(name string) *dns.Msg { return new(dns.Msg).SetQuestion(name, dns.TypeA) }

// responseTo returns a response to a query, with a record in its answer or authority section.
func responseTo(t *testing.T, r *dns.Msg, rcode int, answer, authority string) *dns.Msg {
	t.Helper()
	m := new(dns.Msg).SetRcode(r, rcode)
	for text, section := range map[string]*[]dns.RR{answer: &m.Answer, authority: &m.Ns} {
		if text == "" {
			continue
		}
		rr, err := dns.NewRR(text)
		if err != nil {
			t.Fatal(err)
		}
		*section = append(*section, rr)
	}
	return m
}

func TestCacheHonorsTTL(t *testing.T) {
	const soa = "example.com. 30 IN SOA ns. root. 1 60 60 60 20"
	for _, c := range []struct {
		what, answer, authority string
		rcode                   int
		cachedFor               time.Duration
	}{
		{"a record", "example.com. 10 IN A 192.0.2.1", "", dns.RcodeSuccess, 10 * time.Second},
		{"a TTL of one day", "example.com. 86400 IN A 192.0.2.1", "", dns.RcodeSuccess, maxAge},
		{"a TTL of zero", "example.com. 0 IN A 192.0.2.1", "", dns.RcodeSuccess, 0},
		{"no such name", "", soa, dns.RcodeNameError, 20 * time.Second},
		{"a CNAME whose target has no address", "example.com. 60 IN CNAME x.", soa, dns.RcodeSuccess, 20 * time.Second},
		{"no such name, without an SOA record", "", "", dns.RcodeNameError, 0},
		{"a failure", "", soa, dns.RcodeServerFailure, 0},
	} {
		simtime.Test(t, func(t *testing.T) {
			cache, r := newCache(8), question("Example.com.")
			cache.put(r, responseTo(t, r, c.rcode, c.answer, c.authority), time.Now())
			again := question("example.COM.")
			var cachedFor time.Duration
			for cache.get(again, time.Now()) != nil {
				time.Sleep(time.Second)
				cachedFor += time.Second
			}
			if cachedFor != c.cachedFor {
				t.Errorf("%s: cached for %s, want %s", c.what, cachedFor, c.cachedFor)
			}
		})
	}
}

func TestCachedResponseMatchesQuery(t *testing.T) {
	cache := newCache(8)
	r := question("example.com.")
	now := time.Now()
	cache.put(r, responseTo(t, r, dns.RcodeSuccess, "example.com. 30 IN A 192.0.2.1", ""), now)
	again := question("EXAMPLE.com.")
	m := cache.get(again, now.Add(12*time.Second))
	if m == nil || m.Id != again.Id || m.Question[0] != again.Question[0] || m.Answer[0].Header().Ttl != 18 {
		t.Errorf("got %v, want a response to %v with a TTL of 18 s", m, again)
	}
	again.CheckingDisabled = true
	if m := cache.get(again, now); m != nil {
		t.Errorf("a query with the CD bit got %v", m)
	}
}

func TestCacheSizeIsLimited(t *testing.T) {
	cache, now := newCache(64), time.Now()
	for i := range 1000 {
		r := question(fmt.Sprintf("%d.example.com.", i))
		cache.put(r, responseTo(t, r, dns.RcodeSuccess, "example.com. 30 IN A 192.0.2.1", ""), now)
		if cache.get(r, now) == nil {
			t.Fatalf("response %d was not cached", i)
		}
		if len(cache.entries) > 64 {
			t.Fatalf("%d responses are cached, want at most 64", len(cache.entries))
		}
	}
}
