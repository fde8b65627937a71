package state

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// site is a job whose service has its name and some tags.
func site(namespace, id string, tags ...string) *Job {
	j := served(id, 2)
	j.Namespace = namespace
	j.TaskGroups[0].Services = []Service{{Name: id, Provider: "nomad", PortLabel: "da", Tags: tags}}
	return j
}

func ruled(namespace, id, rule string, more ...string) *Job {
	return site(namespace, id, append(more, "traefik.http.routers.r.rule="+rule)...)
}

func blocked(namespace, id string, in Ingress) *Job {
	j := site(namespace, id)
	group(j).Services[0].Ingress = &in
	return j
}

func hosted(namespace, id string, hosts ...string) *Job {
	return blocked(namespace, id, Ingress{Hosts: hosts})
}

func withStatic(namespace, id string, port int) *Job {
	j := testJob(id, 1)
	j.Namespace = namespace
	group(j).Networks = []Network{{Mode: NetworkHost, ReservedPorts: []Port{{Label: "x", Value: port}}}}
	return j
}

func (h *testStore) owns(name string, namespaces ...string) {
	h.t.Helper()
	if got := h.snap().HostOwners().Of(name).Namespaces; !slices.Equal(got, namespaces) {
		h.t.Errorf("%s belongs to %v, want %v", name, got, namespaces)
	}
}

// denies expects a refusal that does not name the namespace bank.
func (h *testStore) denies(j *Job, reason string) {
	h.t.Helper()
	err, _ := h.try(RegisterJob{Job: j}).(error)
	if !errors.Is(err, ErrConflict) || !strings.Contains(err.Error(), reason) || strings.Contains(err.Error(), `"bank"`) {
		h.t.Errorf("%+v: got %v, want %s", group(j).Services, err, reason)
	}
}

func (h *testStore) list(namespace string, in *NamespaceIngress) {
	h.t.Helper()
	h.must(PutNamespace{Namespace: &Namespace{Name: namespace, Ingress: in}})
}

func TestFirstClaimOwnsHost(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(hosted("shop", "older", "shop.example.com"))
	h.job(blocked("bank", "site", Ingress{Hosts: []string{"bank.example.com", "*.vault.example.com"}, Path: "/app"}))
	h.job(ruled("bank", "named", "Host(`${NOMAD_JOB_ID}.example.com`) || HostRegexp(`^.+\\.pay\\.example\\.com$`)"))
	canary := site("shop", "other")
	group(canary).Services[0].CanaryTags = []string{"traefik.http.routers.r.rule=Host(`bank.example.com`)"}
	for _, j := range []*Job{
		hosted("shop", "older", "bank.example.com"),
		blocked("shop", "other", Ingress{Hosts: []string{"BANK.example.com.:443"}, Path: "/app/login"}),
		hosted("shop", "other", "a.vault.example.com"),
		hosted("shop", "other", "named.example.com"),
		hosted("shop", "other", "a.b.pay.example.com"),
		ruled("shop", "other", "Host(`shop.example.com`) || Host(`bank.example.com`)"),
		site("shop", "other", "traefik.frontend.rule=Host:bank.example.com"),
		canary,
	} {
		h.denies(j, "belongs to another namespace")
	}
	h.job(blocked("bank", "api", Ingress{Hosts: []string{"bank.example.com"}, Path: "/api"}))
	h.job(hosted("shop", "wide", "**.com", "*.example.com"))
	h.owns("bank.example.com", "bank")
	h.owns("new.example.com", "shop")
	h.owns("example.com")

	// The default host of a router is not worth a refusal.
	h.job(site("bank", "web", "traefik.enable=true"))
	j := h.job(site("shop", "web", "traefik.enable=true"))
	h.owns("web", "bank")
	const reason = "web belongs to another namespace"
	if got := fmt.Sprint(h.snap().IngressWarnings(j)); !strings.Contains(got, reason) {
		t.Errorf("warnings: %s", got)
	}
	all := h.snap().Routing(nil, func(namespace string) bool { return namespace == "shop" }).List()
	i := slices.IndexFunc(all, func(r IngressRoute) bool { return r.Namespace == "shop" && r.ServiceName == "web" })
	if all[i].Why != reason || h.snap().IngressRoutes()[i].Why != "web belongs to namespace bank" {
		t.Errorf("the list says %q to shop, and %q to an operator", all[i].Why, h.snap().IngressRoutes()[i].Why)
	}

	var file bytes.Buffer
	if err := h.snap().Save(&file); err != nil {
		t.Fatal(err)
	}
	restored, err := ReadSnapshot(&file)
	if err != nil || restored.HostOwners().Digest != h.snap().HostOwners().Digest {
		t.Errorf("the owners differ after a restore: %v", err)
	}
}

