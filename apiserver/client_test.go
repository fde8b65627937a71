package apiserver

import (
	"context"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestClientOverAUnixSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "d.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	h := &testCluster{t: t, net: newMemNet(), agents: map[string]*agent{}, leader: "s1", ready: true,
		lagging: map[string]bool{}}
	a := h.start("s1", true, nil)
	defer h.close()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { h.check(a.server.ServeUserAndUIVia(ctx, l, noLayer)) })
	c, err := api.New(api.Config{Addr: "unix://" + path})
	if err != nil {
		t.Fatal(err)
	}
	if self, err := c.AgentSelf(t.Context()); err != nil || self.NodeID != "s1" {
		t.Errorf("%+v, %v", self, err)
	}
	if _, err := c.At("unix:///other"); err == nil {
		t.Error("a client changed its socket")
	}
	c.Close()
	cancel()
	wg.Wait()
}

func TestClientErrorWithoutAgent(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		c := h.clientAt("nobody:4646", api.Config{})
		_, _, err := c.Jobs(t.Context(), api.QueryOptions{})
		e := wantCode(t, err, api.CodeUnreachable)
		if !errors.Is(err, syscall.ECONNREFUSED) || !strings.Contains(e.Next, "--address") {
			t.Errorf("got %v with next %q", err, e.Next)
		}
		h.net.setBlackholed("nobody:4646", true)
		start := time.Now()
		if _, _, err = c.Jobs(t.Context(), api.QueryOptions{}); !errors.Is(err, api.ErrUnreachable) {
			t.Errorf("an unreachable host: %v", err)
		}
		if took := time.Since(start); took != 5*time.Second {
			t.Errorf("an unreachable host took %s, want 5s", took)
		}
	})
}

// flakyTransport breaks the first connections after the request is written.
type flakyTransport struct {
	next  http.RoundTripper
	left  atomic.Int32
	tried atomic.Int32
}

func (b *flakyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	b.tried.Add(1)
	res, err := b.next.RoundTrip(r)
	if err == nil && b.left.Add(-1) >= 0 {
		_ = res.Body.Close()
		return nil, errors.New("connection reset")
	}
	return res, err
}

func TestClientRetriesIdempotentRequests(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		a := h.place("web", "c1")
		tr := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn,
			error) {
			return h.net.Dial(ctx, addr)
		}}
		defer tr.CloseIdleConnections()
		b := &flakyTransport{next: tr}
		c := h.clientAt("s2:4646", api.Config{HTTPClient: &http.Client{Transport: b}})
		try := func(breaks int32, f func() error) (int32, error) {
			b.left.Store(breaks)
			b.tried.Store(0)
			err := f()
			return b.tried.Load(), err
		}
		read := func() error { _, _, err := c.Jobs(t.Context(), api.QueryOptions{}); return err }
		if n, err := try(2, read); err != nil || n != 3 {
			t.Errorf("a read that failed twice: %d attempts, %v", n, err)
		}
		if n, err := try(9, read); !errors.Is(err, api.ErrUnreachable) || n != 3 {
			t.Errorf("a read that always fails: %d attempts, %v", n, err)
		}
		write := func() error {
			_, err := c.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: testJob("web", 5)}, api.WriteOptions{})
			return err
		}
		if n, err := try(2, write); err != nil || n != 3 {
			t.Errorf("a write that failed twice: %d attempts, %v", n, err)
		}
		if n := len(h.agents["s1"].store.Snapshot().JobVersions("default", "web")); n != 2 {
			t.Errorf("%d versions stored, want 2, because the retries had the same request ID", n)
		}
		restart := func() error { _, err := c.RestartAllocation(t.Context(), a.ID, "", api.WriteOptions{}); return err }
		if n, err := try(1, restart); !errors.Is(err, api.ErrUnknownOutcome) || n != 1 {
			t.Errorf("a restart must not be sent twice: %d tries, %v", n, err)
		}
	})
}

