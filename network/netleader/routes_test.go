package netleader

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/state"
)

// routingFixture connects a state store, a server's Table, and a node's proxy that receives the updates.
type routingFixture struct {
	t      *testing.T
	store  *state.Store
	server *Table
	node   *state.NetTable
	proxy  *proxy.Proxy
	addr   string
}

func newRoutingFixture(t *testing.T) *routingFixture {
	p, err := proxy.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- p.Serve(ctx, ctx, l, state.EntryHTTP) }()
	t.Cleanup(func() { cancel(); <-done })
	r := &routingFixture{t: t, store: state.NewStore(), server: New(), node: &state.NetTable{}, proxy: p,
		addr: l.Addr().String()}
	r.apply(state.InitCluster{ClusterID: "c", Time: 1})
	r.apply(state.Lead{NodeID: "s1", Time: 2})
	r.apply(state.RaiseLevel{Term: 1, Level: state.MaxLevel})
	return r
}

func (r *routingFixture) apply(cmd state.Command) {
	r.t.Helper()
	if err, failed := r.store.ApplyCommand(r.store.Snapshot().Index()+1, 1, cmd).(error); failed {
		r.t.Fatal(err)
	}
	r.server.Update(r.store.Snapshot())
	encode, _, _ := r.server.Poll(&api.NetworkRequest{Since: r.node.Index, Digest: r.node.Digest,
		RestartDigest: new(r.node.RestartDigest()), ImpairedDigest: new(r.node.ImpairedDigest())})
	if encode == nil {
		return
	}
	data, err := encode()
	var u state.NetUpdate
	if err != nil || json.NewDecoder(flate.NewReader(bytes.NewReader(data))).Decode(&u) != nil {
		r.t.Fatalf("read the update: %v", err)
	}
	var agrees bool
	if r.node, agrees = r.node.With(&u); !agrees || r.node.RestartDigest() != u.RestartDigest {
		r.t.Fatal("a node's table differs from the server's")
	}
	if err := r.proxy.Set(r.node); err != nil {
		r.t.Fatal(err)
	}
}

// run registers a job with one service whose router has the given options.
func (r *routingFixture) run(namespace, name string, options ...string) {
	r.t.Helper()
	s := state.Service{Name: name, Provider: "nomad"}
	for _, option := range options {
		s.Tags = append(s.Tags, "traefik.http.routers.r."+option)
	}
	r.runService(namespace, s)
}

func (r *routingFixture) runService(namespace string, s state.Service) {
	r.t.Helper()
	name := s.Name
	r.apply(state.RegisterJob{Job: &state.Job{Namespace: namespace, ID: name, Name: name, Type: state.JobTypeService,
		Priority: 50, TaskGroups: []state.TaskGroup{{Name: "g", Count: 1, Services: []state.Service{s},
			Tasks: []state.Task{{Name: "t", Driver: "exec", Resources: state.Resources{CPU: 1, MemoryMB: 10}}}}}}})
}

// expect checks the proxy's response. No service has an allocation, so the error names the service that was chosen.
func (r *routingFixture) expect(host, path, want string) {
	r.t.Helper()
	q, _ := http.NewRequestWithContext(r.t.Context(), http.MethodGet, "http://"+r.addr+path, nil)
	q.Host, q.Close = host, true
	resp, err := http.DefaultTransport.RoundTrip(q)
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); !strings.Contains(string(body), want) {
		r.t.Errorf("%s%s: got %s, want %s", host, path, body, want)
	}
}

func TestNoRuleTakesTheHostOfAnotherNamespace(t *testing.T) {
	r := newRoutingFixture(t)
	r.run("bank", "teller", "rule=Host(`bank.example.com`) && PathPrefix(`/app`)")
	for _, rule := range []string{
		"PathPrefix(`/`)", "Host(`*.example.com`)", "Host(`**.com`)", "HostRegexp(`.*`)", "!Host(`x`)",
		"Host(`a.example.com`) || Method(`GET`)", "HostRegexp(`^(a|bank)\\.example\\.com$`)",
	} {
		r.run("shop", "greedy", "rule="+rule, "priority=1000")
		for _, host := range []string{"bank.example.com", "BANK.example.com.", "bank.example.com:80"} {
			r.expect(host, "/app", "teller")
			r.expect(host, "/.well-known/acme-challenge/x", "no route")
		}
		r.expect("a.example.com", "/app", "greedy")
	}
	r.apply(state.StopJob{Namespace: "bank", JobID: "teller"})
	r.expect("bank.example.com", "/app", maintenance)
	r.expect("bank.example.com", "/", "no route")
	r.apply(state.StopJob{Namespace: "bank", JobID: "teller", Purge: true})
	r.expect("bank.example.com", "/app", "greedy")
	r.apply(state.PutNamespace{Namespace: &state.Namespace{Name: "bank",
		Ingress: &state.NamespaceIngress{Hosts: []string{"*.example.com"}}}})
	r.expect("bank.example.com", "/app", "no route")
}

