package sched

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestHealthReportsARouteThatIsNotServed(t *testing.T) {
	with := func(in *state.Ingress, tags ...string) healthWorld {
		w := newHealthWorld(t, 1, func(j *state.Job) {
			s := &j.TaskGroups[0].Services[0]
			s.Ingress, s.Tags = in, tags
		})
		w.allHealthy()
		w.wait(time.Minute)
		return w
	}
	reports := func(w healthWorld, reason string) {
		t.Helper()
		o := w.expect(reason, "service: web a route is not being served")
		if len(o.Problems) == 1 && !strings.Contains(o.Problems[0].Why, reason) {
			t.Errorf("got %q, want %q", o.Problems[0].Why, reason)
		}
	}
	reports(with(nil, "traefik.http.routers.a.tls.options=clientcerts"), `tls.options "clientcerts": not defined`)

	w := with(nil, "traefik.http.routers.a.entrypoints=lan")
	reports(w, "drover ingress entrypoint set lan --port 80,443 --allow private")
	w.must(state.ConfigureIngress{EntryPoint: &state.EntryPoint{Name: "lan", Ports: []int{443}}})
	w.expect("the entry point exists")

	w = with(&state.Ingress{Hosts: []string{"bank.example.com"}})
	w.expect("no other namespace owns the host")
	w.node("n1", func(n *state.Node) { n.Attributes = map[string]string{state.AttrNoIngress: "nginx has port 80"} })
	w.expect("a host process has port 80", "service: n1 ingress is not serving all routes")
	w.node("n1", func(n *state.Node) { n.Attributes = nil })
	w.must(state.PutNamespace{Namespace: &state.Namespace{Name: "bank",
		Ingress: &state.NamespaceIngress{Hosts: []string{"bank.example.com"}}}})
	reports(w, "bank.example.com belongs to namespace bank")

	w = with(&state.Ingress{Port: 22})
	w.node("n1", func(n *state.Node) { n.Attributes = map[string]string{state.AttrBusyPorts: "22/udp"} })
	w.expect("the host process has UDP only")
	w.node("n1", func(n *state.Node) { n.Attributes = map[string]string{state.AttrBusyPorts: "22/tcp"} })
	reports(w, "TCP port 22: a host process listens on the port on n1")
}

func TestIngressPortsAreNotDynamicPorts(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("n1", func(n *state.Node) {
		n.Resources.MinDynamicPort = 20000
		n.Resources.MaxDynamicPort = 20009
	})
	w.must(state.PutNamespace{Namespace: &state.Namespace{Name: "bank", Ingress: &state.NamespaceIngress{
		Ports: []int{20000, 20001, 20002, 20003, 20005, 20006, 20007, 20008, 20009}}}})
	w.register(job("web", func(j *state.Job) {
		g := &j.TaskGroups[0]
		g.Count = 1
		g.Networks = []state.Network{{Mode: state.NetworkHost, DynamicPorts: []state.Port{{Label: "x"}}}}
	}))
	w.converge()
	if got := w.latest("web.web[0]").Ports[0].HostPort; got != 20004 {
		t.Errorf("the dynamic port is %d, want 20004", got)
	}
}

func TestHealthReportsARouteWithoutAPort(t *testing.T) {
	w := newHealthWorld(t, 1, func(j *state.Job) {
		s := &j.TaskGroups[0].Services[0]
		s.PortLabel, s.Checks, s.Ingress = "", nil, nil
		s.Tags = []string{"traefik.http.routers.a.rule=Host(`a.internal`)"}
	})
	w.allHealthy()
	w.wait(time.Minute)
	w.expect("the image exposes no port", "service: web a route is not being served")
}
