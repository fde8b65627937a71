package ingress

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestMiddlewares(t *testing.T) {
	for _, c := range [][2]string{
		{"ipallowlist.sourcerange=10.0.0.0/8", "clients from 192.0.2.1 are not allowed"},
		{"ipallowlist.sourcerange=192.0.2.0/24", ""},
		{"ipallowlist.sourcerange=10.0.0.0/8 ipallowlist.ipstrategy.depth=1",
			"a trusted proxy that reports a client in 10.0.0.0/8"},
		{"headers.allowedhosts=example.com", ""},
		{"headers.allowedhosts=example.org", "the host is not in the allowedHosts of a headers middleware"},
		{"buffering.maxrequestbodybytes=10", ""},
		{"buffering.maxrequestbodybytes=9", "the request body is larger than 9 bytes"},
		{"forwardauth.address=http://auth", "approval by the authentication server http://auth"},
	} {
		options, want := c[0], c[1]
		tags := []string{"traefik.http.routers.r.middlewares=m"}
		for option := range strings.FieldsSeq(options) {
			tags = append(tags, "traefik.http.middlewares.m."+option)
		}
		routes, _ := state.TaggedRoutes("web", tags)
		req := httptest.NewRequest("POST", "http://example.com/", nil)
		req.Header.Set("Content-Length", "10")
		if got := Rejection(&routes[0], req) + strings.Join(Conditions(&routes[0]), ""); got != want {
			t.Errorf("%s: got %q, want %q", options, got, want)
		}
	}
}