func TestClientResolvesPrefixes(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		a := h.place("web", "n1")
		h.must(state.RegisterJob{Job: testJob("web-2", 1)})
		h.must(state.RegisterJob{Job: testJob("web-3", 1)})
		h.must(state.RegisterNode{Node: testNode("n12")})
		c := h.client("c1")
		ctx := t.Context()
		if j, err := c.FindJob(ctx, "web", api.QueryOptions{}); err != nil || j.ID != "web" {
			t.Errorf("a full ID that is a prefix of others: %v, %v", j.ID, err)
		}
		if j, err := c.FindJob(ctx, "web-2", api.QueryOptions{}); err != nil || j.ID != "web-2" {
			t.Errorf("%v, %v", j.ID, err)
		}
		_, err := c.FindJob(ctx, "web-", api.QueryOptions{})
		if e := wantCode(t, err, api.CodeConflict); !strings.Contains(e.Message, "web-2, web-3") {
			t.Errorf("%q does not name the candidates", e.Message)
		}
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		h.must(state.RegisterJob{Job: testJob("shop", 1)})
		shop, _ := c.FindJob(ctx, "shop", api.QueryOptions{})
		g := testJob("shop", 1).TaskGroups[0]
		h.must(state.StartExecJob{
			Namespace: shop.Namespace, JobID: "shop", VersionIndex: shop.JobModifyIndex,
			RunID: state.ExecJobID("shop", "1"), Group: g.Name, Task: g.Tasks[0].Name,
		})
		if j, err := c.FindJob(ctx, "sho", api.QueryOptions{}); err != nil || j.ID != "shop" {
			t.Errorf("a job with a one-off job: %v, %v", j.ID, err)
		}
		_, err = c.FindJob(ctx, "x", api.QueryOptions{})
		wantCode(t, err, api.CodeNotFound)
		if n, err := c.FindNode(ctx, "name-n12", api.QueryOptions{}); err != nil || n.ID != "n12" {
			t.Errorf("a node by name: %v, %v", n.ID, err)
		}
		if n, err := c.FindNode(ctx, "n1", api.QueryOptions{}); err != nil || n.ID != "n1" {
			t.Errorf("a node by ID: %v, %v", n.ID, err)
		}
		cache := testNode("0f00")
		cache.Name = "db1"
		h.must(state.RegisterNode{Node: cache})
		h.must(state.RegisterNode{Node: testNode("db12")})
		if n, err := c.FindNode(ctx, "db1", api.QueryOptions{}); err != nil || n.ID != "0f00" {
			t.Errorf("a node whose name is a prefix of another node's ID: %v, %v", n.ID, err)
		}
		if n, err := c.FindNode(ctx, "db", api.QueryOptions{}); err != nil || n.ID != "db12" {
			t.Errorf("a node by ID prefix: %v, %v", n.ID, err)
		}
		other := testJob("web", 1)
		other.Namespace = "shop"
		h.must(state.RegisterJob{Job: other})
		_, err = c.FindJob(ctx, "web", api.QueryOptions{Namespace: api.AllNamespaces})
		if e := wantCode(t, err, api.CodeConflict); !strings.Contains(e.Message, "default, shop") {
			t.Errorf("%q does not name the namespaces", e.Message)
		}
		if got, err := c.FindAllocation(ctx, a.ID[:8], api.QueryOptions{}); err != nil || got.ID != a.ID {
			t.Errorf("an allocation: %v, %v", got.ID, err)
		}
	})
}

func TestIDsAreEscaped(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		for _, id := range []string{"a/b", "a b", "ü", "%2F", "a?b", "#", "a+b"} {
			_, _, err := h.client("s2").Job(t.Context(), id, api.QueryOptions{})
			if e := wantCode(t, err, api.CodeNotFound); !strings.Contains(e.Message, "job "+id+" not found in") {
				t.Errorf("%q arrived as: %s", id, e.Message)
			}
		}
	})
}

