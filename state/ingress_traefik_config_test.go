package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// taggedJob returns a job with a service of the same name. Each tag is prefixed with "traefik.http.".
func taggedJob(namespace, id string, tags ...string) *Job {
	j := served(id, 1)
	j.Namespace = namespace
	s := &j.TaskGroups[0].Services[0]
	s.Name = id
	for _, tag := range tags {
		s.Tags = append(s.Tags, "traefik.http."+tag)
	}
	return j
}

func (h *testStore) firstRoute(namespace, service string) *Route {
	v, _ := h.snap().NetService(h.snap().ServiceName(namespace, service), h.snap().Lent())
	return &v.Routes[0]
}

func TestStoredMiddlewarePrecedence(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(PutTraefikConfig{Config: TraefikConfig{Name: "a.yml", Middlewares: TraefikDefinitions{
		"lan": {"addprefix.prefix": "/file"}, "only": {"addprefix.prefix": "/only"},
		"both": {"chain.middlewares": "lan,only"}}}})
	h.must(PutTraefikConfig{Config: TraefikConfig{Name: "b.yml", Middlewares: TraefikDefinitions{
		"lan": {"addprefix.prefix": "/later"}}}})
	h.job(taggedJob("prod", "web", "routers.r.middlewares=lan@file,lan,only@nomad,both@file",
		"middlewares.lan.addprefix.prefix=/tag"))
	var got []string
	for _, m := range h.firstRoute("prod", "web").Middlewares {
		got = append(got, m.AddPrefix)
	}
	if diff := cmp.Diff([]string{"/file", "/tag", "/only", "/file", "/only"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestStoredSecretsAreNotListed(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(PutTraefikConfig{Config: TraefikConfig{Name: "a.yml", Middlewares: TraefikDefinitions{"all": {
		"basicauth.users": "ann:{SHA}SECRET", "headers.customrequestheaders.x-token": "SECRET",
		"forwardauth.address":  "https://u:SECRET@auth.example.com/SECRET?t=SECRET",
		"forwardauth.tls.cert": "-----BEGIN", "forwardauth.tls.key": "-----BEGIN SECRET"}}}})
	h.job(taggedJob("default", "web", "routers.r.middlewares=all@file"))
	listed, _ := json.Marshal(h.snap().Routing(h.snap().Lent(), func(string) bool { return true }).List())
	sent, _ := json.Marshal(h.firstRoute("default", "web"))
	if strings.Contains(string(listed), "SECRET") || strings.Count(string(sent), "SECRET") != 6 {
		t.Errorf("listed: %s\nsent to nodes: %s", listed, sent)
	}
}

func TestMissingDefinitions(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(PutTraefikConfig{Config: TraefikConfig{Name: "a.yml", TLSOptions: TraefikDefinitions{"modern": {}},
		Middlewares: TraefikDefinitions{"chain": {"chain.middlewares": "chain,inner"}}}})
	got := h.snap().MissingDefinitions([]*Job{
		taggedJob("prod", "web", "routers.r.middlewares=chain@file,shared,foreign", "routers.r.tls.options=mtls@file",
			"routers.s.tls.options=modern@file", "routers.u.tls.options=default"),
		taggedJob("default", "tools", "middlewares.shared.compress=true"),
		taggedJob("other", "tools", "middlewares.foreign.compress=true"),
	})
	want := []MissingDefinition{{DefinitionTLSOptions, "mtls@file", "prod", "web", "web"},
		{DefinitionMiddleware, "foreign", "prod", "web", "web"},
		{DefinitionMiddleware, "inner@file", "prod", "web", "web"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestPlanTraefikConfig(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(PutTraefikConfig{Config: TraefikConfig{Name: "a.yml", Middlewares: TraefikDefinitions{
		"lan": {"ipallowlist.sourcerange": "10.0.0.0/8"}}}})
	h.job(taggedJob("prod", "web", "routers.r.middlewares=lan@file"))
	h.job(taggedJob("prod", "closed", "routers.r.middlewares=lan@file,unknown"))
	if closed := h.snap().PlanTraefikConfig("a.yml", nil).Closed; len(closed) != 1 || closed[0].ServiceName != "web" {
		t.Errorf("a deletion closes %+v", closed)
	}
	effect := h.snap().PlanTraefikConfig("b.yml", &TraefikConfig{Name: "b.yml",
		Middlewares: TraefikDefinitions{"lan": {"compress": "true"}, "geo": {"plugin.geoblock.allow": "CH"},
			"none":  {},
			"plain": {"basicauth.users": "ann:password"}},
		TLSOptions: TraefikDefinitions{"mtls": {"clientauth.clientauthtype": "RequireAndVerifyClientCert"}}})
	const rejected = "; requests that depend on it are rejected"
	want := TraefikConfigEffect{Warnings: []string{
		`middleware "lan" is also defined in configuration "a.yml"; the definition in "a.yml" is used`,
		`middleware "geo@file": plugin is not supported` + rejected,
		`middleware "none@file" has no options` + rejected,
		`middleware "plain@file": basicauth: the password of user "ann" is not an htpasswd hash` + rejected,
		`tls.options "mtls@file": missing clientAuth.caFiles` + rejected}}
	if diff := cmp.Diff(want, effect); diff != "" {
		t.Error(diff)
	}
}

func TestTraefikConfigLimits(t *testing.T) {
	h := newTestStore(t).raise()
	for _, c := range []TraefikConfig{{Name: "a/b"},
		{Name: "a", Files: map[string]string{"a.yml": strings.Repeat("#", MaxTraefikConfigBytes)}}} {
		err, _ := h.store.ApplyCommand(h.snap().Index()+1, h.snap().LeadTerm(), PutTraefikConfig{Config: c}).(error)
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("configuration %q: got %v", c.Name, err)
		}
	}
}

func TestForwardAuthTargets(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(PutNamespace{Namespace: &Namespace{Name: "team",
		Capabilities: &NamespaceCapabilities{DisableHostAccess: true}}})
	h.job(taggedJob("default", "auth"))
	h.job(taggedJob("com", "example"))
	target := func(namespace, address string) string {
		c := h.snap().Routing(h.snap().Lent(), nil).tagContext(taggedJob(namespace, "web"), new(false))
		routes, _ := c.routes("web", []string{"traefik.http.routers.r.middlewares=a",
			"traefik.http.middlewares.a.forwardauth.address=" + address})
		if reason := routes[0].Closed(); reason != "" {
			return reason
		}
		to := routes[0].Middlewares[0].Target()
		return fmt.Sprintf("%s/%s tag=%s confined=%t", to.Namespace, to.Service, to.Tag, to.Confined)
	}
	for _, c := range []struct{ namespace, address, want string }{
		{"prod", "http://auth.service.consul:9091/x", "default/auth tag= confined=false"},
		{"prod", "http://v2.auth.service.dc1.consul", "default/auth tag=v2"},
		{"prod", "http://example.com.drover.internal", "com/example"},
		{"default", "http://auth:9091", "default/auth"},
		{"prod", "http://nope.service.nomad", `namespace "prod" has no service "nope"`},
		{"prod", "https://example.com", "/ tag= confined=false"},
		{"prod", "http://127.0.0.1:9091", "/ tag= confined=false"},
		{"team", "https://example.com", "/ tag= confined=true"},
		{"team", "http://auth.service.consul", "default/auth"},
		{"team", "http://127.0.0.1:9091", "has no host access"},
		{"team", "http://localhost", "has no host access"},
		{"team", "http://[::ffff:127.0.0.1]", "has no host access"},
		{"team", "http://[fe80::1]", "has no host access"},
		{"team", "http://10.64.2.1", "has no host access"},
	} {
		if got := target(c.namespace, c.address); !strings.Contains(got, c.want) {
			t.Errorf("%s in namespace %s: got %q, want %q", c.address, c.namespace, got, c.want)
		}
	}
}

// TestConfinedTargetObeysNetworkPolicy checks that a middleware reaches only what its job's allocations could.
func TestConfinedTargetObeysNetworkPolicy(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(PutNamespace{Namespace: &Namespace{Name: "team",
		Capabilities: &NamespaceCapabilities{DisableHostAccess: true}}})
	for _, c := range []struct {
		allow []string
		slot  bool
		port  int
		want  string
	}{
		{slot: true},
		{slot: true, allow: []string{"team/web"}},
		{slot: true, allow: []string{AllowIngress, "team/other"}, want: "does not allow team/web"},
		{port: 22, want: "port 22 does not belong"},
	} {
		r := h.snap().Routing(Lent{}, nil)
		o := Offer{Alloc: &Alloc{AllocGroup: &AllocGroup{Namespace: "default"}, AllocNode: &AllocNode{}},
			Service: &Service{PortLabel: "9091"},
			Group:   &TaskGroup{Networks: []Network{{Mode: NetworkBridge, AllowFrom: c.allow}}}}
		if c.slot {
			o.Slot = 1
		}
		r.offers[ServiceKey{"default", "auth"}] = []Offer{o}
		p := tagParser{service: "web", tagContext: tagContext{namespace: "team", routing: r}}
		err := p.resolvePort(&tagObject{}, &RouteTarget{Namespace: "default", Service: "auth", Port: c.port})
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

// TestLevel3AgentsAndNewMiddlewares decodes routes as a level 3 agent does. It must compute the server's digest, find
// no known field in a middleware that restricts access, and find one in the others.
func TestLevel3AgentsAndNewMiddlewares(t *testing.T) {
	type level3Middleware struct {
		Headers   *RouteHeaders                 `json:",omitempty"`
		Allow     []string                      `json:",omitempty"`
		RateLimit *struct{ Average, Burst int } `json:",omitempty"`
	}
	h := newTestStore(t).raise()
	h.must(PutTraefikConfig{Config: TraefikConfig{Name: "a.yml", TLSOptions: TraefikDefinitions{
		"mtls": {"clientauth.clientauthtype": "RequireAnyClientCert"}, "modern": {"minversion": "VersionTLS13"}}}})
	for i, c := range []struct {
		tags   string
		served bool
	}{
		{"forwardauth.address=http://192.0.2.1", false},
		{"ipallowlist.sourcerange=10.0.0.0/8 ipallowlist.ipstrategy.depth=1", false},
		{"ipallowlist.sourcerange=10.0.0.0/8 ipallowlist.rejectstatuscode=404", true},
		{"headers.allowedhosts=a", false},
		{"ratelimit.average=1 ratelimit.sourcecriterion.requesthost=true", true},
		{"buffering.maxrequestbodybytes=1", true},
		{"mtls", false},
		{"modern", true},
	} {
		tags := []string{"routers.r.tls.options=" + c.tags}
		if strings.Contains(c.tags, "=") {
			tags = []string{"routers.r.middlewares=m"}
			for option := range strings.FieldsSeq(c.tags) {
				tags = append(tags, "middlewares.m."+option)
			}
		}
		name := fmt.Sprint("web", i)
		h.job(taggedJob("default", name, tags...))
		route := h.firstRoute("default", name)
		old := *route
		var decoded []level3Middleware
		old.Middlewares = nil
		text, _ := json.Marshal(route.Middlewares)
		err := json.Unmarshal(text, &decoded)
		text, _ = json.Marshal(decoded)
		if err := errors.Join(err, json.Unmarshal(text, &old.Middlewares)); err != nil {
			t.Fatal(err)
		}
		atServer, atAgent := &NetService{Routes: []Route{*route}}, &NetService{Routes: []Route{old}}
		if atServer.Digest() != atAgent.Digest() || atServer.Equal(atAgent) {
			t.Errorf("%s: the digests must be equal, and the services must not", c.tags)
		}
		if served := decoded[0].Headers != nil || decoded[0].Allow != nil ||
			decoded[0].RateLimit != nil; served != c.served {
			t.Errorf("%s: served = %t", c.tags, served)
		}
	}
}

func TestInterpolatedAddressHasNoWarning(t *testing.T) {
	h := newTestStore(t).raise()
	j := taggedJob("default", "auth", "routers.r.middlewares=sso",
		"middlewares.sso.forwardauth.address=http://${NOMAD_IP_da}:${NOMAD_PORT_da}/verify")
	_, warnings := TaggedRoutes("auth", j.TaskGroups[0].Services[0].Tags)
	if warnings = append(warnings, h.snap().IngressWarnings(j)...); len(warnings) > 0 {
		t.Error(warnings)
	}
}
