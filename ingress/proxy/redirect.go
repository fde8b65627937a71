package proxy

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

// tooLong is a placeholder for a URL that would be too long.
const tooLong = "\x00"

// redirect returns a middleware that redirects clients, unless they already use the target URL.
func redirect(r *state.RouteRedirect) (middleware, error) {
	location := func(from *url.URL) string { return withScheme(from, r) }
	if r.Regex != "" {
		expr, err := rule.Regexp(r.Regex)
		if err != nil {
			return nil, fmt.Errorf("has an invalid redirect pattern %q: %w", r.Regex, err)
		}
		location = func(from *url.URL) string {
			if !rule.CanReplace(expr, from.String(), r.Replacement) {
				return tooLong
			}
			return expr.ReplaceAllString(from.String(), r.Replacement)
		}
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			from := *req.URL
			from.Scheme, from.Host = "http", req.Host
			if requestOf(w).secure {
				from.Scheme = "https"
			}
			to := location(&from)
			if to == tooLong {
				writeStatus(w, http.StatusRequestURITooLong, "the URL is too long after the route has rewritten it")
				return
			}
			if to == from.String() {
				next.ServeHTTP(w, req)
				return
			}
			w.Header().Set("Location", to)
			writeStatus(w, redirectStatus(req.Method, r.Permanent), "see "+to)
		})
	}, nil
}

// redirectStatus returns the status code of a redirect. For methods other than GET and HEAD, it is one that preserves
// the method.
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

// withScheme returns the URL with the redirect's scheme and port. The scheme's default port is omitted.
func withScheme(from *url.URL, r *state.RouteRedirect) string {
	to := *from
	to.Scheme = cmp.Or(r.Scheme, from.Scheme)
	if to.Scheme == from.Scheme && r.Port == 0 {
		return from.String()
	}
	to.Host = from.Hostname()
	if strings.Contains(to.Host, ":") {
		to.Host = "[" + to.Host + "]"
	}
	defaultPort := map[string]int{"http": 80, "https": 443}[to.Scheme]
	if r.Port != 0 && r.Port != defaultPort {
		to.Host = net.JoinHostPort(from.Hostname(), strconv.Itoa(r.Port))
	}
	return to.String()
}