func TestClientWithNonDroverServer(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		l := h.net.Listen("other:80")
		hs := &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: time.Second}
		var wg sync.WaitGroup
		wg.Go(func() { _ = hs.Serve(l) })
		_, _, err := h.clientAt("other:80", api.Config{}).Jobs(t.Context(), api.QueryOptions{})
		if e := wantCode(t, err, api.CodeInternal); !strings.Contains(e.Message, "404") ||
			!strings.Contains(e.Next, "Drover agent") {
			t.Errorf("got %+v", e)
		}
		_ = hs.Close()
		wg.Wait()
	})
}

func TestPeerRequests(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		ctx := t.Context()
		node := h.peerClient("s2", "n7")
		reg, err := node.NodeRegister(ctx, &api.RegisterRequest{Node: testNode("n7")})
		if err != nil || reg.Generation == 0 {
			t.Fatalf("register: %+v, %v", reg, err)
		}
		poll, err := node.NodePoll(ctx, &api.PollRequest{NodeID: "n7", Held: []api.HeldAlloc{{ID: "x"}}}, true)
		if err != nil || poll.LeaderID != "s2" || !cmp.Equal(poll.Gone, []string{"x"}) {
			t.Errorf("a stale poll: %+v, %v; want it served by the receiving server", poll, err)
		}
		if poll, err = node.NodePoll(ctx, &api.PollRequest{NodeID: "n7"}, false); err != nil || poll.LeaderID != "s1" {
			t.Errorf("a poll: %+v, %v; want it served by the leader", poll, err)
		}
		rep, err := node.NodeReport(ctx, &api.ReportRequest{Report: state.NodeReport{NodeID: "n7", Seq: 4}})
		if err != nil || rep.Seq != 4 {
			t.Errorf("report: %+v, %v", rep, err)
		}
		server := h.peerClient("s3", "s2")
		if p, err := server.Ping(ctx); err != nil || p.NodeID != "s3" {
			t.Errorf("ping: %+v, %v", p, err)
		}
		probe, err := server.Probe(ctx, &api.ProbeRequest{Targets: []api.ProbeTarget{{NodeID: "n7",
			PeerAddr: "n7:4647"}}})
		if err != nil || len(probe.Results) != 1 || probe.ServerID != "s3" {
			t.Errorf("probe: %+v, %v", probe, err)
		}
		if l, err := server.RelayLeases(ctx, &api.LeasesRequest{ServerID: "s2"}); err != nil || l.Term != testTerm {
			t.Errorf("leases: %+v, %v", l, err)
		}
		if b, err := server.ConfirmBootstrap(ctx, &api.BootstrapRequest{NodeID: "s2", Expect: 3}); err != nil ||
			b.NodeID != "s3" || b.Expect != 3 {
			t.Errorf("bootstrap: %+v, %v", b, err)
		}
		if j, err := server.JoinRaft(ctx, &api.JoinRequest{NodeID: "s2"}); err != nil || j.ClusterID != "cluster-1" {
			t.Errorf("join: %+v, %v", j, err)
		}
		if l, err := server.AnnounceLevel(ctx, &api.AnnounceRequest{NodeID: "s2", Level: 1}); err != nil ||
			l.Level != 1 {
			t.Errorf("level: %+v, %v", l, err)
		}
		if p, err := server.Progress(ctx); err != nil || p.NodeID != "s3" || p.AppliedIndex == 0 {
			t.Errorf("progress: %+v, %v", p, err)
		}
		other, err := server.At("http://c1:4647")
		if err != nil {
			t.Fatal(err)
		}
		if p, err := other.Ping(ctx); err != nil || p.NodeID != "c1" || p.Server {
			t.Errorf("ping of a worker: %+v, %v", p, err)
		}
		_, err = other.Probe(ctx, &api.ProbeRequest{})
		wantCode(t, err, api.CodeUnavailable)
	})
}
