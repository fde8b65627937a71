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
	return site(namespace, "tcp", tags...)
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

func TestTeamCannotTurnOffOperatorsRouter(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(site("shop", "site"))
	h.job(tcpRouter(NamespaceDefault, anyConnection, "tls=true"))
	routed := withRule("shop", "site", "Host(`shop.test`)")
	h.job(routed)

	if h.entries(NamespaceDefault, "tcp") == "" {
		t.Error("the operator's router is inactive")
	}
	if got := fmt.Sprint(h.snap().IngressWarnings(routed)); !strings.Contains(got, "without a host on port 443") {
		t.Errorf("the team's warnings are %s", got)
	}
	added := tcpRouter(NamespaceDefault, anyConnection, "entrypoints=web")
	if err := h.snap().CheckRouters(added); !errors.Is(err, ErrConflict) {
		t.Errorf("a new router on the team's port: got %v, want a conflict", err)
	}
}

func TestCheckRoutersParsesOtherJobsOnce(t *testing.T) {
	const routers = 400
	h := newTestStore(t).raise()
	h.job(site("shop", "many", numbered(routers, "urlprefix-/%d")...))

	j := tcpRouter("bank", anyConnection, "entrypoints=web")
	if got := testing.AllocsPerRun(3, func() { _ = h.snap().CheckRouters(j) }); got > 2*routers {
		t.Errorf("a check allocates %v times", got)
	}
}
