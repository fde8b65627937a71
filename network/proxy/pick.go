package proxy

import (
	"math"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state"
)

// rest is how long an endpoint that was unreachable gets requests only when there is no other.
const rest = 2 * time.Second

// target is an endpoint as a route reaches it.
type target struct {
	id     string // in cookies: the same on every node, and says nothing to others
	hash   uint64
	alloc  string
	host   string // address and port
	weight int
	until  *atomic.Int64 // Unix nanoseconds: it rests
}

// targets are what a route leads to.
type targets struct {
	usual, canaries pool
	canary          int // percent of the requests that canaries get; 0 for their weights' share
}

// pool is endpoints that share requests by their weights.
type pool struct {
	all []target
	sum []int // of the weights up to each
}

// newTargets are the endpoints that a route leads to. Those that rested in the table before rest on.
func newTargets(t *state.NetTable, s *state.NetService, r *state.Route, before *targets) *targets {
	resting := map[string]*atomic.Int64{}
	if before != nil {
		for _, old := range slices.Concat(before.usual.all, before.canaries.all) {
			resting[old.host] = old.until
		}
	}
	out := &targets{}
	for i := range s.Endpoints {
		e := &s.Endpoints[i]
		at, known := addr(t, e, r)
		if !known || !tagged(e.Tags, r.Tags) {
			continue
		}
		h := xxhash.Sum64String(e.AllocID)
		to := target{id: strconv.FormatUint(h, 36), hash: h, alloc: e.AllocID, host: at.String(),
			weight: max(1, e.Weight), until: resting[at.String()]}
		if to.until == nil {
			to.until = new(atomic.Int64)
		}
		if e.Canary && r.Canary > 0 {
			out.canaries.add(to)
		} else {
			out.usual.add(to)
		}
	}
	switch {
	case len(out.canaries.all) == 0:
	case len(out.usual.all) == 0:
		out.usual, out.canaries = out.canaries, pool{}
	default:
		out.canary = r.Canary
	}
	return out
}

// tagged reports whether an endpoint has all tags that a route asks for, one a line.
func tagged(has, wanted string) bool {
	if wanted == "" || has == wanted {
		return true
	}
	tags := strings.Split(has, "\n")
	for tag := range strings.SplitSeq(wanted, "\n") {
		if !slices.Contains(tags, tag) {
			return false
		}
	}
	return true
}

func (p *pool) add(t target) {
	total := t.weight
	if n := len(p.sum); n > 0 {
		total += p.sum[n-1]
	}
	p.all, p.sum = append(p.all, t), append(p.sum, total)
}

// candidates are who may get a request: not those who could not be reached for it, and whose rest is over.
type candidates struct {
	tried []*target
	now   int64 // Unix nanoseconds
}

func (c candidates) have(t *target) bool {
	return t.until.Load() <= c.now && !slices.Contains(c.tried, t)
}

// pick chooses who gets a request; nil when nobody is left. tried are those who could not be reached for it.
func (r *route) pick(q *http.Request, tried []*target) *target {
	all := r.targets.Load()
	c := candidates{tried, time.Now().UnixNano()}
	if r.Sticky == state.StickyCookie {
		if t := all.known(q, r.cookie()); t != nil && c.have(t) {
			return t
		}
	}
	var client uint64
	dice := 0
	if r.Sticky == state.StickyIP {
		client = xxhash.Sum64String(clientIP(q))
		dice = int(client % 100)
	} else if all.canary > 0 {
		dice = rand.IntN(100)
	}
	order := [2]*pool{&all.usual, &all.canaries}
	if dice < all.canary {
		order[0], order[1] = order[1], order[0]
	}
	for range 2 {
		for _, p := range order {
			var t *target
			if r.Sticky == state.StickyIP {
				t = p.nearest(client, c)
			} else {
				t = p.random(c)
			}
			if t != nil {
				return t
			}
		}
		c.now = math.MaxInt64 // rather one that rests than nobody
	}
	return nil
}

// random chooses by weight.
func (p *pool) random(c candidates) *target {
	if len(p.all) == 0 {
		return nil
	}
	at := 0
	for range 8 { // nearly always once
		n := rand.IntN(p.sum[len(p.sum)-1])
		at, _ = slices.BinarySearch(p.sum, n+1)
		if c.have(&p.all[at]) {
			return &p.all[at]
		}
	}
	for i := range p.all {
		if t := &p.all[(at+i)%len(p.all)]; c.have(t) {
			return t
		}
	}
	return nil
}

// nearest is the same for a client wherever it asks, and moves few clients when an endpoint comes or goes: rendezvous
// hashing with weights.
func (p *pool) nearest(client uint64, c candidates) (best *target) {
	most := -1.0
	for i := range p.all {
		t := &p.all[i]
		if !c.have(t) {
			continue
		}
		x := (client ^ t.hash) * 0x9e3779b97f4a7c15 // spreads both over all bits
		x = (x ^ x>>32) * 0xd6e8feb86659fd93
		share := float64((x^x>>32)>>11+1) / (1 << 53)
		if score := float64(t.weight) / -math.Log(share); score > most {
			best, most = t, score
		}
	}
	return best
}

// known is the endpoint that a client's cookie names.
func (all *targets) known(q *http.Request, cookie string) *target {
	c, err := q.Cookie(cookie)
	if err != nil {
		return nil
	}
	for _, p := range []*pool{&all.usual, &all.canaries} {
		for i := range p.all {
			if p.all[i].id == c.Value {
				return &p.all[i]
			}
		}
	}
	return nil
}

// Meets is the allocation that a client always meets by a route to a service; "" when it may be any.
func Meets(t *state.NetTable, s *state.NetService, to *state.Route, q *http.Request) (allocID string) {
	r := &route{Route: *to}
	all := newTargets(t, s, to, nil)
	r.targets.Store(all)
	sticks := r.Sticky == state.StickyIP && q.RemoteAddr != "" ||
		r.Sticky == state.StickyCookie && all.known(q, r.cookie()) != nil
	if found := r.pick(q, nil); sticks && found != nil {
		return found.alloc
	}
	return ""
}

func (r *route) cookie() string {
	if r.Cookie != "" {
		return r.Cookie
	}
	return "drover"
}

// clientIP is who asks, without the port.
func clientIP(q *http.Request) string {
	if at, err := netip.ParseAddrPort(q.RemoteAddr); err == nil {
		return at.Addr().Unmap().String()
	}
	return q.RemoteAddr
}
