package state

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func tcpRouter(namespace, rule string, options ...string) *Job {
	tags := []string{"traefik.tcp.routers.r.rule=" + rule}
	for _, option := range options {
		tags = append(tags, "traefik.tcp.routers.r."+option)
	}
	return tagJob(namespace, "tcp", tags...)
}

func TestCatchAllRouterNeedsItsPort(t *testing.T) {
	for _, c := range []struct {
		rule, option string
		active       bool
	}{
		{"HostSNI(`*`)", "entrypoints=web", false},
		{"HostSNI(`*`)", "entrypoints=alt", false},
		{"HostSNI(`*`)", "tls=true", false},
		{"HostSNI(`*`)", "tls.passthrough=true", false},
		{"HostSNIRegexp(`.*`)", "tls=true", false},
		{"HostSNIRegexp(`^.+\\.com$`)", "tls=true", false},
		{"HostSNI(`**.com`)", "tls=true", false},
		{"!HostSNI(`a.test`)", "tls=true", false},
		{"HostSNI(`a.test`) || ALPN(`h2`)", "tls=true", false},
		{"HostSNI(`*`)", "entrypoints=db", true},
		{"HostSNI(`a.test`) && ALPN(`h2`)", "tls=true", true},
		{"HostSNIRegexp(`^db-[0-9]{1,3}\\.a\\.test$`)", "tls=true", true},
	} {
		for first := range 2 {
			h := newTestStore(t).raise()
			h.entryPoint(EntryPoint{Name: "alt", Ports: []int{8080}})
			h.entryPoint(EntryPoint{Name: "db", Ports: []int{5432}})
			jobs := []*Job{
				tcpRouter("shop", c.rule, c.option),
				withRule("bank", "site", "Host(`bank.test`)", "traefik.http.routers.r.entrypoints=web,websecure,alt"),
			}
			h.job(jobs[first])
			h.job(jobs[1-first])

			served := h.entries("shop", "tcp") != ""
			warned := strings.Contains(fmt.Sprint(h.snap().IngressWarnings(jobs[0])), "is inactive")
			listed := slices.ContainsFunc(h.snap().IngressRoutes(), func(r IngressRoute) bool {
				return r.Inactive && len(r.Conflicts) > 0
			})
			if served != c.active || warned == c.active || listed == c.active {
				t.Errorf("%v, job %d first: served %t, warned %t, listed %t", c, first, served, warned, listed)
			}

			h.list("shop", &NamespaceIngress{Ports: []int{80, 443, 8080}})
			if h.entries("shop", "tcp") == "" {
				t.Errorf("%v: inactive although the port is assigned", c)
			}
		}
	}
}

func TestRoutersFollowNamespaceRules(t *testing.T) {
	h := newTestStore(t).raise()
	h.entryPoint(EntryPoint{Name: "db", Ports: []int{5432}})
	restrict := func(name string) {
		noPorts := &NamespaceCapabilities{StaticPorts: PortRanges{}}
		h.must(PutNamespace{Namespace: &Namespace{Name: name, Capabilities: noPorts}})
	}
	wantRefused := func(j *Job, reason string) {
		t.Helper()
		if err := h.snap().CheckRouters(j); !errors.Is(err, ErrConflict) || !strings.Contains(err.Error(), reason) {
			t.Errorf("got %v, want %s", err, reason)
		}
	}

	restrict("shop")
	shop, bank := tcpRouter("shop", anyConnection, "entrypoints=db"), tcpRouter("bank", anyConnection, "entrypoints=db")
	wantRefused(shop, "static_ports")
	h.job(shop)
	if got := h.entries("shop", "tcp"); got != "" {
		t.Errorf("the restricted namespace has routes on %s", got)
	}

	h.job(bank)
	restrict("bank")
	if err := h.snap().CheckRouters(bank); err != nil || h.entries("bank", "tcp") == "" {
		t.Errorf("a router that predates the restriction does not keep its port: %v", err)
	}
	wantRefused(withRule("shop", "x", "Host(`x.test`)", "traefik.http.routers.r.entrypoints=db"), "belongs to another")
}

func TestLaterRouteIsRefusedOnPortOfCatchAll(t *testing.T) {
	for _, owner := range []string{NamespaceDefault, "bank"} {
		for _, option := range []string{"tls=true", "entrypoints=web"} {
			h := newTestStore(t).raise()
			stopped := tcpRouter("shop", anyConnection, option)
			h.job(stopped)
			h.must(StopJob{Namespace: "shop", JobID: "tcp"})
			h.job(tagJob("shop", "site"))
			h.job(tcpRouter(owner, anyConnection, option))

			routed := withRule("shop", "site", "Host(`shop.test`)")
			for _, j := range []*Job{routed, stopped} {
				if err := h.snap().CheckRouters(j); !errors.Is(err, ErrConflict) {
					t.Errorf("%s, %s: job %s: got %v, want a conflict", owner, option, j.ID, err)
				}
			}

			h.job(routed) // as an earlier release did
			advises := func(r IngressRoute) bool { return r.Inactive && strings.Contains(r.Why, "--ingress-ports") }
			if h.entries(owner, "tcp") != "" || !slices.ContainsFunc(h.snap().IngressRoutes(), advises) {
				t.Errorf("%s, %s: the routes on a shared port are %+v", owner, option, h.snap().IngressRoutes())
			}

			h.list(owner, &NamespaceIngress{Ports: []int{80, 443}})
			added := withRule("shop", "blog", "Host(`blog.test`)")
			if err := h.snap().CheckRouters(added); err != nil || h.entries(owner, "tcp") == "" {
				t.Errorf("%s, %s: an assigned port is not shared: %v", owner, option, err)
			}
			if got := fmt.Sprint(h.snap().IngressWarnings(added)); !strings.Contains(got, "without a host on port") {
				t.Errorf("%s, %s: the team's warnings are %s", owner, option, got)
			}
		}
	}
}

func TestLaterCatchAllOfDefaultNeedsAssignment(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(withRule("shop", "site", "Host(`shop.test`)"))
	j := tcpRouter(NamespaceDefault, "HostSNI(`a.test`) || ALPN(`h2`)", "tls=true")
	if err := h.snap().CheckRouters(j); !errors.Is(err, ErrConflict) {
		t.Errorf("got %v, want a conflict", err)
	}

	h.list(NamespaceDefault, &NamespaceIngress{Ports: []int{80, 443}})
	if got := fmt.Sprint(h.snap().IngressWarnings(j)); strings.Contains(got, "does not match") {
		t.Errorf("the warnings promise isolation: %s", got)
	}
}

func TestCheckRoutersParsesOtherJobsOnce(t *testing.T) {
	const routers = 400
	h := newTestStore(t).raise()
	h.job(tagJob("shop", "many", numbered(routers, "urlprefix-/%d")...))

	j := tcpRouter("bank", anyConnection, "entrypoints=web")
	if got := testing.AllocsPerRun(3, func() { _ = h.snap().CheckRouters(j) }); got > 2*routers {
		t.Errorf("a check allocates %v times", got)
	}
}
