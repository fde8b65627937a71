package state

import (
	"fmt"
	"strings"
	"testing"
)

// TestSharedMiddlewares checks that a router can use middlewares of other services in its own and the default
// namespace. While a middleware is undefined, requests are rejected and registration warns.
func TestSharedMiddlewares(t *testing.T) {
	h := newTestStore(t).raise()
	tagged := func(namespace, id string, tags ...string) *Job {
		j := served(id, 1)
		j.Namespace = namespace
		j.TaskGroups[0].Services[0].Tags = tags
		return j
	}
	guard := func(service string) string {
		t.Helper()
		v, _ := h.snap().NetService(h.snap().ServiceName("prod", service), h.snap().Lent())
		if len(v.Routes) != 1 || len(v.Routes[0].Middlewares) != 1 {
			return fmt.Sprintf("%+v", v.Routes)
		}
		m := v.Routes[0].Middlewares[0]
		return m.Missing + strings.Join(m.Allow, " ")
	}
	shop := tagged("prod", "shop", "traefik.http.routers.shop.rule=Host(`a`)",
		"traefik.http.routers.shop.middlewares=home@file")
	const missing = `middleware "home@file": not defined; store the Traefik file that defines it with ` +
		"`drover ingress config put FILE`"
	if got, want := fmt.Sprint(h.snap().Unlent(shop)), `[service "shop": `+missing+
		"; requests that depend on it are rejected]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	h.job(shop)
	if got := guard("shop"); got != missing {
		t.Errorf("undefined middleware: got %s", got)
	}
	const home = "traefik.http.middlewares.home.ipallowlist.sourcerange="
	h.job(tagged("other", "stranger", home+"0.0.0.0/0"))
	if got := guard("shop"); got != missing {
		t.Errorf("defined only in an unrelated namespace: got %s", got)
	}
	h.job(tagged("default", "tools", home+"10.0.0.0/8"))
	if got := guard("shop"); got != "10.0.0.0/8" {
		t.Errorf("the namespace default defines it: got %s", got)
	}
	h.job(tagged("prod", "first", home+"10.1.0.0/16"))
	h.job(tagged("prod", "second", home+"10.2.0.0/16"))
	if got := guard("shop"); got != "10.1.0.0/16" {
		t.Errorf("its own namespace defines it twice: got %s", got)
	}
	if got := h.snap().Unlent(shop); got != nil {
		t.Errorf("still missing: %v", got)
	}
	h.must(StopJob{Namespace: "prod", JobID: "first"})
	if got := guard("shop"); got != "10.2.0.0/16" {
		t.Errorf("the older one is stopped: got %s", got)
	}
}
