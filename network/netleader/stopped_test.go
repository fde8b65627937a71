package netleader

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/state"
)

const maintenance = "Down for maintenance"

func (r *routingFixture) runBlock(namespace, name string, in state.Ingress) {
	r.t.Helper()
	r.runService(namespace, state.Service{Name: name, Provider: "nomad", PortLabel: "80", Ingress: &in})
}

func (r *routingFixture) stop(namespace, id string) {
	r.t.Helper()
	r.apply(state.StopJob{Namespace: namespace, JobID: id})
}

func TestStoppedJobShowsMaintenancePage(t *testing.T) {
	r := newRoutingFixture(t)
	site := state.Ingress{Hosts: []string{"a.test"}, RedirectFrom: []string{"www.a.test"}, Redirect: true}
	r.runBlock("shop", "site", site)
	r.run("shop", "tagged", "rule=Host(`b.test`)")
	r.runBlock("shop", "any", state.Ingress{})
	for _, id := range []string{"site", "tagged", "any"} {
		r.stop("shop", id)
	}

	for _, host := range []string{"a.test", "www.a.test", "b.test"} {
		r.expect(host, "/x", maintenance)
	}
	r.expect("c.test", "/", "no route")
	if tcp, _ := proxy.Ports(r.node); !slices.Equal(tcp, []int{80, 443}) || len(r.node.Services) > 0 {
		t.Errorf("nodes listen on %v, and resolve the services %+v", tcp, r.node.Services)
	}

	r.run("shop", "tagged", "rule=Host(`b.test`)")
	r.expect("b.test", "/", `service "tagged"`)
	r.apply(state.StopJob{Namespace: "shop", JobID: "site", Purge: true})
	r.expect("a.test", "/", "no route")
}

func TestAnotherJobTakesAStoppedHost(t *testing.T) {
	for _, namespace := range []string{"shop", "blog"} {
		r := newRoutingFixture(t)
		r.runBlock("shop", "site", state.Ingress{Hosts: []string{"a.test", "b.test"}, Path: "/api"})
		r.stop("shop", "site")
		r.runBlock(namespace, "next", state.Ingress{Hosts: []string{"a.test"}})
		r.expect("a.test", "/api", `service "next"`)
		r.expect("b.test", "/api", maintenance)

		r.apply(state.StopJob{Namespace: namespace, JobID: "next", Purge: true})
		r.expect("a.test", "/api", map[string]string{"shop": maintenance, "blog": "no route"}[namespace])
	}
}

func TestStoppedBlockKeepsItsPrecedence(t *testing.T) {
	r := newRoutingFixture(t)
	r.runBlock("shop", "wild", state.Ingress{Hosts: []string{"*.shop.test"}})
	r.runBlock("shop", "root", state.Ingress{Hosts: []string{"a.shop.test"}})
	r.runBlock("shop", "api", state.Ingress{Hosts: []string{"a.shop.test", "b.shop.test", "c.shop.test"}, Path: "/api"})
	r.run("shop", "successor", "rule=Host(`c.shop.test`)")
	r.run("shop", "tagged", "rule=Host(`d.shop.test`)")
	r.stop("shop", "api")
	r.stop("shop", "tagged")

	r.expect("a.shop.test", "/", `service "root"`)
	r.expect("a.shop.test", "/api/x", maintenance)
	r.expect("b.shop.test", "/api", maintenance)
	r.expect("c.shop.test", "/api", `service "successor"`)
	r.expect("d.shop.test", "/", `service "wild"`)
}

func TestStoppedRouteStaysOnItsEntryPoint(t *testing.T) {
	r := newRoutingFixture(t)
	allow := func(network string) {
		r.apply(state.ConfigureIngress{EntryPoint: &state.EntryPoint{Name: "lan", Ports: []int{80},
			Allow: []string{network}}})
	}
	allow("192.0.2.0/24")
	r.run("shop", "wiki", "rule=Host(`a.test`)", "entrypoints=lan")
	r.stop("shop", "wiki")
	r.expect("a.test", "/", "no route")
	allow("127.0.0.0/8")
	r.expect("a.test", "/", maintenance)
}
