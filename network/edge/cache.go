package edge

import (
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	maxCacheEntries = 2048
	// maxAge limits how long a response is cached regardless of its TTL, because the cache cannot be flushed manually.
	maxAge = time.Minute
	// maxCachedSize is the size in bytes of the largest response that is cached.
	maxCachedSize = 4096
)

// cache holds responses of upstream resolvers until their TTL expires.
type cache struct {
	mu      sync.Mutex
	max     int
	entries map[cacheKey]cacheEntry
}

type cacheKey struct {
	name             string
	qtype            uint16
	dnssecOK         bool // the DO bit: the response includes signatures
	checkingDisabled bool // the CD bit: the response may be unvalidated
}

type cacheEntry struct {
	msg             *dns.Msg
	stored, expires time.Time
}

func newCache(size int) *cache { return &cache{max: size, entries: map[cacheKey]cacheEntry{}} }

func keyOf(r *dns.Msg) cacheKey {
	opt := r.IsEdns0()
	return cacheKey{name: strings.ToLower(r.Question[0].Name), qtype: r.Question[0].Qtype,
		dnssecOK: opt != nil && opt.Do(), checkingDisabled: r.CheckingDisabled}
}

// get returns the cached response to a query with its TTLs reduced, or nil if there is none.
func (c *cache) get(r *dns.Msg, now time.Time) *dns.Msg {
	c.mu.Lock()
	e, ok := c.entries[keyOf(r)]
	c.mu.Unlock()
	if !ok || !now.Before(e.expires) {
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

// put stores a response if it is cacheable.
func (c *cache) put(r, m *dns.Msg, now time.Time) {
	age := lifetime(m)
	if age <= 0 || m.Len() > maxCachedSize {
		return
	}
	m = m.Copy()
	m.Extra = withoutOpt(m.Extra)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.entries) >= c.max {
		c.evict(now)
	}
	c.entries[keyOf(r)] = cacheEntry{msg: m, stored: now, expires: now.Add(min(age, maxAge))}
}

func (c *cache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.entries)
}

// evict removes the expired entries, and then arbitrary ones until an eighth of the cache is free. c.mu must be held.
func (c *cache) evict(now time.Time) {
	for k, e := range c.entries {
		if !now.Before(e.expires) {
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

// lifetime returns how long a response may be cached. A negative response specifies this in its SOA record (RFC 2308).
func lifetime(m *dns.Msg) time.Duration {
	if m.Truncated || m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError {
		return 0
	}
	minTTL, hasTTL := uint32(maxAge/time.Second), false
	for _, rr := range m.Answer {
		minTTL, hasTTL = min(minTTL, rr.Header().Ttl), true
	}
	for _, rr := range m.Ns {
		if soa, ok := rr.(*dns.SOA); ok {
			minTTL, hasTTL = min(minTTL, soa.Hdr.Ttl, soa.Minttl), true
		}
	}
	if !hasTTL {
		return 0
	}
	return time.Duration(minTTL) * time.Second
}

func withoutOpt(rrs []dns.RR) (out []dns.RR) {
	for _, rr := range rrs {
		if rr.Header().Rrtype != dns.TypeOPT {
			out = append(out, rr)
		}
	}
	return out
}