func TestTagsKnowJobNameAndMeta(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	j := ruled("bank", "web", "Host(`${NOMAD_JOB_NAME}.${NOMAD_META_DOMAIN}`)", "${NOMAD_META_long}")
	j.Name = "site"
	j.Meta = map[string]string{"domain": "job.example", "long": strings.Repeat("a", maxTagValueBytes+1)}
	group(j).Meta = map[string]string{"domain": "group.example"}
	a := h.place(h.job(j), 0, "n1", 20000)
	h.owns("site.group.example", "bank")
	want := []string{"${NOMAD_META_long}", "traefik.http.routers.r.rule=Host(`site.group.example`)"}
	if got := h.snap().tagsOf(&slices.Collect(h.snap().OffersOf(a))[0]); !slices.Equal(got, want) {
		t.Errorf("got the tags %q, want %q", got, want)
	}
}

func TestRegistryCannotBeClaimed(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(hosted("shop", "all", "*.co.uk", "*.com", "*.shop.uk"))
	h.owns("bank.co.uk")
	h.owns("bank.com")
	h.owns("www.shop.uk", "shop")
}

func TestListedHostIsOnlyAName(t *testing.T) {
	for _, host := range []string{"http://a.example", "a.example:80"} {
		n := Namespace{Name: "shop", Ingress: &NamespaceIngress{Hosts: []string{host}}}
		if n.Validate() == nil {
			t.Errorf("%s is accepted", host)
		}
	}
}

func TestMalformedGuardClosesRoute(t *testing.T) {
	for _, tag := range []string{"traefik.http.routers.a.middlewares: x", "traefik.http.routers.a.middlewares x"} {
		routes, _ := TaggedRoutes("shop", []string{"traefik.http.routers.a.rule = Host(`a.example`)", tag})
		if len(routes) != 1 || routes[0].Closed() == "" {
			t.Errorf("%s: got %+v, want a closed route", tag, routes)
		}
	}
}

func TestOldHostServesDuringDeployment(t *testing.T) {
	j := &Job{ID: "web", Version: 1, Rollout: &Rollout{Status: RolloutRunning}}
	old := &Alloc{AllocGroup: &AllocGroup{JobID: "web"}}
	in := &Ingress{Hosts: []string{"old.example", "both.example"}}
	offers := []Offer{{Alloc: old, Service: &Service{Ingress: in}}}
	current := []serviceRoute{{Route: Route{Rule: "Host(`both.example`)"}}}
	for status, want := range map[string]int{RolloutRunning: 1, RolloutFailed: 1, RolloutSuccessful: 0} {
		j.Rollout.Status = status
		got := earlierRoutes(j, offers, current)
		if len(got) != want || want > 0 && got[0].Rule != "Host(`old.example`)" {
			t.Errorf("the deployment is %s: got %+v", status, got)
		}
	}
}

func TestHostIsReleased(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	old := h.place(h.job(hosted("bank", "site", "a.example.com", "b.example.com")), 0, "n1", 20001)
	next := hosted("bank", "site", "b.example.com")
	group(next).Tasks[0].Config = map[string]any{"command": "/bin/new"}
	h.job(next)
	h.denies(hosted("shop", "other", "a.example.com"), "belongs to another namespace")
	h.report(old, 1, ClientComplete)
	h.owns("a.example.com")

	h.must(StopJob{Namespace: "bank", JobID: "site"})
	h.job(hosted("shop", "wide", "*.example.com"))
	h.owns("b.example.com", "bank")
	h.job(next)
	h.must(StopJob{Namespace: "bank", JobID: "site"})
	h.job(hosted("shop", "other", "b.example.com"))
	h.owns("b.example.com", "shop")
	h.denies(next, "another namespace")

	h.job(hosted("bank", "gone", "gone.example.org"))
	h.must(StopJob{Namespace: "bank", JobID: "gone", Purge: true})
	h.owns("gone.example.org")
}

