package proxy

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/rule"
	"github.com/drover-io/drover/state"
)

// tooLong stands for an address that is too long to be made.
const tooLong = "\x00"

// redirect sends clients elsewhere, and lets through who is there already.
func redirect(r *state.RouteRedirect) (middleware, error) {
	elsewhere := func(from *url.URL) string { return toScheme(from, r) }
	if r.Regex != "" {
		expr, err := rule.Regexp(r.Regex)
		if err != nil {
			return nil, fmt.Errorf("redirects by %q: %w", r.Regex, err)
		}
		elsewhere = func(from *url.URL) string {
			if !rule.CanReplace(expr, from.String(), r.Replacement) {
				return tooLong
			}
			return expr.ReplaceAllString(from.String(), r.Replacement)
		}
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			from := *q.URL
			from.Scheme, from.Host = "http", q.Host
			if visitOf(w).secure {
				from.Scheme = "https"
			}
			to := elsewhere(&from)
			if to == tooLong {
				explain(w, http.StatusRequestURITooLong, "the address is too long after the route has rewritten it")
				return
			}
			if to == from.String() {
				next.ServeHTTP(w, q)
				return
			}
			w.Header().Set("Location", to)
			explain(w, redirectStatus(q.Method, r.Permanent), "see "+to)
		})
	}, nil
}

// redirectStatus has clients repeat anything but a GET as it was.
func redirectStatus(method string, permanent bool) int {
	switch get := method == http.MethodGet || method == http.MethodHead; {
	case get && permanent:
		return http.StatusMovedPermanently
	case get:
		return http.StatusFound
	case permanent:
		return http.StatusPermanentRedirect
	}
	return http.StatusTemporaryRedirect
}

// toScheme is the same address with another scheme, and a port where the scheme has another one.
func toScheme(from *url.URL, r *state.RouteRedirect) string {
	to := *from
	to.Scheme = cmp.Or(r.Scheme, from.Scheme)
	if to.Scheme == from.Scheme && r.Port == 0 {
		return from.String()
	}
	to.Host = from.Hostname()
	if strings.Contains(to.Host, ":") {
		to.Host = "[" + to.Host + "]"
	}
	usual := map[string]int{"http": 80, "https": 443}[to.Scheme]
	if r.Port != 0 && r.Port != usual {
		to.Host = net.JoinHostPort(from.Hostname(), strconv.Itoa(r.Port))
	}
	return to.String()
}
