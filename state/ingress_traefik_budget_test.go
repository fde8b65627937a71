package state

import (
	"fmt"
	"strings"
	"testing"
)

// chains returns tags with nine chains, each of which refers to the next one twelve times.
func chains(last string) []string {
	tags := []string{"traefik.http.routers.x.middlewares=m0", "traefik.http.middlewares.m9." + last}
	for i := range 9 {
		tags = append(tags, fmt.Sprintf("traefik.http.middlewares.m%d.chain.middlewares=%s", i,
			strings.Repeat(fmt.Sprintf("m%d,", i+1), 12)))
	}
	return tags
}

// TestTagsExpandWithinBounds checks that routes stay small for any tags, and reject requests if anything was omitted.
func TestTagsExpandWithinBounds(t *testing.T) {
	routers := func(definition string) []string {
		tags := []string{"traefik.http.middlewares.m." + definition}
		for i := range 90 {
			tags = append(tags, fmt.Sprintf("traefik.http.routers.r%d.middlewares=%s", i, strings.Repeat("m,", 40)))
		}
		return tags
	}
	for name, tags := range map[string][]string{
		"chains that end in nothing": chains("retry.attempts=2"),
		"chains":                     chains("compress=true"),
		"a chain of itself": {"traefik.http.routers.x.middlewares=m",
			"traefik.http.middlewares.m.chain.middlewares=" + strings.Repeat("m,", 1000)},
		"a large header": routers("headers.customresponseheaders.x=" + strings.Repeat("x", 200<<10)),
		"expressions":    routers("headers.accesscontrolalloworiginlistregex=" + strings.Repeat("a{900},", 1000)),
	} {
		h := newTestStore(t).raise()
		j := served("shop", 1)
		j.TaskGroups[0].Services[0].Tags = tags
		h.job(j)
		v, _ := h.snap().NetService(h.snap().ServiceName("default", "shop"), h.snap().Lent())
		if size := len(marshal(v.Routes)); len(v.Routes) == 0 || size > maxServiceBudget {
			t.Errorf("%s: %d routes of %d bytes", name, len(v.Routes), size)
		}
		for _, r := range v.Routes {
			if r.Closed() == "" {
				t.Errorf("%s: router %s is open", name, r.Name)
			}
		}
		if _, ignored := TaggedRoutes("shop", tags); !strings.Contains(fmt.Sprint(ignored), "are rejected") {
			t.Errorf("%s: the warnings are %.200q", name, ignored)
		}
	}
}

// FuzzTags parses tags, one per line.
func FuzzTags(f *testing.F) {
	f.Add(strings.Join(chains("retry.attempts=2"), "\n"))
	f.Add("traefik.frontend.rule=Host:a.example.com;PathPrefixStrip:/shop\ntraefik.frontend.auth.basic=ann:x")
	f.Add("traefik.http.routers.a.rule=HostRegexp(`{x:.+}.a.example`) || Host(`*.b.example`)\n" +
		"traefik.http.routers.a.tls=true\ntraefik.http.routers.a.service=b@nomad\n" +
		"traefik.http.services.b.loadbalancer.server.port=80\ntraefik.http.routers.a.middlewares=h\n" +
		"traefik.http.middlewares.h.headers.accesscontrolalloworiginlistregex=a+")
	f.Fuzz(func(t *testing.T, text string) {
		tags := strings.Split(text, "\n")
		routes, ignored := TaggedRoutes("shop", tags)
		again, ignoredAgain := TaggedRoutes("shop", tags)
		if !sameJSON(routes, again) || !sameJSON(ignored, ignoredAgain) {
			t.Fatalf("parsing twice gave different results: %+v and %+v", routes, again)
		}
		names, b := wantedNames{}, budget(maxServiceBudget)
		names.addTags(tagContext{budget: &b}, "shop", tags, true)
		for _, r := range routes {
			if !r.IsHTTP() {
				continue
			}
			parsed, err := b.parse(r.Rule)
			if b.exhausted() {
				return
			} else if err != nil {
				t.Fatalf("router %q has a rule that nodes cannot parse: %v", r.Name, err)
			}
			for _, host := range parsed.ExactHosts() {
				if _, claimed := names[host]; !claimed {
					t.Errorf("router %q has host %q, which the job does not claim", r.Name, host)
				}
			}
		}
		guarded := append(tags, "traefik.http.router.x.middlewares=auth")
		routes, _ = TaggedRoutes("shop", guarded)
		for _, r := range routes {
			if r.Closed() == "" && !r.SendsOn() {
				t.Errorf("router %q accepts requests despite an unsupported access restriction", r.Name)
			}
		}
	})
}
