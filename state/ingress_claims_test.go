package state

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// tagJob returns a job with a service of the same name that has the given tags.
func tagJob(namespace, id string, tags ...string) *Job {
	j := served(id, 2)
	j.Namespace = namespace
	j.TaskGroups[0].Services = []Service{{Name: id, Provider: "nomad", PortLabel: "da", Tags: tags}}
	return j
}

func withRule(namespace, id, rule string, more ...string) *Job {
	return tagJob(namespace, id, append(more, "traefik.http.routers.r.rule="+rule)...)
}

func withIngress(namespace, id string, in Ingress) *Job {
	j := tagJob(namespace, id)
	group(j).Services[0].Ingress = &in
	return j
}

func withHosts(namespace, id string, hosts ...string) *Job {
	return withIngress(namespace, id, Ingress{Hosts: hosts})
}

func withStatic(namespace, id string, port int) *Job {
	j := testJob(id, 1)
	j.Namespace = namespace
	group(j).Networks = []Network{{Mode: NetworkHost, ReservedPorts: []Port{{Label: "x", Value: port}}}}
	return j
}

func (h *testStore) wantOwners(name string, namespaces ...string) {
	h.t.Helper()
	if got := h.snap().HostOwners().Of(name).Namespaces; !slices.Equal(got, namespaces) {
		h.t.Errorf("%s belongs to %v, want %v", name, got, namespaces)
	}
}

// wantDenied expects an error that does not name the namespace bank.
func (h *testStore) wantDenied(j *Job, reason string) {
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
	h.job(withHosts("shop", "older", "shop.example.com"))
	h.job(withIngress("bank", "site", Ingress{Hosts: []string{"bank.example.com", "*.vault.example.com"},
		Path: "/app"}))
	h.job(withRule("bank", "named", "Host(`${NOMAD_JOB_ID}.example.com`) || HostRegexp(`^.+\\.pay\\.example\\.com$`)"))
	canary := tagJob("shop", "other")
	group(canary).Services[0].CanaryTags = []string{"traefik.http.routers.r.rule=Host(`bank.example.com`)"}
	for _, j := range []*Job{
		withHosts("shop", "older", "bank.example.com"),
		withIngress("shop", "other", Ingress{Hosts: []string{"BANK.example.com.:443"}, Path: "/app/login"}),
		withHosts("shop", "other", "a.vault.example.com"),
		withHosts("shop", "other", "named.example.com"),
		withHosts("shop", "other", "a.b.pay.example.com"),
		withRule("shop", "other", "Host(`shop.example.com`) || Host(`bank.example.com`)"),
		tagJob("shop", "other", "traefik.frontend.rule=Host:bank.example.com"),
		canary,
	} {
		h.wantDenied(j, "belongs to another namespace")
	}
	h.job(withIngress("bank", "api", Ingress{Hosts: []string{"bank.example.com"}, Path: "/api"}))
	h.job(withHosts("shop", "wide", "**.com", "*.example.com"))
	h.wantOwners("bank.example.com", "bank")
	h.wantOwners("new.example.com", "shop")
	h.wantOwners("example.com")

	// A router's default host does not cause a rejection.
	h.job(tagJob("bank", "web", "traefik.enable=true"))
	j := h.job(tagJob("shop", "web", "traefik.enable=true"))
	h.wantOwners("web", "bank")
	const reason = "web belongs to another namespace"
	if got := fmt.Sprint(h.snap().IngressWarnings(j)); !strings.Contains(got, reason) {
		t.Errorf("warnings: %s", got)
	}
	all := h.snap().Routing(nil, func(namespace string) bool { return namespace == "shop" }).List()
	i := slices.IndexFunc(all, func(r IngressRoute) bool { return r.Namespace == "shop" && r.ServiceName == "web" })
	if all[i].Why != reason || h.snap().IngressRoutes()[i].Why != "web belongs to namespace bank" {
		t.Errorf("the list shows %q to shop and %q to an operator", all[i].Why, h.snap().IngressRoutes()[i].Why)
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
	j := withRule("bank", "web", "Host(`${NOMAD_JOB_NAME}.${NOMAD_META_DOMAIN}`)", "${NOMAD_META_long}")
	j.Name = "site"
	j.Meta = map[string]string{"domain": "job.example", "long": strings.Repeat("a", MaxServiceValueBytes+1)}
	group(j).Meta = map[string]string{"domain": "group.example"}
	a := h.place(h.job(j), 0, "n1", 20000)
	h.wantOwners("site.group.example", "bank")
	want := []string{"${NOMAD_META_long}", "traefik.http.routers.r.rule=Host(`site.group.example`)"}
	if got := h.snap().tagsOf(&slices.Collect(h.snap().OffersOf(a))[0]); !slices.Equal(got, want) {
		t.Errorf("got the tags %q, want %q", got, want)
	}
}

func TestPublicSuffixCannotBeClaimed(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(withHosts("shop", "all", "*.co.uk", "*.com", "*.shop.uk"))
	h.wantOwners("bank.co.uk")
	h.wantOwners("bank.com")
	h.wantOwners("www.shop.uk", "shop")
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
		got := new(Routing).earlierRoutes(j, offers, current)
		if len(got) != want || want > 0 && got[0].Rule != "Host(`old.example`)" {
			t.Errorf("the deployment is %s: got %+v", status, got)
		}
	}
}

