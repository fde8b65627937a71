package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func (h *testStore) entryPoint(e EntryPoint) {
	h.t.Helper()
	h.must(ConfigureIngress{EntryPoint: &e})
}

// entries returns the Entry of each route that nodes receive for a service, with ">" for the implicit redirects.
func (h *testStore) entries(namespace, service string) string {
	v, _ := h.snap().NetService(h.snap().ServiceName(namespace, service), nil)
	var all []string
	for _, r := range v.Routes {
		entry := "[" + r.Entry + "]"
		if r.SendsOn() {
			entry += fmt.Sprint(">", r.Middlewares[0].Redirect.Port)
		}
		all = append(all, entry)
	}
	return strings.Join(all, " ")
}

func TestRoutersOnEntryPoints(t *testing.T) {
	internal := EntryPoint{Name: "internal", Ports: []int{80, 443}, Allow: []string{"private"}}
	admin := EntryPoint{Name: "admin", Ports: []int{8080}, Default: true}
	web := EntryPoint{Name: "web", Allow: []string{"10.0.0.0/8"}}
	secure := EntryPoint{Name: "websecure", Ports: []int{8443}}
	for _, c := range []struct {
		config  []EntryPoint
		options string
		want    string
	}{
		{nil, "", "[]"},
		{nil, "entrypoints=internal", ""},
		{nil, "entrypoints=internal,web", "[http]"},
		{nil, "entrypoints=web tls=true", "[https] [http]>0"},
		{[]EntryPoint{internal}, "", "[]"},
		{[]EntryPoint{internal}, "entryPoints=Internal", "[internal/any]"},
		{[]EntryPoint{internal}, "entrypoints=internal tls=true", "[internal/https] [internal/http]>0"},
		{[]EntryPoint{internal}, "entrypoints=web,internal,https", "[] [internal/any]"},
		{[]EntryPoint{internal, admin}, "", "[admin/any]"},
		{[]EntryPoint{admin}, "entrypoints=web", "[http]"},
		{[]EntryPoint{web}, "", "[web/any] [https]"},
		{[]EntryPoint{web}, "entrypoints=http", "[web/any]"},
		{[]EntryPoint{web}, "entrypoints=web tls=true", ""},
		{[]EntryPoint{secure}, "entrypoints=https", "[websecure/any] [http]>8443"},
		{[]EntryPoint{secure}, "entrypoints=web tls=true", "[websecure/https] [http]>8443"},
	} {
		h := newTestStore(t).raise()
		var tags []string
		for option := range strings.FieldsSeq(c.options) {
			tags = append(tags, "traefik.http.routers.r."+option)
		}
		h.job(withRule("default", "shop", "Host(`shop.example.com`)", tags...))
		for _, e := range c.config {
			h.entryPoint(e)
		}
		if got := h.entries("default", "shop"); got != c.want {
			t.Errorf("%q with %v: got %s, want %s", c.options, c.config, got, c.want)
		}
	}
}

func TestIngressBlockFollowsEntryPoints(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(withHosts("default", "shop", "shop.example.com"))
	h.job(withIngress("default", "bank", Ingress{Hosts: []string{"bank.example.com"}, Redirect: true}))
	h.entryPoint(EntryPoint{Name: "https", Ports: []int{8443}, Allow: []string{"private"}})
	if got := h.entries("default", "shop"); got != "[http] [https/https]" {
		t.Errorf("shop is served on %s", got)
	}
	v, _ := h.snap().NetService(h.snap().ServiceName("default", "bank"), nil)
	if got := v.Routes[1].Middlewares[0].Redirect.Port; got != 8443 {
		t.Errorf("bank redirects to port %d, want 8443", got)
	}
}

func TestPlainRouterDoesNotBypassTLSRouter(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(withRule("default", "shop", "Host(`a.example`)", "traefik.http.routers.s.rule=Host(`a.example`)",
		"traefik.http.routers.s.tls=true"))
	if got := h.entries("default", "shop"); got != "[http] [https] [http]>0" {
		t.Errorf("the routes are on %s", got)
	}
	h.entryPoint(EntryPoint{Name: "a", Ports: []int{80, 443}})
	h.entryPoint(EntryPoint{Name: "b", Ports: []int{443}})
	redirects := []string{"traefik.http.routers.r.entrypoints=a", "traefik.http.routers.r.middlewares=up",
		"traefik.http.middlewares.up.redirectscheme.scheme=https"}
	h.job(withRule("default", "alone", "Host(`alone.example`)", redirects...))
	h.job(withRule("default", "pair", "Host(`b.example`)", append(redirects,
		"traefik.http.routers.s.rule=Host(`b.example`)", "traefik.http.routers.s.entrypoints=b")...))
	if got := h.entries("default", "alone") + ", " + h.entries("default", "pair"); got != "[a/any], [a/http] [b/any]" {
		t.Errorf("the routes that redirect are on %s", got)
	}
}

