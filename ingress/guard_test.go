package ingress

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestGuard(t *testing.T) {
	route := func(rule string, m ...state.Middleware) *state.Route { return &state.Route{Rule: rule, Middlewares: m} }
	office, vpn := state.Middleware{Allow: []string{"192.0.2.1"}}, state.Middleware{Allow: []string{"192.0.2.2"}}
	strip := state.Middleware{StripPrefix: []string{"/api"}}
	open, excluding, restricted := route("all"), route("!admin"), route("admin", office)

	for name, tt := range map[string]struct {
		path       string
		own, admin *state.Route // admin serves /api/admin
		want       bool
	}{
		"unrelated path":       {"/api%2Fusers", open, restricted, true},
		"encoded slash":        {"/api%2Fadmin", open, restricted, false},
		"backslash":            {"/api%5Cadmin", open, restricted, false},
		"lower-case backslash": {"/api%5cadmin", open, restricted, false},
		"path parameter":       {"/api;x/admin", open, restricted, false},
		"hidden parent":        {"/x/..;/api/admin", open, restricted, false},

		"same restriction":   {"/api%2Fadmin", route("all", office), restricted, true},
		"other restriction":  {"/api%2Fadmin", route("all", vpn), restricted, false},
		"no restriction":     {"/api%2Fadmin", open, route("admin", strip), true},
		"unknown middleware": {"/api%2Fadmin", open, route("admin", state.Middleware{}), false},
		"no route":           {"/api%2Fadmin", open, nil, true},

		"not excluded":           {"/api%2Fusers", excluding, nil, true},
		"excluded":               {"/api%2Fadmin", excluding, nil, false},
		"excluded, with a route": {"/api%2Fadmin", excluding, route("admin"), false},

		"prefix not stripped":        {"/apiadmin", open, restricted, true},
		"prefix stripped":            {"/apiadmin", route("all", strip), restricted, false},
		"stripped, with a parameter": {"/api.;x/admin", route("all", strip), restricted, false},
		"stripped, unrelated":        {"/apiusers", route("all", strip), restricted, true},
	} {
		g, err := NewGuard(tt.own)
		if err != nil {
			t.Fatal(err)
		}
		req := &http.Request{URL: &url.URL{}}
		SetPath(req.URL, tt.path)

		err = g.Check(req, func(other *http.Request) *state.Route {
			if strings.HasPrefix(other.URL.EscapedPath(), "/api/admin") {
				return tt.admin
			}
			return tt.own
		})
		if (err == nil) != tt.want {
			t.Errorf("%s: got %v, want accepted = %t", name, err, tt.want)
		}
	}
}

func TestHostAllowed(t *testing.T) {
	allow := &state.RouteAllowHosts{Hosts: []string{"shop"}, Headers: []string{"X-Forwarded-Host"}}
	for _, tt := range []struct {
		host, forwarded string
		want            bool
	}{
		{"SHOP", "", true},
		{"shop.other", "", false},
		{"other", "shop", true},
		{"shop", "other", false},
	} {
		req := &http.Request{Host: tt.host, Header: http.Header{"X-Forwarded-Host": {tt.forwarded}}}
		if got := HostAllowed(allow, req); got != tt.want {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}
