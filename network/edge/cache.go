package edge

import (
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	maxCached = 2048
	// maxAge bounds how long an answer is kept whatever it says: nobody empties this cache.
	maxAge = time.Minute
	// maxKept is how long an answer may be to be kept.
	maxKept = 4096
)

// cache keeps answers of other resolvers for as long as they say.
type cache struct {
	mu      sync.Mutex
	max     int
	entries map[cacheKey]cached
}

type cacheKey struct {
	name     string
	kind     uint16
	secured  bool // asked with DO: the answer has signatures
	checking bool // asked with CD: the answer may be forged
}

type cached struct {
	msg           *dns.Msg
	stored, until time.Time
}

func newCache(size int) *cache { return &cache{max: size, entries: map[cacheKey]cached{}} }

func keyOf(r *dns.Msg) cacheKey {
	opt := r.IsEdns0()
	return cacheKey{name: strings.ToLower(r.Question[0].Name), kind: r.Question[0].Qtype,
		secured: opt != nil && opt.Do(), checking: r.CheckingDisabled}
}

// get is the answer to a question as it is now, nil when there is none.
func (c *cache) get(r *dns.Msg, now time.Time) *dns.Msg {
	c.mu.Lock()
	e, ok := c.entries[keyOf(r)]
	c.mu.Unlock()
	if !ok || !now.Before(e.until) {
		return nil
	}
	m := e.msg.Copy()
	m.Id = r.Id
	m.Question = r.Question
	m.RecursionDesired = r.RecursionDesired
	age := uint32(now.Sub(e.stored) / time.Second)
	for _, section := range [][]dns.RR{m.Answer, m.Ns, m.Extra} {
		for _, rr := range section {
			rr.Header().Ttl -= min(age, rr.Header().Ttl)
		}
	}
	if opt := r.IsEdns0(); opt != nil {
		m.SetEdns0(maxUDP, opt.Do())
	}
	return m
}

// put keeps an answer if it may be kept.
func (c *cache) put(r, m *dns.Msg, now time.Time) {
	age := lifetime(m)
	if age <= 0 || m.Len() > maxKept {
		return
	}
	m = m.Copy()
	m.Extra = withoutOpt(m.Extra)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.entries) >= c.max {
		c.makeRoom(now)
	}
	c.entries[keyOf(r)] = cached{msg: m, stored: now, until: now.Add(min(age, maxAge))}
}

func (c *cache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.entries)
}

// makeRoom removes what is too old, or else an eighth of all, whichever comes. c.mu is held.
func (c *cache) makeRoom(now time.Time) {
	for k, e := range c.entries {
		if !now.Before(e.until) {
			delete(c.entries, k)
		}
	}
	for k := range c.entries {
		if len(c.entries) <= c.max-c.max/8 {
			return
		}
		delete(c.entries, k)
	}
}

// lifetime is how long an answer says that it holds. "There is none" says so in an SOA record (RFC 2308).
func lifetime(m *dns.Msg) time.Duration {
	if m.Truncated || m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError {
		return 0
	}
	least, said := uint32(maxAge/time.Second), false
	for _, rr := range m.Answer {
		least, said = min(least, rr.Header().Ttl), true
	}
	for _, rr := range m.Ns {
		if soa, ok := rr.(*dns.SOA); ok {
			least, said = min(least, soa.Hdr.Ttl, soa.Minttl), true
		}
	}
	if !said {
		return 0
	}
	return time.Duration(least) * time.Second
}

func withoutOpt(rrs []dns.RR) (out []dns.RR) {
	for _, rr := range rrs {
		if rr.Header().Rrtype != dns.TypeOPT {
			out = append(out, rr)
		}
	}
	return out
}
