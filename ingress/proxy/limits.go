package proxy

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"math"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/time/rate"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

// maxClients is how many sources a rate limit tracks. The least recently seen source is evicted.
const maxClients = 1 << 16

func parseNetworks(texts []string) (networks []netip.Prefix, err error) {
	for _, text := range texts {
		network, err := netip.ParsePrefix(text)
		if ip, addrErr := netip.ParseAddr(text); addrErr == nil {
			network, err = netip.PrefixFrom(ip, ip.BitLen()), nil
		}
		if err != nil {
			return nil, fmt.Errorf("allows %q, which is neither an address nor a network", text)
		}
		networks = append(networks, network)
	}
	return networks, nil
}

func inNetworks(networks []netip.Prefix, ip netip.Addr) bool {
	return slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(ip) })
}

// clientBy returns a function that determines a request's client. Its result is invalid if X-Forwarded-For, which only
// trusted proxies can send, does not have the address that the strategy selects.
func clientBy(s state.RouteIPStrategy) (func(*http.Request) netip.Addr, error) {
	excluded, err := parseNetworks(s.Excluded)
	return func(req *http.Request) netip.Addr {
		ip, _ := netip.ParseAddr(clientIP(req))
		if s.Depth > 0 || len(excluded) > 0 {
			ip = forwardedClient(req, s.Depth, excluded)
		}
		if s.IPv6Subnet > 0 && ip.Is6() {
			ip = netip.PrefixFrom(ip, s.IPv6Subnet).Masked().Addr()
		}
		return ip
	}, err
}

func forwardedClient(req *http.Request, depth int, excluded []netip.Prefix) netip.Addr {
	hops := strings.Split(strings.Join(req.Header["X-Forwarded-For"], ","), ",")
	for i, hop := range slices.Backward(hops) {
		ip, _ := parseHop(strings.TrimSpace(hop))
		if len(hops)-i == depth || depth == 0 && !inNetworks(excluded, ip) {
			return ip
		}
	}
	return netip.Addr{}
}

// allowList returns a middleware that admits only clients from the given addresses and networks. status may be 0.
func allowList(from []string, strategy state.RouteIPStrategy, status int) (middleware, error) {
	networks, err := parseNetworks(from)
	if err != nil {
		return nil, err
	}
	client, err := clientBy(strategy)
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if !inNetworks(networks, client(req)) {
				writeStatus(w, cmp.Or(status, http.StatusForbidden), "access from this address is not allowed")
				return
			}
			next.ServeHTTP(w, req)
		})
	}, err
}

// denyList returns a middleware that rejects the clients in the given networks, and those without an address.
func denyList(from []string) (middleware, error) {
	networks, err := parseNetworks(from)
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if ip, err := netip.ParseAddr(clientIP(req)); err != nil || inNetworks(networks, ip.WithZone("").Unmap()) {
				writeStatus(w, http.StatusForbidden, "access from this address is not allowed")
				return
			}
			next.ServeHTTP(w, req)
		})
	}, err
}

// sourceBy returns a function that maps the requests which share a limit to the same number. A request that lacks the
// selected value counts for its client.
func sourceBy(s *state.RouteSource) (func(*http.Request) uint64, error) {
	s = cmp.Or(s, &state.RouteSource{})
	client, err := clientBy(*cmp.Or(s.Strategy, &state.RouteIPStrategy{}))
	seed := maphash.MakeSeed()
	return func(req *http.Request) uint64 {
		switch {
		case s.Host:
			return maphash.String(seed, rule.RequestHost(req.Host))
		case s.Header != "":
			return maphash.String(seed, req.Header.Get(s.Header))
		}
		if ip := client(req); ip.IsValid() {
			return maphash.Comparable(seed, ip)
		}
		return maphash.String(seed, clientIP(req))
	}, err
}

// rateLimit returns a middleware that limits the rate of each source's requests to this node.
func rateLimit(r *state.RouteRateLimit) (middleware, error) {
	if r.Average <= 0 {
		return func(next http.Handler) http.Handler { return next }, nil
	}
	sources, err := lru.New[uint64, *rate.Limiter](maxClients)
	if err != nil {
		return nil, err
	}
	sourceOf, err := sourceBy(r.Source)
	perSecond := rate.Limit(float64(r.Average) / cmp.Or(r.Period, time.Second).Seconds())
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			source := sourceOf(req)
			limit, known := sources.Get(source)
			if !known {
				limit = rate.NewLimiter(perSecond, max(1, r.Burst))
				if existing, found, _ := sources.PeekOrAdd(source, limit); found {
					limit = existing
				}
			}
			if !limit.Allow() {
				w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(1/float64(perSecond)))))
				writeStatus(w, http.StatusTooManyRequests, "rate limit exceeded")
				return
			}
			next.ServeHTTP(w, req)
		})
	}, err
}

// inFlight returns a middleware that limits the concurrent requests of each source to this node.
func inFlight(f *state.RouteInFlight) (middleware, error) {
	sourceOf, err := sourceBy(&f.Source)
	var mu sync.Mutex
	active := map[uint64]int{}
	add := func(source uint64, n int) (count int) {
		mu.Lock()
		defer mu.Unlock()
		active[source] += n
		if count = active[source]; count == 0 {
			delete(active, source)
		}
		return count
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			source := sourceOf(req)
			if add(source, 1) > f.Amount {
				add(source, -1)
				writeStatus(w, http.StatusTooManyRequests, "too many requests are in progress")
				return
			}
			defer add(source, -1)
			next.ServeHTTP(w, req)
		})
	}, err
}
