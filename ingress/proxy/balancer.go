package proxy

import (
	"cmp"
	"math"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state"
)

// cooldown is how long an unreachable backend gets requests only if no other is available.
const cooldown = 2 * time.Second

// randomSource returns a number from 0 to n-1. It is nil except in tests, which set a seeded one.
type randomSource func(n int) int

func (source randomSource) intN(n int) int {
	if source == nil {
		return rand.IntN(n)
	}
	return source(n)
}

// backend is an endpoint of a route.
type backend struct {
	id            string // for sticky cookies; opaque, and the same on every node
	hash          uint64
	alloc         string
	host          string // address and port
	weight        int
	cooldownUntil *atomic.Pointer[time.Time] // holds nil before the first failure
	open          *atomic.Int64              // requests of the route in progress on this node

	silentConn *atomic.Pointer[syscall.RawConn] // see stalled
}

// backends holds the backends of a route.
type backends struct {
	stable, canaries pool
	canaryPercent    int  // the percentage of requests for the canaries; 0 if they are chosen by weight
	unreachable      bool // there are none, or all are behind dead paths
}

func (all *backends) list() []backend { return slices.Concat(all.stable.all, all.canaries.all) }

// usable reports whether a backend is expected to accept a connection.
func (all *backends) usable() bool {
	c := candidates{now: time.Now()}
	available := all.stable.random(c) != nil || all.canaries.random(c) != nil
	return available && !all.unreachable
}

// pool is a group of backends that share requests by weight.
type pool struct {
	all  []backend
	sum  []int // the cumulative weights
	near *pool // those in this site, which are tried first; nil if none is preferred
}

// newBackends returns the backends of a route. Cooldowns and open requests carry over from previous, which may be nil.
func newBackends(t *state.NetTable, s *state.NetService, r *state.Route, previous *backends) *backends {
	existing := map[string]backend{}
	if previous != nil {
		for _, old := range previous.list() {
			existing[old.host] = old
		}
	}
	serves := func(e *state.Endpoint) bool { return e.Serves(r) }
	out := &backends{unreachable: !t.Reaches(s.Endpoints, serves)}
	reachable := t.Reachable(s.Endpoints, serves)
	for i := range reachable {
		e := &reachable[i]
		addrPort, known := backendAddr(t, e, r)
		if !known || !e.Serves(r) {
			continue
		}
		h := xxhash.Sum64String(e.AllocID)
		b := backend{id: strconv.FormatUint(h, 36), hash: h, alloc: e.AllocID, host: addrPort.String(),
			weight: max(1, e.Weight), cooldownUntil: new(atomic.Pointer[time.Time]), open: new(atomic.Int64),
			silentConn: new(atomic.Pointer[syscall.RawConn])}
		if old, found := existing[b.host]; found {
			b.cooldownUntil, b.open, b.silentConn = old.cooldownUntil, old.open, old.silentConn
		}

		p := &out.stable
		if e.Canary && r.Canary > 0 {
			p = &out.canaries
		}
		p.add(b)
		if r.Sticky == "" && t.Prefers(s, e) {
			p.near = cmp.Or(p.near, &pool{})
			p.near.add(b)
		}
	}
	switch {
	case len(out.canaries.all) == 0:
	case len(out.stable.all) == 0:
		out.stable, out.canaries = out.canaries, pool{}
	default:
		out.canaryPercent = r.Canary
	}
	return out
}

func (p *pool) add(b backend) {
	total := b.weight
	if n := len(p.sum); n > 0 {
		total += p.sum[n-1]
	}
	p.all, p.sum = append(p.all, b), append(p.sum, total)
}

// candidates selects the backends that may get a request: those that have not been tried and are not cooling down.
type candidates struct {
	tried  []*backend
	now    time.Time
	random randomSource
}

func (c candidates) allows(b *backend) bool {
	same := func(o *backend) bool { return o.alloc == b.alloc && o.host == b.host } // pool.near has copies
	until := b.cooldownUntil.Load()
	coolingDown := until != nil && c.now.Before(*until)
	return !coolingDown && !slices.ContainsFunc(c.tried, same)
}

