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

// maxClients is how many clients a rate limit tracks. The least recently seen client is evicted.
const maxClients = 1 << 16

type middleware func(next http.Handler) http.Handler

// chain returns the handler of a route. identity lists the headers that clients may not send to its service. A route
// whose middlewares cannot be built rejects every request, because one of them may restrict access.
func (p *Proxy) chain(r *route, identity []string) http.Handler {
	var h http.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		requestOf(w).forward(w, req)
	})
	guard, err := inbound.NewGuard(&r.Route)
	for i := len(r.Middlewares) - 1; i >= 0 && err == nil; i-- {
		var m middleware
		if m, err = newMiddleware(&r.Middlewares[i]); err == nil {
			h = m(h)
		}
	}
	if err != nil {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			writeStatus(w, http.StatusInternalServerError, fmt.Sprintf("a middleware of the route to service %q %v",
				r.service.Name, err))
		})
	}
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if err := guard.Check(req, requestOf(w).routeOf); err != nil {
			writeStatus(w, http.StatusBadRequest, err.Error())
			return
		}
		for _, name := range identity {
			inbound.DeleteHeader(req.Header, name)
		}
		h.ServeHTTP(w, req)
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
		return allowList(m.Allow)
	case m.Missing != "":
		return nil, errors.New("is missing: " + m.Missing)
	}
	return nil, errors.New("has a type that this version does not support")
}

// rewritePath returns a middleware that changes the path, and reports the change to the service in a header.
func rewritePath(m *state.Middleware) (middleware, error) {
	rewrite, err := inbound.NewRewrite(m)
	if err != nil {
		return nil, err
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			path, header, err := rewrite.Apply(req.URL.EscapedPath())
			if err != nil {
				writeStatus(w, http.StatusBadRequest, err.Error())
				return
			}
			inbound.SetPath(req.URL, path)
			if header != "" {
				req.Header.Set(rewrite.Header, header)
			}
			next.ServeHTTP(w, req)
		})
	}, nil
}

// allowList returns a middleware that admits only clients from the given addresses and networks.
func allowList(from []string) (middleware, error) {
	var networks []netip.Prefix
	for _, text := range from {
		network, err := netip.ParsePrefix(text)
		if ip, addrErr := netip.ParseAddr(text); addrErr == nil {
			network, err = netip.PrefixFrom(ip, ip.BitLen()), nil
		}
		if err != nil {
			return nil, fmt.Errorf("allows %q, which is neither an address nor a network", text)
		}
		networks = append(networks, network)
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			ip, err := netip.ParseAddr(clientIP(req))
			if err != nil || !slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(ip) }) {
				writeStatus(w, http.StatusForbidden, "access from this address is not allowed")
				return
			}
			next.ServeHTTP(w, req)
		})
	}, nil
}

// rateLimit returns a middleware that limits the rate of each client's requests to this node.
func rateLimit(r *state.RouteRateLimit) (middleware, error) {
	if r.Average <= 0 {
		return func(next http.Handler) http.Handler { return next }, nil
	}
	clients, err := lru.New[string, *rate.Limiter](maxClients)
	if err != nil {
		return nil, err
	}
	perSecond := rate.Limit(float64(r.Average) / cmp.Or(r.Period, time.Second).Seconds())
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			ip := clientIP(req)
			limit, known := clients.Get(ip)
			if !known {
				limit = rate.NewLimiter(perSecond, max(1, r.Burst))
				if existing, found, _ := clients.PeekOrAdd(ip, limit); found {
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
	}, nil
}

// compress returns a middleware that compresses responses for clients that support it. Streams are exempt, because
// compression would buffer them.
func compress() (middleware, error) {
	wrap, err := gzhttp.NewWrapper(gzhttp.SetContentType(false))
	if err != nil {
		return nil, err
	}
	return func(next http.Handler) http.Handler {
		compressing := wrap(next)
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.Header.Get("Upgrade") != "" || strings.Contains(req.Header.Get("Accept"), "text/event-stream") ||
				strings.HasPrefix(req.Header.Get("Content-Type"), "application/grpc") {
				next.ServeHTTP(w, req)
				return
			}
			compressing.ServeHTTP(w, req)
		})
	}, nil
}
