package state

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/drover-io/drover/state/feature"
)

func TestWhichPortsAreClosed(t *testing.T) {
	const router, port = "traefik.http.routers.r.rule=Host(`a`)", "traefik.http.services.s.loadbalancer.server.port="
	network := Network{Mode: NetworkBridge, ReservedPorts: []Port{{Label: "static", Value: 80, To: 8080}},
		DynamicPorts: []Port{{Label: "http", To: 8080}, {Label: "twin", To: 8080}, {Label: "metrics", To: 9090}}}
	a := &Alloc{AllocGroup: &AllocGroup{Namespace: "shop", TaskGroup: "g"}, AllocNode: &AllocNode{}, Ports: []AllocPort{
		{Label: "static", HostPort: 80, To: 8080}, {Label: "http", HostPort: 20000, To: 8080},
		{Label: "twin", HostPort: 20001, To: 8080}, {Label: "metrics", HostPort: 20002, To: 9090},
	}}
	table := &NetTable{Isolation: &NetIsolation{
		ClosedPorts: &NetClosedPorts{Named: map[string][]string{"shop": {"api"}}},
	}}
	tagged := func(label string, tags ...string) Service { return Service{PortLabel: label, Tags: tags} }

	for name, c := range map[string]struct {
		service Service
		want    string
	}{
		"no route":           {tagged("http", "prometheus.enable=true"), ""},
		"disabled":           {tagged("http", router, "traefik.enable=false"), ""},
		"an ingress block":   {Service{PortLabel: "http", Ingress: &Ingress{}}, "http twin"},
		"a port number":      {Service{PortLabel: "9090", Ingress: &Ingress{}}, "metrics"},
		"a static port":      {tagged("static", router), "http twin"},
		"the default router": {tagged("metrics", "traefik.enable=${NOMAD_META_routed}"), "metrics"},
		"Fabio":              {tagged("metrics", "urlprefix-a/"), "metrics"},
		"a canary":           {Service{PortLabel: "metrics", CanaryTags: []string{router}}, "metrics"},
		"a port in a tag":    {tagged("", router, port+"9090"), "metrics"},
		"a variable":         {tagged("", router, port+"${NOMAD_HOST_PORT_metrics}"), "metrics"},
		"the image's port":   {tagged("", router), "http twin metrics"},
		"another's router":   {Service{Name: "API", PortLabel: "metrics"}, "metrics"},
	} {
		j := &Job{ClosesRoutedPorts: true, Meta: map[string]string{"routed": "true"},
			TaskGroups: []TaskGroup{{Name: "g", Networks: []Network{network}, Services: []Service{c.service}}}}

		var labels []string
		for _, p := range table.ClosedPorts(j, a, &Node{}) {
			labels = append(labels, p.Label)
		}
		if got := strings.Join(labels, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRoutedPortClosesWithNextVersion(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: feature.RoutedPorts - 1})
	h.must(RegisterNode{Node: nodeWithAddresses("192.0.2.1", "172.16.0.1")})
	web := func(count int) *Job {
		j := testJob("web", count)
		group(j).Networks = []Network{{Mode: NetworkBridge, AllowFrom: []string{AllowIngress},
			DynamicPorts: []Port{{Label: "http", To: 80}}}}
		group(j).Services = []Service{{Name: "web", PortLabel: "http", Provider: "nomad"}, {Name: "gate",
			Provider: "nomad", Tags: []string{"traefik.http.routers.r.service=Web@nomad"}, PortLabel: "81"}}
		return j
	}
	id := h.place(h.job(web(1)), 0, "n1", 20000).ID
	h.must(RaiseLevel{Term: testTerm, Level: feature.RoutedPorts})

	h.must(RegisterJob{Job: web(1)})
	h.must(RegisterJob{Job: web(2), Scales: true})
	if c := h.snap().NetIsolation().ClosedPorts; len(c.Pods) > 0 {
		t.Fatalf("after an unchanged apply and scaling: %+v", c)
	}

	h.must(RegisterJob{Job: web(3)})
	c := h.snap().NetIsolation().ClosedPorts
	if c == nil || len(c.Pods) != 1 || c.Pods[0].Ports[netip.MustParseAddrPort("192.0.2.1:20000")] != 80 {
		t.Fatalf("after a new version: %+v", c)
	}
	if got := c.Addresses[c.Pods[0].Node]; len(got) != 1 || got[0].String() != "172.16.0.1" {
		t.Errorf("the node's other addresses are %v", got)
	}
	if a := h.snap().Alloc(id); a.JobVersion != 2 || !a.IsToRun() {
		t.Errorf("the allocation was not updated in place: %+v", a)
	}
}
