package state

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// routeTargets returns the current rules of the service "shop", each with its endpoints.
func (h *testStore) routeTargets() string {
	v, _ := h.snap().NetService(h.snap().ServiceName("default", "shop"), h.snap().Lent())
	var out []string
	for _, r := range v.Routes {
		line := r.Entry + " " + r.Rule
		if len(r.Middlewares) > 0 {
			line += " on"
		}
		for _, e := range v.Endpoints {
			if r.Tags == "" || strings.Contains("\n"+e.Tags+"\n", "\n"+r.Tags+"\n") {
				line += fmt.Sprint(" ", cmp.Or(r.Port, e.Port))
			}
		}
		out = append(out, strings.TrimSpace(line))
	}
	return strings.Join(out, "\n")
}

// TestRoutesFollowAllocs checks that tags route to the allocations that have them.
func TestRoutesFollowAllocs(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
	h.node("n1")
	j := served("shop", 3)
	s := &j.TaskGroups[0].Services[0]
	s.Checks = nil
	s.Tags = []string{"traefik.http.routers.a.rule=Host(`a.example`)",
		"traefik.http.routers.b.rule=Host(`${NOMAD_ALLOC_INDEX}.b`)",
		"traefik.http.services.a.loadbalancer.server.port=${NOMAD_HOST_PORT_da}"}
	s.Ingress = &Ingress{Hosts: []string{"c.example"}}
	j = h.job(j)
	if got, want := h.routeTargets(), "Host(`c.example`)"; got != want {
		t.Errorf("without allocations: got %s, want %s", got, want)
	}
	for i := range 2 {
		h.reportCheck(h.place(j, i, "n1", 20001+i), 1, TaskRunning, "")
	}
	want := "Host(`c.example`) 20001 20002\nHost(`a.example`) 20001 20002\nHost(`0.b`) 20001\nHost(`1.b`) 20002"
	if got := h.routeTargets(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	next := served("shop", 3)
	next.TaskGroups[0].Tasks[0].Config = map[string]any{"command": "/bin/new"}
	next.TaskGroups[0].Services[0].Checks = nil
	next.TaskGroups[0].Services[0].Tags = []string{"traefik.http.routers.a.rule=Host(`a.example`)",
		"traefik.http.routers.a.middlewares=x", "traefik.http.middlewares.x.compress=true"}
	h.reportCheck(h.place(h.job(next), 2, "n1", 20003), 1, TaskRunning, "")
	want = "Host(`a.example`) on 20001 20002 20003\nHost(`0.b`) 20001\nHost(`1.b`) 20002"
	if got := h.routeTargets(); got != want {
		t.Errorf("during a rollout the newest version must define the route: got\n%s\nwant\n%s", got, want)
	}
}

// TestIngressRoutes checks that the longest path wins, and that an explicit host takes precedence.
func TestIngressRoutes(t *testing.T) {
	for _, c := range []struct {
		in   Ingress
		want string
	}{
		{Ingress{}, "PathPrefix(`/`) 1"},
		{Ingress{Path: "/api/"}, "(Path(`/api`) || PathPrefix(`/api/`)) 1"},
		{Ingress{Hosts: []string{"a.example", "*.b.example"}}, "Host(`a.example`) 17; Host(`*.b.example`) 2"},
		{Ingress{Hosts: []string{"a.example"}, Path: "/api", TLS: TLSOff},
			"http Host(`a.example`) && (Path(`/api`) || PathPrefix(`/api/`)) 58"},
		{Ingress{Hosts: []string{"a.example"}, Redirect: true},
			"https Host(`a.example`) 17; http Host(`a.example`) 17"},
		{Ingress{Port: 5432}, ""},
	} {
		var out []string
		for _, r := range c.in.routes(1) {
			out = append(out, strings.TrimSpace(fmt.Sprint(r.Entry, " ", r.Rule, " ", r.Priority)))
		}
		if got := strings.Join(out, "; "); got != c.want {
			t.Errorf("%+v: got %s, want %s", c.in, got, c.want)
		}
	}
}

// TestRouteConflicts checks that a route of another job is rejected with an error that names that job.
func TestRouteConflicts(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
	with := func(id string, in Ingress) *Job {
		j := served(id, 1)
		j.TaskGroups[0].Services[0].Name, j.TaskGroups[0].Services[0].Ingress = id, &in
		return j
	}
	h.job(with("shop", Ingress{Hosts: []string{"Shop.example.com"}, Path: "/api"}))
	h.job(with("shop", Ingress{Hosts: []string{"shop.example.com"}, Path: "/api"}))
	h.job(with("site", Ingress{Hosts: []string{"shop.example.com"}}))
	h.job(with("db", Ingress{Port: 5432}))
	for what, in := range map[string]Ingress{
		`ingress: shop.example.com/api is already used by job "shop" in namespace "default"`: {
			Hosts: []string{"a.example", "shop.example.com."}, Path: "/api/"},
		`ingress: port 5432 is already used by job "db" in namespace "default"`: {Port: 5432},
	} {
		other := with("other", in)
		err, _ := h.try(RegisterJob{Job: other}).(error)
		if !errors.Is(err, ErrConflict) || !strings.Contains(err.Error(), what) {
			t.Errorf("%+v: got %v, want %s", in, err, what)
		}
	}
	h.must(StopJob{Namespace: "default", JobID: "db"})
	h.job(with("db2", Ingress{Port: 5432}))
	// the job was stopped, and another one has the host now
	h.mustFail(RegisterJob{Job: with("db", Ingress{Port: 5432})}, ErrConflict)
}

// IngressRoutes returns all routes, sorted by namespace and service. A service whose tags define no valid route is
// listed with an empty rule.
func (s *Snapshot) IngressRoutes() (out []IngressRoute) { return s.Routing(s.Lent(), nil).List() }
