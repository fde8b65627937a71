package nettable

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
	"github.com/drover-io/drover/network/proxy"
	"github.com/drover-io/drover/state"
)

// routed is a state, a server's table that follows it, and a node's proxy that is told of the changes.
type routed struct {
	t      *testing.T
	store  *state.Store
	server *Table
	node   *state.NetTable
	proxy  *proxy.Proxy
	addr   string
}

func newRouted(t *testing.T) *routed {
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
	r := &routed{t: t, store: state.NewStore(), server: NewNetTable(), node: &state.NetTable{}, proxy: p,
		addr: l.Addr().String()}
	r.apply(state.InitCluster{ClusterID: "c", Time: 1})
	r.apply(state.Lead{NodeID: "s1", Time: 2})
	r.apply(state.RaiseLevel{Term: 1, Level: state.MaxLevel})
	return r
}

func (r *routed) apply(cmd state.Command) {
	r.t.Helper()
	if err, failed := r.store.ApplyCommand(r.store.Snapshot().Index()+1, 1, cmd).(error); failed {
		r.t.Fatal(err)
	}
	r.server.Update(r.store.Snapshot())
	answer, _, _ := r.server.Poll(&api.NetworkRequest{Since: r.node.Index, Digest: r.node.Digest,
		RestartDigest: new(r.node.RestartDigest())})
	if answer == nil {
		return
	}
	data, err := answer()
	var u state.NetUpdate
	if err != nil || json.NewDecoder(flate.NewReader(bytes.NewReader(data))).Decode(&u) != nil {
		r.t.Fatalf("read the update: %v", err)
	}
	old := u
	old.Owners = nil // as an agent of level 3 reads it
	_, oldAgrees := r.node.With(&old)
	if r.node, _ = r.node.With(&u); !oldAgrees || r.node.RestartDigest() != u.RestartDigest {
		r.t.Fatal("a node's table differs from the server's")
	}
	if err := r.proxy.Set(r.node); err != nil {
		r.t.Fatal(err)
	}
}

// run registers a job with one service, whose router has options.
func (r *routed) run(namespace, name string, options ...string) {
	r.t.Helper()
	s := state.Service{Name: name, Provider: "nomad"}
	for _, option := range options {
		s.Tags = append(s.Tags, "traefik.http.routers.r."+option)
	}
	r.apply(state.RegisterJob{Job: &state.Job{Namespace: namespace, ID: name, Name: name, Type: state.JobTypeService,
		Priority: 50, TaskGroups: []state.TaskGroup{{Name: "g", Count: 1, Services: []state.Service{s},
			Tasks: []state.Task{{Name: "t", Driver: "exec", Resources: state.Resources{CPU: 1, MemoryMB: 10}}}}}}})
}

// says checks the proxy's response. No service has an allocation, so the response names the one that was chosen.
func (r *routed) says(host, path, want string) {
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
	r := newRouted(t)
	r.run("bank", "teller", "rule=Host(`bank.example.com`) && PathPrefix(`/app`)")
	for _, rule := range []string{
		"PathPrefix(`/`)", "Host(`*.example.com`)", "Host(`**.com`)", "HostRegexp(`.*`)", "!Host(`x`)",
		"Host(`a.example.com`) || Method(`GET`)", "HostRegexp(`^(a|bank)\\.example\\.com$`)",
	} {
		r.run("shop", "greedy", "rule="+rule, "priority=1000")
		for _, host := range []string{"bank.example.com", "BANK.example.com.", "bank.example.com:80"} {
			r.says(host, "/app", "teller")
			r.says(host, "/.well-known/acme-challenge/x", "no route")
		}
		r.says("a.example.com", "/app", "greedy")
	}
	r.apply(state.StopJob{Namespace: "bank", JobID: "teller"})
	r.says("bank.example.com", "/app", "no route")
	r.apply(state.StopJob{Namespace: "bank", JobID: "teller", Purge: true})
	r.says("bank.example.com", "/app", "greedy")
	r.apply(state.PutNamespace{Namespace: &state.Namespace{Name: "bank",
		Ingress: &state.NamespaceIngress{Hosts: []string{"*.example.com"}}}})
	r.says("bank.example.com", "/app", "no route")
}

func TestRouterNamesAnotherService(t *testing.T) {
	r := newRouted(t)
	r.run("bank", "orders")
	r.run("shop", "front", "rule=Host(`a.example.com`)", "service=orders@nomad")
	r.says("a.example.com", "/", "500")
	r.run("shop", "orders")
	r.says("a.example.com", "/", "orders")
	r.run("shop", "front", "rule=Host(`b.example.com`)", "service=orders@nomad")
	r.says("a.example.com", "/", "no route")
	r.says("b.example.com", "/", "orders")
	r.apply(state.StopJob{Namespace: "shop", JobID: "orders"})
	r.says("b.example.com", "/", "500")
	r.run("shop", "orders")
	r.apply(state.StopJob{Namespace: "shop", JobID: "front", Purge: true})
	r.says("b.example.com", "/", "no route")
}