// pick chooses the backend for a request, other than those in tried. It returns nil if none is left.
func (r *route) pick(req *http.Request, tried []*backend) *backend {
	all := r.backends.Load()
	c := candidates{tried, time.Now(), r.random}
	if r.Sticky == state.StickyCookie {
		if b := all.byCookie(req, r.cookieName()); b != nil && c.allows(b) {
			return b
		}
	}
	var client uint64
	percentile := 0
	if r.Sticky == state.StickyIP {
		client = xxhash.Sum64String(clientIP(req))
		percentile = int(client % 100)
	} else if all.canaryPercent > 0 {
		percentile = r.random.intN(100)
	}
	order := [2]*pool{&all.stable, &all.canaries}
	if percentile < all.canaryPercent {
		order[0], order[1] = order[1], order[0]
	}
	for range 2 {
		for _, p := range order {
			var b *backend
			if r.Sticky == state.StickyIP {
				b = p.rendezvous(client, c)
			} else {
				b = p.leastOpen(c)
			}
			if b != nil {
				return b
			}
		}
		c.now = c.now.Add(time.Hour) // a backend in cooldown is better than none
	}
	return nil
}

// maxCompared limits how many backends of a large pool are compared for one request.
const maxCompared = 64

// leastOpen chooses the backend with the fewest open requests for its weight, so that a new backend takes load at once
// and a slow one gets less. Among equals, it chooses at random by weight.
func (p *pool) leastOpen(c candidates) *backend {
	if p.near != nil {
		if b := p.near.leastOpen(c); b != nil {
			return b
		}
	}

	first := p.random(c)
	if first == nil || first.open.Load() == 0 {
		return first
	}
	best, bestOpen, tiedWeight := first, first.open.Load(), first.weight
	start := c.random.intN(len(p.all))
	for i := range min(len(p.all), maxCompared) {
		b := &p.all[(start+i)%len(p.all)]
		if b == first || !c.allows(b) {
			continue
		}
		open := b.open.Load()
		switch cmp.Compare(open*int64(best.weight), bestOpen*int64(b.weight)) {
		case -1:
			best, bestOpen, tiedWeight = b, open, b.weight
		case 0:
			if tiedWeight += b.weight; c.random.intN(tiedWeight) < b.weight {
				best, bestOpen = b, open
			}
		}
	}
	return best
}

// random chooses a backend at random, by weight.
func (p *pool) random(c candidates) *backend {
	if len(p.all) == 0 {
		return nil
	}
	at := 0
	for range 8 { // the first draw almost always succeeds
		n := c.random.intN(p.sum[len(p.sum)-1])
		at, _ = slices.BinarySearch(p.sum, n+1)
		if c.allows(&p.all[at]) {
			return &p.all[at]
		}
	}
	for i := range p.all {
		if b := &p.all[(at+i)%len(p.all)]; c.allows(b) {
			return b
		}
	}
	return nil
}

// rendezvous chooses a backend by weighted rendezvous hashing. A client gets the same backend on every node, and few
// clients move when a backend is added or removed.
func (p *pool) rendezvous(client uint64, c candidates) (best *backend) {
	bestScore := -1.0
	for i := range p.all {
		b := &p.all[i]
		if !c.allows(b) {
			continue
		}
		x := (client ^ b.hash) * 0x9e3779b97f4a7c15 // mixes both inputs into all bits
		x = (x ^ x>>32) * 0xd6e8feb86659fd93
		share := float64((x^x>>32)>>11+1) / (1 << 53)
		if score := float64(b.weight) / -math.Log(share); score > bestScore {
			best, bestScore = b, score
		}
	}
	return best
}

// byCookie returns the backend that the client's sticky cookie names, or nil.
func (all *backends) byCookie(req *http.Request, cookie string) *backend {
	c, err := req.Cookie(cookie)
	if err != nil {
		return nil
	}
	for _, p := range []*pool{&all.stable, &all.canaries} {
		for i := range p.all {
			if p.all[i].id == c.Value {
				return &p.all[i]
			}
		}
	}
	return nil
}

// Meets returns the sticky backend of a request: the allocation to which a route always sends this client. It returns
// "" if the request may go to any allocation.
func Meets(t *state.NetTable, s *state.NetService, to *state.Route, req *http.Request) (allocID string) {
	r := &route{Route: *to}
	all := newBackends(t, s, to, nil)
	r.backends.Store(all)
	sticky := r.Sticky == state.StickyIP && req.RemoteAddr != "" ||
		r.Sticky == state.StickyCookie && all.byCookie(req, r.cookieName()) != nil
	if found := r.pick(req, nil); sticky && found != nil {
		return found.alloc
	}
	return ""
}

func (r *route) cookieName() string {
	if r.Cookie != "" {
		return r.Cookie
	}
	return "drover"
}

// clientIP returns the client's address without the port.
func clientIP(req *http.Request) string {
	at, err := netip.ParseAddrPort(req.RemoteAddr)
	if err != nil {
		return req.RemoteAddr
	}
	if !at.Addr().Is4() {
		return at.Addr().Unmap().String()
	}

	ip, _, _ := strings.Cut(req.RemoteAddr, ":") // already canonical
	return ip
}