// TestHostsOfAllocations: a host with a variable of the allocation is claimed when that is placed, if it is free.
func TestHostsOfAllocations(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	const rule = "Host(`n${NOMAD_ALLOC_INDEX}.example.com`)"
	bank := h.job(ruled("bank", "site", rule))
	shop := h.job(ruled("shop", "other", rule))
	a := h.place(bank, 0, "n1", 20001)
	h.report(a, 1, ClientFailed)
	h.must(StopJob{Namespace: "bank", JobID: "site"})
	h.place(shop, 0, "n1", 20002)
	h.place(shop, 1, "n1", 20003)
	h.job(ruled("shop", "other", rule, "changed"))
	h.owns("n0.example.com", "bank")
	h.owns("n1.example.com", "shop")
}

func TestListedHosts(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(hosted("shop", "squatter", "a.bank.example.com"))
	h.job(blocked("shop", "port", Ingress{Port: 5432}))
	h.list("bank", &NamespaceIngress{Hosts: []string{"*.bank.example.com", "www.example.com"},
		Ports: []int{5432, 6000}})
	h.list("shop", &NamespaceIngress{Hosts: []string{"WWW.example.com"}})
	h.denies(hosted("shop", "other", "a.b.bank.example.com"), "belongs to another namespace")
	h.denies(withStatic("shop", "other", 6000), "port 6000 belongs to another namespace")
	h.job(hosted("bank", "site", "a.bank.example.com", "www.example.com"))
	h.job(blocked("bank", "db", Ingress{Port: 5432}))
	h.job(blocked("shop", "part", Ingress{Hosts: []string{"www.example.com"}, Path: "/shop"}))
	h.job(hosted("shop", "squatter", "a.bank.example.com")) // it can still be updated
	h.owns("www.example.com", "bank", "shop")
	if h.snap().hasClaimed("shop", "port", portName(5432)) {
		t.Error("the port still leads to the job that had it before it was listed")
	}
	h.list("bank", nil)
	h.owns("a.bank.example.com", "bank")
	h.owns("www.example.com", "shop")
}

// TestRoutesSurviveTheUpgrade: what got requests at level 3 gets them at level 4.
func TestRoutesSurviveTheUpgrade(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 3})
	h.must(RegisterNode{Node: testNode("n1")})
	part := blocked("shop", "part", Ingress{Hosts: []string{"www.example.com"}, Path: "/shop"})
	for _, j := range []*Job{hosted("bank", "site", "www.example.com", "bank.example.com"), part,
		ruled("blog", "tagged", "Host(`www.example.com`) && PathPrefix(`/blog`)"),
		ruled("late", "hidden", "Host(`bank.example.com`)"),
		ruled("tools", "status", "PathPrefix(`/status/of/everything`)"),
	} {
		h.job(j)
	}
	h.place(h.job(blocked("shop", "grab", Ingress{Port: OverlayPort})), 0, "n1", 20001)
	h.owns("www.example.com")
	h.raise()
	h.job(part)
	h.job(hosted("bank", "new", "new.example.com"))
	h.owns("www.example.com", "bank", "blog", "shop")
	h.owns("bank.example.com", "bank")
	h.denies(ruled("late", "more", "Host(`www.example.com`) && Path(`/x`)"), "belongs to another namespace")
	status, _ := h.snap().NetService(h.snap().ServiceName("tools", "status"), nil)
	r, owners := status.Routes[0], h.snap().HostOwners()
	if !owners.Of("bank.example.com").Admits("tools", &r) || owners.Of("new.example.com").Admits("tools", &r) {
		t.Error("a rule without a host must keep the hosts that it had, and gain none")
	}
	r.Priority++
	if owners.Of("bank.example.com").Admits("tools", &r) {
		t.Error("a rule with a higher priority than before the upgrade is admitted")
	}
	if grab, _ := h.snap().NetService(h.snap().ServiceName("shop", "grab"), nil); len(grab.TCP) > 0 {
		t.Errorf("a port of the agents is redirected: %v", grab.TCP)
	}
}