func TestRouterNamesAnotherService(t *testing.T) {
	r := newRoutingFixture(t)
	r.run("bank", "orders")
	r.run("shop", "front", "rule=Host(`a.example.com`)", "service=orders@nomad")
	r.expect("a.example.com", "/", "500")
	r.run("shop", "orders")
	r.expect("a.example.com", "/", "orders")
	r.run("shop", "front", "rule=Host(`b.example.com`)", "service=orders@nomad")
	r.expect("a.example.com", "/", "no route")
	r.expect("b.example.com", "/", "orders")
	r.apply(state.StopJob{Namespace: "shop", JobID: "orders"})
	r.expect("b.example.com", "/", "500")
	r.run("shop", "orders")
	r.apply(state.StopJob{Namespace: "shop", JobID: "front", Purge: true})
	r.expect("b.example.com", "/", "no route")
}

// TestRoutesFollowStoredConfiguration changes only the configuration and the services that it names.
func TestRoutesFollowStoredConfiguration(t *testing.T) {
	r := newRoutingFixture(t)
	put := func(option, value string) {
		r.apply(state.PutTraefikConfig{Config: state.TraefikConfig{Name: "dynamic.yml",
			Middlewares: state.TraefikDefinitions{"guard": {option: value}}}})
	}
	r.run("shop", "web", "rule=Host(`a.example.com`)", "middlewares=guard@file")
	r.expect("a.example.com", "/", "drover ingress config put")
	put("ipallowlist.sourcerange", "192.0.2.0/24")
	r.expect("a.example.com", "/", "403")
	put("ipallowlist.sourcerange", "127.0.0.1")
	r.expect("a.example.com", "/", `service "web" is ready`)
	put("forwardauth.address", "http://auth.service.consul:9091/")
	r.expect("a.example.com", "/", `has no service "auth"`)
	r.run("shop", "auth")
	r.expect("a.example.com", "/", `namespace "default" has no service "auth"`)
	r.run("default", "auth")
	r.expect("a.example.com", "/", "the authentication server is not available")
	r.apply(state.DeleteTraefikConfig{Name: "dynamic.yml"})
	r.expect("a.example.com", "/", "drover ingress config put")
}

func TestCatchAllRouterFollowsOtherNamespaces(t *testing.T) {
	r := newRoutingFixture(t)
	expect := func(want int) {
		t.Helper()
		if got := r.node.Service(state.ServiceKey{Namespace: "shop", Name: "all"}).Routes; len(got) != want {
			t.Errorf("got the routes %+v, want %d", got, want)
		}
	}

	r.runService("shop", state.Service{Name: "all", Provider: "nomad", Tags: []string{"urlprefix-:80 proto=tcp"}})
	expect(1)
	r.run("bank", "site", "rule=Host(`bank.test`)")
	expect(0)
	r.apply(state.StopJob{Namespace: "bank", JobID: "site", Purge: true})
	expect(1)
	r.apply(state.PutNamespace{Namespace: &state.Namespace{Name: "shop", Capabilities: state.RestrictedCapabilities()}})
	expect(0)
}

func TestIsolationReachesNodes(t *testing.T) {
	r := newRoutingFixture(t)
	for _, want := range []bool{true, false} {
		r.apply(state.PutNamespace{Namespace: &state.Namespace{Name: "bank", Isolated: want}})
		if _, got := r.node.Isolation.Pods["bank"]; got != want {
			t.Errorf("isolated: got %t, want %t", got, want)
		}
	}
}

func TestClosedPortsReachNodes(t *testing.T) {
	r := newRoutingFixture(t)
	r.apply(state.RegisterJob{Job: &state.Job{Namespace: "default", ID: "api", Name: "api", Type: state.JobTypeService,
		Priority: 50, TaskGroups: []state.TaskGroup{{
			Name: "g", Count: 1, Networks: []state.Network{{DynamicPorts: []state.Port{{Label: "http"}}}},
			Services: []state.Service{{Name: "api", Provider: "nomad", PortLabel: "http"}},
			Tasks:    []state.Task{{Name: "t", Driver: "exec", Resources: state.Resources{CPU: 1, MemoryMB: 10}}},
		}}}})
	r.run("default", "gate", "service=api")

	if c := r.node.Isolation.ClosedPorts; c == nil || len(c.Named["default"]) != 1 {
		t.Errorf("got %+v", c)
	}
}