func TestMissingEntryPoints(t *testing.T) {
	h := newTestStore(t).raise()
	j := withRule("bank", "site", "Host(`bank.example.com`)", "traefik.http.routers.r.entrypoints=internal,public",
		"traefik.tcp.routers.db.rule=HostSNI(`*`)", "traefik.tcp.routers.db.entrypoints=postgres-db",
		"urlprefix-:1234 proto=tcp", "lb.http.routers.a.entrypoints=lan")
	var got []string
	for _, m := range h.snap().MissingEntryPoints(j) {
		got = append(got, strings.TrimPrefix(m.Command, "drover ingress "))
	}
	want := []string{"entrypoint set internal --port 80,443 --allow private",
		"entrypoint set lan --port 80,443 --allow private", "prefix set lb",
		"entrypoint set port-1234 --port 1234 --allow private",
		"entrypoint set postgres-db --port 5432 --allow private", "entrypoint set public --port 80,443"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if warnings := h.snap().IngressWarnings(j); len(warnings) != len(want) {
		t.Errorf("warnings: %q", warnings)
	}
	h.job(j)
	h.wantOwners("bank.example.com")
	if r := h.snap().IngressRoutes()[0]; !strings.Contains(r.Why, want[0]) || r.Route.Closed() != r.Why {
		t.Errorf("the route is listed as %+v", r)
	}
	before := h.snap().Index()
	h.entryPoint(EntryPoint{Name: "internal", Ports: []int{443}})
	h.wantOwners("bank.example.com", "bank")
	if !h.snap().JobChangedSince("bank", "site", before) {
		t.Error("the job's routes are not derived again")
	}
}

func TestMissingEntryPointsOfInterpolatedTags(t *testing.T) {
	j := withRule("default", "site", "Host(`${node.unique.name}.example.com`)",
		"traefik.http.routers.r.entrypoints=websecure_public,${meta.entry}", "traefik-ingress.enable=true",
		"diun.enable=true", "traefik.http.services.r.loadbalancer.server.port=${NOMAD_PORT_da}",
		"urlprefix-:${NOMAD_PORT_da} proto=tcp")
	want := []MissingEntryPoint{
		{Name: "traefik-ingress", Prefix: true, Command: "drover ingress prefix set traefik-ingress"},
		{Name: "websecure_public", Command: "drover ingress entrypoint set websecure_public --port 443"}}
	if got := newTestStore(t).raise().snap().MissingEntryPoints(j); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestConfigureIngressRejects(t *testing.T) {
	h := newTestStore(t)
	h.mustFail(ConfigureIngress{EntryPoint: &EntryPoint{Name: "a", Ports: []int{81}}}, ErrLevel)
	h.raise()
	h.job(withStatic("shop", "static", 9000))
	h.job(withIngress("shop", "db", Ingress{Port: 9001}))
	for _, port := range []int{9000, 9001, OverlayPort} {
		h.mustFail(ConfigureIngress{EntryPoint: &EntryPoint{Name: "a", Ports: []int{port}}}, ErrConflict)
	}
	for _, e := range []EntryPoint{
		{Name: "a"}, {Name: "a/b", Ports: []int{81}}, {Name: "a", Ports: []int{53}}, {Name: "a", Ports: []int{70000}},
		{Name: "a", Ports: []int{80}, TLS: true}, {Name: "a", Ports: []int{81}, Allow: []string{"10.0.0/8"}},
		{Name: "a", Ports: []int{81}, Addresses: []string{"0.0.0.0"}}, {Name: "a", Ports: []int{81}, Redirect: "b"},
	} {
		h.mustFail(ConfigureIngress{EntryPoint: &e}, ErrInvalid)
	}
	for _, p := range []TagPrefix{{Name: "traefik.http"}, {Name: "a", EntryPoint: "b"},
		{Name: "a", DefaultRule: "Host(`{{ .Tags }}`)"}, {Name: "a", DefaultRule: "Hots(`a`)"}} {
		h.mustFail(ConfigureIngress{Prefix: &p}, ErrInvalid)
	}
	h.entryPoint(EntryPoint{Name: "a", Ports: []int{9002}})
	h.entryPoint(EntryPoint{Name: "b", Ports: []int{9003}, Redirect: "a"})
	h.wantDenied(withStatic("default", "x", 9002), "belongs to the ingress entry point a")
	h.wantDenied(withIngress("default", "x", Ingress{Port: 9002}), "belongs to the ingress entry point a")
	if !slices.Contains(h.snap().IngressPorts(), Port{Value: 9002}) {
		t.Error("port 9002 can be chosen as a dynamic port")
	}
	h.mustFail(ConfigureIngress{EntryPoint: &EntryPoint{Name: "a"}, Delete: true}, ErrConflict)
	h.mustFail(ConfigureIngress{EntryPoint: &EntryPoint{Name: "web"}, Delete: true}, ErrNotFound)
	h.mustFail(ConfigureIngress{Prefix: &TagPrefix{Name: "lb"}, Delete: true}, ErrNotFound)
	h.must(ConfigureIngress{EntryPoint: &EntryPoint{Name: "b"}, Delete: true})
	h.must(ConfigureIngress{EntryPoint: &EntryPoint{Name: "a"}, Delete: true})
	if c := h.snap().IngressConfig(); c != nil {
		t.Errorf("the configuration is %+v after everything was deleted", c)
	}
}

func TestTCPRoutersClaimHostsAndPorts(t *testing.T) {
	h := newTestStore(t).raise()
	h.entryPoint(EntryPoint{Name: "db", Ports: []int{5432}})
	const router = "traefik.tcp.routers.r."
	h.job(tagJob("bank", "tls", router+"rule=HostSNI(`bank.example.com`)", router+"tls.passthrough=true"))
	h.wantDenied(withHosts("shop", "x", "bank.example.com"), "belongs to another namespace")
	for _, namespace := range []string{"bank", "shop"} {
		h.job(tagJob(namespace, "db", router+"rule=HostSNI(`*`)", router+"entrypoints=db"))
	}
	h.wantOwners("port 5432", "bank")
	all := h.snap().IngressRoutes()
	if got := all[len(all)-1].Why; got != "port 5432 belongs to namespace bank" {
		t.Errorf("the second route on the port is listed with %q", got)
	}
	if got := h.entries("bank", "tls") + h.entries("bank", "db"); got != "[https/passthrough][db/tcp]" {
		t.Errorf("the routes are on %s", got)
	}
}

func TestTagPrefixes(t *testing.T) {
	h := newTestStore(t).raise()
	h.entryPoint(EntryPoint{Name: "lan", Ports: []int{443}, Allow: []string{"private"}})
	const tag = "Traefik.Int.http.routers.r.rule=Host(`in.example.com`)"
	h.job(tagJob("default", "my--shop", "traefik.enable=true", tag, "traefik.int.http.routers.r.entrypoints=websecure"))
	h.must(ConfigureIngress{Prefix: &TagPrefix{Name: "traefik.int", EntryPoint: "lan"}})
	h.must(ConfigureIngress{Prefix: &TagPrefix{Name: "traefik", DefaultRule: "Host(`{{ normalize .Name }}.example`)"}})
	var got []string
	for _, r := range h.snap().IngressRoutes() {
		got = append(got, strings.Join([]string{r.Route.Entry, r.Route.Rule, r.Route.Tags, r.Route.Closed()}, " "))
	}
	want := []string{" Host(`my-shop.example`) traefik.enable=true ", "lan/https Host(`in.example.com`) " + tag + " "}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	h.wantOwners("in.example.com", "default")
}

func TestUpgradeKeepsHostFromFabioTag(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: h.snap().LeadTerm(), Level: 3})
	h.job(tagJob("shop", "shop", "urlprefix-bank.example.com/", "urlprefix-shop.example.com/"))
	h.job(withHosts("bank", "bank", "bank.example.com"))
	if got := h.entries("shop", "shop"); got != "" {
		t.Errorf("level 3 has routes on %s", got)
	}
	h.raise()
	h.wantOwners("bank.example.com", "bank")
	h.wantOwners("shop.example.com", "shop")
}

func TestEqualFabioRoutesDoNotShadowEachOther(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(tagJob("default", "blue", "urlprefix-/"))
	h.job(tagJob("default", "green", "urlprefix-/ strip=/v2"))
	h.job(tagJob("other", "red", "urlprefix-/"))
	shadowed := map[string]bool{}
	for _, r := range h.snap().IngressRoutes() {
		shadowed[r.ServiceName] = strings.Contains(r.Why, "has the same rule")
	}
	if len(shadowed) != 3 || shadowed["blue"] || shadowed["green"] || !shadowed["red"] {
		t.Errorf("shadowed: %v, want only red, which is in another namespace", shadowed)
	}
}
