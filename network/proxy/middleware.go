package proxy

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/klauspost/compress/gzhttp"
	"golang.org/x/time/rate"

	"github.com/drover-io/drover/internal/inbound"
	"github.com/drover-io/drover/state"
)

// maxClients is how many clients a rate limit remembers; who came first is forgotten.
const maxClients = 1 << 16

type middleware func(next http.Handler) http.Handler

// chain returns the handler of a route. identity are the headers that clients may not send to its service. A route
// whose middlewares cannot be built rejects every request, because one of them may restrict access.
func (p *Proxy) chain(r *route, identity []string) http.Handler {
	var h http.Handler = http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) { visitOf(w).forward(w, q) })
	guard, err := inbound.NewGuard(&r.Route)
	for i := len(r.Middlewares) - 1; i >= 0 && err == nil; i-- {
		var m middleware
		if m, err = newMiddleware(&r.Middlewares[i]); err == nil {
			h = m(h)
		}
	}
	if err != nil {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			explain(w, http.StatusInternalServerError, fmt.Sprintf("a middleware of the route to service %q %v",
				r.service.Name, err))
		})
	}
	return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if err := guard.Check(q, visitOf(w).routeOf); err != nil {
			explain(w, http.StatusBadRequest, err.Error())
			return
		}
		for _, name := range identity {
			inbound.DeleteHeader(q.Header, name)
		}
		h.ServeHTTP(w, q)
	})
}

func newMiddleware(m *state.Middleware) (middleware, error) {
	switch {
	case len(m.StripPrefix) > 0, m.AddPrefix != "", m.ReplacePath != nil:
		return rewritePath(m)
	case m.Redirect != nil:
		return redirect(m.Redirect)
	case m.Headers != nil:
		return headers(m.Headers)
	case m.BasicAuth != nil:
		return basicAuth(m.BasicAuth)
	case m.RateLimit != nil:
		return rateLimit(m.RateLimit)
	case m.Compress:
		return compress()
	case len(m.Allow) > 0:
		return allow(m.Allow)
	case m.Missing != "":
		return nil, errors.New("is missing: " + m.Missing)
	}
	return nil, errors.New("is of a kind that this version does not know")
}

// rewritePath changes the path and tells the service about it.
func rewritePath(m *state.Middleware) (middleware, error) {
	rewrite, err := inbound.NewRewrite(m)
	if err != nil {
		return nil, err
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			path, header, err := rewrite.Apply(q.URL.EscapedPath())
			if err != nil {
				explain(w, http.StatusBadRequest, err.Error())
				return
			}
			inbound.SetPath(q.URL, path)
			if header != "" {
				q.Header.Set(rewrite.Header, header)
			}
			next.ServeHTTP(w, q)
		})
	}, nil
}

// allow lets clients from some addresses and networks through.
func allow(from []string) (middleware, error) {
	var networks []netip.Prefix
	for _, text := range from {
		network, err := netip.ParsePrefix(text)
		if ip, bad := netip.ParseAddr(text); bad == nil {
			network, err = netip.PrefixFrom(ip, ip.BitLen()), nil
		}
		if err != nil {
			return nil, fmt.Errorf("allows %q, which is neither an address nor a network", text)
		}
		networks = append(networks, network)
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			ip, err := netip.ParseAddr(clientIP(q))
			if err != nil || !slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(ip) }) {
				explain(w, http.StatusForbidden, "clients from this address are not let through")
				return
			}
			next.ServeHTTP(w, q)
		})
	}, nil
}

// rateLimit bounds what one client may ask of this node.
func rateLimit(r *state.RouteRateLimit) (middleware, error) {
	if r.Average <= 0 {
		return func(next http.Handler) http.Handler { return next }, nil
	}
	clients, err := lru.New[string, *rate.Limiter](maxClients)
	if err != nil {
		return nil, err
	}
	each := rate.Limit(float64(r.Average) / cmp.Or(r.Period, time.Second).Seconds())
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			ip := clientIP(q)
			limit, known := clients.Get(ip)
			if !known {
				limit = rate.NewLimiter(each, max(1, r.Burst))
				if first, also, _ := clients.PeekOrAdd(ip, limit); also {
					limit = first
				}
			}
			if !limit.Allow() {
				w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(1/float64(each)))))
				explain(w, http.StatusTooManyRequests, "this client asks too often")
				return
			}
			next.ServeHTTP(w, q)
		})
	}, nil
}

// compress makes answers smaller for clients who can read that. Streams stay as they are: they would be held back.
func compress() (middleware, error) {
	wrap, err := gzhttp.NewWrapper(gzhttp.SetContentType(false))
	if err != nil {
		return nil, err
	}
	return func(next http.Handler) http.Handler {
		smaller := wrap(next)
		return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			if q.Header.Get("Upgrade") != "" || strings.Contains(q.Header.Get("Accept"), "text/event-stream") ||
				strings.HasPrefix(q.Header.Get("Content-Type"), "application/grpc") {
				next.ServeHTTP(w, q)
				return
			}
			smaller.ServeHTTP(w, q)
		})
	}, nil
}
