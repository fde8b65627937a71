package proxy

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

// headers returns a middleware that modifies request and response headers and handles CORS.
func headers(h *state.RouteHeaders, stsNeedsTLS bool) (middleware, error) {
	withoutTLS := h.Response
	if stsNeedsTLS { // RFC 6797, 7.2
		withoutTLS = maps.Clone(h.Response)
		delete(withoutTLS, "Strict-Transport-Security")
	}

	var origins []*regexp.Regexp
	for _, text := range h.Origins {
		expr, err := rule.Regexp(text)
		if err != nil {
			return nil, fmt.Errorf("has an invalid origin pattern %q: %w", text, err)
		}
		origins = append(origins, expr)
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			r, origin := requestOf(w), req.Header.Get("Origin")
			for name := range h.Request {
				ingress.DeleteHeader(req.Header, name)
			}
			setHeaders(req.Header, h.Request)
			if len(h.Request) > 0 {
				r.requestHeaders = append(r.requestHeaders, h.Request)
			}
			for name, value := range h.Request {
				if strings.EqualFold(name, "Host") && value != "" {
					r.clientHost, req.Host = cmp.Or(r.clientHost, req.Host), value
				}
			}
			if r.secure {
				r.responseHeaders = append(r.responseHeaders, h.Response)
			} else {
				r.responseHeaders = append(r.responseHeaders, withoutTLS)
			}
			if len(origins) > 0 {
				r.varyOrigin = true
				if slices.ContainsFunc(origins, func(e *regexp.Regexp) bool { return e.MatchString(origin) }) {
					r.responseHeaders = append(r.responseHeaders,
						map[string]string{"Access-Control-Allow-Origin": origin})
				}
			}
			if h.Preflight && req.Method == http.MethodOptions && origin != "" &&
				req.Header.Get("Access-Control-Request-Method") != "" {
				w.WriteHeader(http.StatusOK)
				return
			}
			next.ServeHTTP(w, req)
		})
	}, nil
}

func setHeaders(h http.Header, values map[string]string) {
	for name, value := range values {
		if value == "" {
			h.Del(name)
		} else {
			h.Set(name, value)
		}
	}
}

// allowHosts returns a middleware that admits only requests for the given hosts.
func allowHosts(a *state.RouteAllowHosts) middleware {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if !ingress.HostAllowed(a, req) {
				writeStatus(w, http.StatusInternalServerError, "the route does not allow this host") // as in Traefik
				return
			}
			next.ServeHTTP(w, req)
		})
	}
}
