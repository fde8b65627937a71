package proxy

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/inbound"
	"github.com/drover-io/drover/internal/rule"
	"github.com/drover-io/drover/state"
)

// headers changes those of requests and answers, and says which other sites may use the answers.
func headers(h *state.RouteHeaders) (middleware, error) {
	var origins []*regexp.Regexp
	for _, text := range h.Origins {
		expr, err := rule.Regexp(text)
		if err != nil {
			return nil, fmt.Errorf("allows sites by %q: %w", text, err)
		}
		origins = append(origins, expr)
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			v, origin := visitOf(w), q.Header.Get("Origin")
			for name := range h.Request {
				inbound.DeleteHeader(q.Header, name)
			}
			setHeaders(q.Header, h.Request)
			if len(h.Request) > 0 {
				v.custom = append(v.custom, h.Request)
			}
			for name, value := range h.Request {
				if strings.EqualFold(name, "Host") && value != "" {
					q.Host = value
				}
			}
			if len(h.Response) > 0 {
				v.headers = append(v.headers, h.Response)
			}
			if len(origins) > 0 {
				v.varies = true
				if slices.ContainsFunc(origins, func(e *regexp.Regexp) bool { return e.MatchString(origin) }) {
					v.headers = append(v.headers, map[string]string{"Access-Control-Allow-Origin": origin})
				}
			}
			if h.Preflight && q.Method == http.MethodOptions && origin != "" &&
				q.Header.Get("Access-Control-Request-Method") != "" {
				w.WriteHeader(http.StatusOK)
				return
			}
			next.ServeHTTP(w, q)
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
