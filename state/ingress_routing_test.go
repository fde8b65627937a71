package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// routerTags expands options such as "r.tls=true" to tags. The middleware "auth" requires a password.
func routerTags(options ...string) []string {
	tags := []string{"traefik.http.middlewares.auth.basicauth.users=ann:{SHA}x"}
	for _, option := range options {
		tags = append(tags, "traefik.http.routers."+option)
	}
	return tags
}

func withEntryPoints(t *testing.T) *testStore {
	h := newTestStore(t).raise()
	h.entryPoint(EntryPoint{Name: "public", Ports: []int{443}})
	h.entryPoint(EntryPoint{Name: "internal", Ports: []int{443}, Allow: []string{"private"}})
	return h
}

func describeRoute(r *Route) string {
	text := "[" + r.Entry + "]"
	for _, m := range r.Middlewares {
		switch {
		case m.BasicAuth != nil:
			text += "+auth"
		case m.Redirect != nil:
			text += "+redirect"
		case m.Missing != "":
			text += "+closed"
		}
	}
	return text
}

func TestRouterForWholeHostDoesNotBypassChecks(t *testing.T) {
	for _, c := range []struct{ site, admin, want string }{
		{"", "", "[]+auth"},
		{"", "public", "[public/any]+auth [http]+auth [https]+auth"},
		{"", "websecure", "[https]+auth [http]+redirect+auth"},
		{"", "missing", "[http]+closed [https]+closed"},
		{"", "internal", "[internal/any]+auth"},
		{"internal", "", "[]+auth [internal/http]+auth [internal/https]+auth"},
		{"internal", "public", "[public/any]+auth"},
	} {
		h := withEntryPoints(t)
		h.job(tagJob("default", "shop", routerTags("site.rule=Host(`a.example`)", "site.entrypoints="+c.site,
			"admin.rule=Host(`a.example`) && PathPrefix(`/admin`)", "admin.entrypoints="+c.admin,
			"admin.middlewares=auth")...))
		v, _ := h.snap().NetService(h.snap().ServiceName("default", "shop"), nil)
		var got []string
		for _, r := range v.Routes {
			if r.Name == "admin" {
				got = append(got, describeRoute(&r))
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("site on %q, admin on %q: got %s, want %s", c.site, c.admin, got, c.want)
		}
	}
}

func TestDeploymentKeepsAllocationsProtected(t *testing.T) {
	const public, internal, auth = "r.entrypoints=public", "r.entrypoints=internal", "r.middlewares=auth"
	for _, c := range []struct {
		old, next string
		canary    bool
		want      string
	}{
		{public, internal, false, "[internal/any] old new, [public/any] old"},
		{public, internal, true, "[public/any] old, [internal/any] old new"},
		{internal, public, false, "[internal/any] old new, [public/any] new"},
		{"", auth, false, "[]+auth old new"},
		{"", auth, true, "[] old"},
		{auth, "", false, "[]+auth old new"},
		{auth, "", true, "[]+auth old new"},
		{auth, public, false, "[]+auth old new, [public/any] new"},
		{"r.entrypoints=web", "", false, "[] old new, [http] old new"},
	} {
		h := withEntryPoints(t)
		j := h.job(tagJob("default", "shop"))
		var offers []Offer
		for version, option := range []string{c.old, c.next} {
			tags := routerTags("r.rule=Host(`a.example`)", option)
			offers = append(offers, Offer{Group: group(j), Service: &Service{Name: "shop", Tags: tags},
				Alloc: &Alloc{ID: []string{"old", "new"}[version],
					AllocGroup: &AllocGroup{JobID: j.ID, JobVersion: uint64(version)}, AllocNode: &AllocNode{}}})
			offers[version].Canary = c.canary && version == 1
		}
		var got []string
		list := h.snap().ServiceRoutes(h.snap().ServiceName("default", "shop"), offers, nil)
		for _, r := range list {
			reached := []string{describeRoute(&r.Route)}
			for _, o := range offers {
				if !r.Route.Excludes(strings.Join(o.Service.Tags, "\n")) {
					reached = append(reached, o.ID)
				}
			}
			got = append(got, strings.Join(reached, " "))
			if r.Serving != len(reached)-1 {
				t.Errorf("%s: Serving is %d", got, r.Serving)
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%q to %q, canary %t: got %q, want %s", c.old, c.next, c.canary, got, c.want)
		}
	}
}

func TestExceptChangesOnlyRestartDigest(t *testing.T) {
	a, b := NetService{Routes: []Route{{}}}, NetService{Routes: []Route{{Except: []uint64{1}}}}
	if a.Digest() != b.Digest() || a.RestartDigest() == b.RestartDigest() {
		t.Error("level 3 agents must compute the same digest, and newer ones must notice the change")
	}
}

func TestTLSOptionsOfTCPRouters(t *testing.T) {
	h := newTestStore(t).raise()
	var tags []string
	for name, option := range map[string]string{"a": "tls.options=staff@file", "b": "tls=true",
		"c": "tls.passthrough=true"} {
		tags = append(tags, fmt.Sprintf("traefik.tcp.routers.%s.rule=HostSNI(`%[1]s.example`)", name),
			"traefik.tcp.routers."+name+"."+option)
	}
	j := h.job(tagJob("default", "db", tags...))
	if missing := h.snap().MissingDefinitions([]*Job{j}); len(missing) != 1 ||
		h.firstRoute("default", "db").Closed() == "" {
		t.Errorf("without the options, the route must be closed and reported, got %v", missing)
	}
	h.must(PutTraefikConfig{Config: TraefikConfig{Name: "a.yml", TLSOptions: TraefikDefinitions{
		"staff": {"clientauth.clientauthtype": "RequireAnyClientCert"}, "default": {"minversion": "VersionTLS13"}}}})
	var got []string
	for _, r := range h.snap().IngressRoutes() {
		for _, m := range r.Route.Middlewares {
			got = append(got, r.Route.Name+" "+m.TLS.Name)
		}
	}
	if want := []string{"a staff", "b default"}; !slices.Equal(got, want) {
		t.Errorf("got the options %q, want %q", got, want)
	}
}