func TestHostIsReleased(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	old := h.place(h.job(withHosts("bank", "site", "a.example.com", "b.example.com")), 0, "n1", 20001)
	next := withHosts("bank", "site", "b.example.com")
	group(next).Tasks[0].Config = map[string]any{"command": "/bin/new"}
	h.job(next)
	h.wantDenied(withHosts("shop", "other", "a.example.com"), "belongs to another namespace")
	h.report(old, 1, ClientComplete)
	h.wantOwners("a.example.com")

	h.must(StopJob{Namespace: "bank", JobID: "site"})
	h.job(withHosts("shop", "wide", "*.example.com"))
	h.wantOwners("b.example.com", "bank")
	h.job(next)
	h.must(StopJob{Namespace: "bank", JobID: "site"})
	h.job(withHosts("shop", "other", "b.example.com"))
	h.wantOwners("b.example.com", "shop")
	h.wantDenied(next, "another namespace")

	h.job(withHosts("bank", "gone", "gone.example.org"))
	h.must(StopJob{Namespace: "bank", JobID: "gone", Purge: true})
	h.wantOwners("gone.example.org")
}

// TestHostsOfAllocations checks that a host with a per-allocation variable is claimed, if it is free, when the
// allocation is placed.
func TestHostsOfAllocations(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	const rule = "Host(`n${NOMAD_ALLOC_INDEX}.example.com`)"
	bank := h.job(withRule("bank", "site", rule))
	shop := h.job(withRule("shop", "other", rule))
	a := h.place(bank, 0, "n1", 20001)
	h.report(a, 1, ClientFailed)
	h.must(StopJob{Namespace: "bank", JobID: "site"})
	h.place(shop, 0, "n1", 20002)
	h.place(shop, 1, "n1", 20003)
	h.job(withRule("shop", "other", rule, "changed"))
	h.wantOwners("n0.example.com", "bank")
	h.wantOwners("n1.example.com", "shop")
}

func TestListedHosts(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(withHosts("shop", "squatter", "a.bank.example.com"))
	h.job(withIngress("shop", "port", Ingress{Port: 5432}))
	h.list("bank", &NamespaceIngress{Hosts: []string{"*.bank.example.com", "www.example.com"},
		Ports: []int{5432, 6000}})
	h.list("shop", &NamespaceIngress{Hosts: []string{"WWW.example.com"}})
	h.wantDenied(withHosts("shop", "other", "a.b.bank.example.com"), "belongs to another namespace")
	h.wantDenied(withStatic("shop", "other", 6000), "port 6000 belongs to another namespace")
	h.job(withHosts("bank", "site", "a.bank.example.com", "www.example.com"))
	h.job(withIngress("bank", "db", Ingress{Port: 5432}))
	h.job(withIngress("shop", "part", Ingress{Hosts: []string{"www.example.com"}, Path: "/shop"}))
	h.job(withHosts("shop", "squatter", "a.bank.example.com")) // it can still be updated
	h.wantOwners("www.example.com", "bank", "shop")
	if h.snap().hasClaimed("shop", "port", portName(5432)) {
		t.Error("the port is still routed to the job that had it before it was assigned")
	}
	h.list("bank", nil)
	h.wantOwners("a.bank.example.com", "bank")
	h.wantOwners("www.example.com", "shop")
}

