package proxy

import (
	"net/http"
	"testing"

	"github.com/drover-io/drover/state"
)

// TestEqualFabioRoutesAreBalanced checks that services of one namespace share a route, each behind its own middlewares.
func TestEqualFabioRoutesAreBalanced(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.table.Services = nil
	add := func(namespace, name, tag string, ready bool, middlewares ...state.Middleware) {
		service := state.NetService{Namespace: namespace, Name: name, Routes: []state.Route{{Name: "fabio", Tags: tag,
			Rule: "PathPrefix(`/`)", Since: uint64(len(s.table.Services)), Middlewares: middlewares}}}
		if ready {
			e := s.endpoint(name, func(w http.ResponseWriter, req *http.Request) {
				respondWith(name+req.URL.Path)(w, req)
			})
			e.Tags = tag
			service.Endpoints = []state.Endpoint{e}
		}
		s.table.Services = append(s.table.Services, service)
	}
	add("default", "stopped", "urlprefix-/", false)
	add("default", "blue", "urlprefix-/", true)
	add("default", "green", "urlprefix-/ prepend=/v2", true, state.Middleware{AddPrefix: "/v2"})
	add("default", "closed", "urlprefix-/ auth=basic", true, state.Middleware{Missing: "auth"})
	add("default", "traefik", "traefik.http.routers.r.rule=PathPrefix(`/`)", true)
	add("other", "red", "urlprefix-/", true)
	if err := s.proxy.Set(&s.table); err != nil {
		t.Fatal(err)
	}
	got := map[string]int{}
	for range 60 {
		_, body := s.do(http.MethodGet, "http:///a", "")
		got[body]++
	}
	if len(got) != 2 || got["blue/a"] == 0 || got["green/v2/a"] == 0 {
		t.Errorf("got the responses %v, want those of blue and green", got)
	}
}

func TestSharedRoutePrefersReachableServices(t *testing.T) {
	member := func(unreachable bool) *route {
		r := &route{}
		r.backends.Store(&backends{stable: pool{sum: []int{1}}, unreachable: unreachable})
		return r
	}
	empty, cutOff, working := &route{}, member(true), member(false)
	empty.backends.Store(&backends{unreachable: true})
	shared := sharedRoutes{cutOff: {cutOff, working}, empty: {empty, cutOff}}

	for range 32 {
		if shared.balance(cutOff) != working {
			t.Fatal("an unreachable service was chosen before a reachable one")
		}
	}
	if shared.balance(empty) != cutOff {
		t.Error("an unreachable service is not the last resort")
	}
}