func TestPortsHaveOwners(t *testing.T) {
	h := newTestStore(t).raise()
	n := testNode("n1")
	n.HTTPAddr = "10.0.0.1:14646"
	n.Attributes = map[string]string{AttrAgentPorts: "14647,14648"}
	h.must(RegisterNode{Node: n})
	for _, port := range []int{14646, 14647, 14648, OverlayPort, EncryptedOverlayPort, dnsPort} {
		h.denies(blocked("shop", "grab", Ingress{Port: port}), "belongs to the agents")
		h.denies(withStatic("shop", "grab", port), "belongs to the agents")
	}
	h.place(h.job(blocked("bank", "db", Ingress{Port: 5432})), 0, "n1", 20001)
	named := func(j *Job) *Job {
		group(j).Networks[0].ReservedPorts[0].HostNetwork = "default"
		return j
	}
	h.job(named(withStatic("bank", "own", 6000)))
	h.denies(named(withStatic("shop", "grab", 5432)), "another namespace")
	for _, port := range []int{5432, 6000, 20001} {
		h.denies(blocked("shop", "grab", Ingress{Port: port}), "another namespace")
	}

	early := h.job(withStatic("early", "web", 443))
	site := h.job(hosted("bank", "site", "bank.example.com"))
	if got := fmt.Sprint(h.snap().IngressWarnings(site), h.snap().IngressWarnings(early)); !strings.Contains(got,
		"has static port 443") || !strings.Contains(got, "replaces the ingress") {
		t.Errorf("warnings: %s", got)
	}
	h.denies(withStatic("shop", "web", 80), "would take the ingress traffic of other namespaces")
	h.list("shop", &NamespaceIngress{Ports: []int{80, 53}})
	h.job(withStatic("shop", "web", 80))
	h.job(withStatic("shop", "dns", 53))
}

// TestServiceCannotStandForTheNode: an allocation without the node's network makes nobody connect to the node's ports.
func TestServiceCannotStandForTheNode(t *testing.T) {
	h := newTestStore(t).raise()
	n := testNode("n1")
	n.HTTPAddr = "10.0.0.1:4646"
	h.must(RegisterNode{Node: n})
	alone := ruled("shop", "alone", "Host(`a.example.com`)")
	group(alone).Networks, group(alone).Services[0].PortLabel = []Network{{Mode: NetworkNone}}, "22"
	h.says(h.place(h.job(alone), 0, "n1"), 1, TaskRunning, "")
	v, _ := h.snap().NetService(h.snap().ServiceName("shop", "alone"), nil)
	if e := v.Endpoints[0]; e.Port != 0 || e.Listen != 0 || v.Routes[0].Closed() == "" {
		t.Errorf("the service leads to the node: %+v", v)
	}
	h.place(h.job(ruled("shop", "api", "Host(`b.example.com`)",
		"traefik.http.services.s.loadbalancer.server.port=4646")), 0, "n1", 20001)
	if v, _ = h.snap().NetService(h.snap().ServiceName("shop", "api"), nil); v.Routes[0].Closed() == "" {
		t.Errorf("the route leads to the agent: %+v", v.Routes)
	}
}

// TestBorrowedMiddlewares: a reader who cannot see the namespace default does not see its credentials either, and is
// warned of what closes the route there.
func TestBorrowedMiddlewares(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(site("default", "tools", "traefik.http.middlewares.auth.basicauth.users=ann:secret",
		"traefik.http.middlewares.sso.forwardauth.address=http://sso"))
	j := h.job(ruled("shop", "web", "Host(`a.example.com`)", "traefik.http.routers.r.middlewares=auth,sso"))
	seen := h.snap().Routing(h.snap().Lent(), func(namespace string) bool { return namespace == "shop" }).List()
	if bytes.Contains(marshal(seen), []byte("secret")) ||
		!bytes.Contains(marshal(h.snap().IngressRoutes()), []byte("secret")) {
		t.Errorf("shop sees %s", marshal(seen))
	}
	if got := fmt.Sprint(h.snap().IngressWarnings(j)); !strings.Contains(got, "forwardauth is not supported") {
		t.Errorf("warnings: %s", got)
	}
}