// TestRoutesSurviveTheUpgrade checks that routes that receive requests at level 3 still do at level 4.
func TestRoutesSurviveTheUpgrade(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 3})
	h.must(RegisterNode{Node: testNode("n1")})
	part := withIngress("shop", "part", Ingress{Hosts: []string{"www.example.com"}, Path: "/shop"})
	for _, j := range []*Job{withHosts("bank", "site", "www.example.com", "bank.example.com"), part,
		withRule("blog", "tagged", "Host(`www.example.com`) && PathPrefix(`/blog`)"),
		withRule("late", "hidden", "Host(`bank.example.com`)"),
		withRule("tools", "status", "PathPrefix(`/status/of/everything`)"),
	} {
		h.job(j)
	}
	h.place(h.job(withIngress("shop", "grab", Ingress{Port: OverlayPort})), 0, "n1", 20001)
	h.wantOwners("www.example.com")
	h.raise()
	h.job(part)
	h.job(withHosts("bank", "new", "new.example.com"))
	h.wantOwners("www.example.com", "bank", "blog", "shop")
	h.wantOwners("bank.example.com", "bank")
	h.wantDenied(withRule("late", "more", "Host(`www.example.com`) && Path(`/x`)"), "belongs to another namespace")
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
		h.wantDenied(withIngress("shop", "grab", Ingress{Port: port}), "is reserved for the agents")
		h.wantDenied(withStatic("shop", "grab", port), "is reserved for the agents")
	}
	h.place(h.job(withIngress("bank", "db", Ingress{Port: 5432})), 0, "n1", 20001)
	named := func(j *Job) *Job {
		group(j).Networks[0].ReservedPorts[0].HostNetwork = "default"
		return j
	}
	h.job(named(withStatic("bank", "own", 6000)))
	h.wantDenied(named(withStatic("shop", "grab", 5432)), "another namespace")
	for _, port := range []int{5432, 6000, 20001} {
		h.wantDenied(withIngress("shop", "grab", Ingress{Port: port}), "another namespace")
	}

	early := h.job(withStatic("early", "web", 443))
	site := h.job(withHosts("bank", "site", "bank.example.com"))
	if got := fmt.Sprint(h.snap().IngressWarnings(site), h.snap().IngressWarnings(early)); !strings.Contains(got,
		"uses static port 443") || !strings.Contains(got, "replaces the ingress") {
		t.Errorf("warnings: %s", got)
	}
	h.wantDenied(withStatic("shop", "web", 80), "would intercept the ingress traffic of other namespaces")
	h.list("shop", &NamespaceIngress{Ports: []int{80, 53}})
	h.job(withStatic("shop", "web", 80))
	h.job(withStatic("shop", "dns", 53))
}

// TestServiceCannotExposeNodePorts checks that an allocation outside the host network cannot direct traffic to the
// node's ports.
func TestServiceCannotExposeNodePorts(t *testing.T) {
	h := newTestStore(t).raise()
	n := testNode("n1")
	n.HTTPAddr = "10.0.0.1:4646"
	h.must(RegisterNode{Node: n})
	alone := withRule("shop", "alone", "Host(`a.example.com`)")
	group(alone).Networks, group(alone).Services[0].PortLabel = []Network{{Mode: NetworkNone}}, "22"
	h.reportCheck(h.place(h.job(alone), 0, "n1"), 1, TaskRunning, "")
	v, _ := h.snap().NetService(h.snap().ServiceName("shop", "alone"), nil)
	if e := v.Endpoints[0]; e.Port != 0 || e.Listen != 0 || v.Routes[0].Closed() == "" {
		t.Errorf("the service resolves to the node: %+v", v)
	}
	h.place(h.job(withRule("shop", "api", "Host(`b.example.com`)",
		"traefik.http.services.s.loadbalancer.server.port=4646")), 0, "n1", 20001)
	if v, _ = h.snap().NetService(h.snap().ServiceName("shop", "api"), nil); v.Routes[0].Closed() == "" {
		t.Errorf("the route targets the agent: %+v", v.Routes)
	}
}

// TestBorrowedMiddlewares checks that a caller who cannot see the default namespace does not see its credentials, but
// is warned about middlewares there that reject requests.
func TestBorrowedMiddlewares(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(tagJob("default", "tools", "traefik.http.middlewares.auth.basicauth.users=ann:secret",
		"traefik.http.middlewares.sso.plugin.oidc.provider=http://sso"))
	j := h.job(withRule("shop", "web", "Host(`a.example.com`)", "traefik.http.routers.r.middlewares=auth,sso"))
	seen := h.snap().Routing(h.snap().Lent(), func(namespace string) bool { return namespace == "shop" }).List()
	if bytes.Contains(marshal(seen), []byte("secret")) ||
		!bytes.Contains(marshal(h.snap().IngressRoutes()), []byte("secret")) {
		t.Errorf("shop sees %s", marshal(seen))
	}
	if got := fmt.Sprint(h.snap().IngressWarnings(j)); !strings.Contains(got, "plugin is not supported") {
		t.Errorf("warnings: %s", got)
	}
}
