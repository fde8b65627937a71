package server

import (
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func (h *testCluster) dialAs(ctx context.Context, addr, id string, server bool) (net.Conn, error) {
	return h.net.DialAs(ctx, addr, func(c net.Conn) net.Conn {
		if strings.HasSuffix(addr, ":1") {
			return rootConn{c}
		}
		return provenConn{c, id, server}
	})
}

// rootConn is a connection of root to an agent's socket.
type rootConn struct{ net.Conn }

func (rootConn) Rooted() bool { return true }

// runSecure runs a test in a cluster whose agents know each other, where users need tokens. Their secrets are their
// names: viewer and developer have the built-in policies, elsewhere may do all in the namespace "other", and expired
// and revoked did once.
func runSecure(t *testing.T, f func(t *testing.T, h *testCluster)) {
	t.Helper()
	runClusterWith(t, true, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel, Time: time.Now().UnixNano()})
		(&matrix{h: h}).found()
		for id, role := range map[string]string{"s2": state.RoleServer, "s3": state.RoleServer, "c1": state.RoleWorker,
			"w9": state.RoleWorker} {
			h.must(state.Enrol{Invitation: "5f3a81c2", SecretHash: "h", NodeID: id, Key: id, Role: role})
		}
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "elsewhere", Namespaces: []state.NamespaceRule{
			{Name: "other", Access: state.AccessWrite}}}})
		for _, name := range []string{"viewer", "developer", "elsewhere", "expired", "revoked", "management"} {
			h.token(name)
		}
		h.must(state.DeleteACLToken{AccessorID: "revoked"})
		h.pass(2 * time.Minute)
		f(t, h)
	})
}

// token makes a token that is called like its policy, or like what became of it.
func (h *testCluster) token(name string) {
	h.t.Helper()
	row := &state.ACLToken{AccessorID: name, SecretHash: HashSecret(name), Type: state.TokenClient,
		Policies: []string{name}}
	switch name {
	case "management":
		row.Type, row.Policies = state.TokenManagement, nil
	case "expired":
		row.TTL, row.Policies = time.Minute, []string{"developer"}
	case "revoked":
		row.Policies = []string{"developer"}
	}
	h.must(state.PutACLToken{Token: row, Time: time.Now().UnixNano()})
}

func (h *testCluster) as(at, token string) *api.Client {
	return h.clientAt(at+":4646", api.Config{Token: token})
}

// lose has a server hear nothing of a leader for a while.
func (a *agent) lose(since time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lonely = since
}

// asRoot asks an agent's socket.
func (h *testCluster) asRoot(at string) *api.Client {
	return h.clientAt(at+":1", api.Config{Dial: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return h.dialAs(ctx, addr, "", false)
	}})
}

// asNode asks a peer port with a worker's key.
func (h *testCluster) asNode(at, id string) *api.Client {
	return h.clientAt(at+":4647", api.Config{NodeID: id, Dial: func(ctx context.Context, _, addr string) (net.Conn,
		error) {
		return h.dialAs(ctx, addr, id, false)
	}})
}

// TestNamespacesDoNotLeak: who may see one namespace learns nothing of others, also by IDs and by names that begin
// alike.
func TestNamespacesDoNotLeak(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		ctx, alloc := t.Context(), h.place("secret", "c1").ID
		for _, namespace := range []string{"other", "other-b", "o"} {
			job := testJob("secret", 1)
			job.Namespace = namespace
			if namespace == "other" {
				job = testJob("mine", 1)
				job.Namespace = namespace
			}
			h.must(state.RegisterJob{Job: job})
		}
		for _, at := range []string{"s1", "s2", "c1"} {
			c := h.as(at, "elsewhere")
			jobs, _, err := c.Jobs(ctx, api.QueryOptions{Namespace: "*"})
			if err != nil || len(jobs) != 1 || jobs[0].ID != "mine" {
				t.Errorf("%s: jobs %+v, %v", at, jobs, err)
			}
			for _, path := range []string{"/v1/jobs/statuses", "/v1/allocations", "/v1/deployments",
				"/v1/events", "/v1/event/stream?follow=false", "/v1/services", "/v1/namespaces", "/v1/stacks",
				"/v1/overview"} {
				if path != "/v1/overview" {
					path = with(path, "namespace=*")
				}
				res, data := h.raw(at+":4646", http.MethodGet, path,
					http.Header{"Authorization": {"Bearer elsewhere"}}, nil)
				if res.StatusCode != http.StatusOK || strings.Contains(string(data), "secret") ||
					strings.Contains(string(data), "other-b") {
					t.Errorf("%s %s: %s: %s", at, path, res.Status, data)
				}
			}
			_, _, theirs := c.Allocation(ctx, alloc, api.QueryOptions{})
			_, _, none := c.Allocation(ctx, "nope", api.QueryOptions{})
			if wantCode(t, theirs, api.CodeNotFound).Message !=
				strings.Replace(wantCode(t, none, api.CodeNotFound).Message, "nope", alloc, 1) {
				t.Errorf("%s: %v for an allocation of others, %v for none", at, theirs, none)
			}
			_, _, theirs = c.Job(ctx, "secret", api.QueryOptions{Namespace: "other-b"})
			_, _, none = c.Job(ctx, "nope", api.QueryOptions{Namespace: "other-b"})
			if wantCode(t, theirs, api.CodeForbidden).Message != wantCode(t, none, api.CodeForbidden).Message {
				t.Errorf("%s: %v for a job of others, %v for none", at, theirs, none)
			}
		}
		job := testJob("new", 1)
		_, err := h.as("s1", "elsewhere").RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
		e := wantCode(t, err, api.CodeForbidden)
		if want := `PUT /v1/jobs needs submit-job in namespace "default"; you are token elsewher with elsewhere; ` +
			`policies that grant it: deployer, developer`; e.Error() != want {
			t.Errorf("%s\nwant %s", e, want)
		}
	})
}

// TestFreshTokenAtFollower: a server that is behind does not refuse what the leader allows.
func TestFreshTokenAtFollower(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		alloc := h.place("web", "c1").ID
		h.lag("s2", true)
		h.must(state.PutACLPolicy{Policy: state.AllowAll("fresh")})
		h.token("fresh")
		c := h.as("s2", "fresh")
		if _, _, err := c.Jobs(t.Context(), api.QueryOptions{Stale: true}); err != nil {
			t.Error(err)
		}
		if _, _, err := c.ACLSelf(t.Context(), api.QueryOptions{Stale: true}); err != nil {
			t.Error(err)
		}
		if self, err := c.AgentSelf(t.Context()); err != nil || self.NodeID != "s2" {
			t.Errorf("%+v, %v", self, err)
		}
		if code, err := c.Exec(t.Context(), api.ExecRequest{AllocID: alloc, Command: []string{"whoami"}},
			api.ExecIO{}); code != 0 || err != nil {
			t.Error(code, err)
		}
		h.lag("s2", false)
	})
}

// TestRightsEndStreams: what somebody follows ends within a second after the token does.
func TestRightsEndStreams(t *testing.T) {
	for name, end := range map[string]func(h *testCluster){
		"revoked": func(h *testCluster) { h.must(state.DeleteACLToken{AccessorID: "guest"}) },
		"expired": func(h *testCluster) { h.pass(time.Minute) },
		"less allowed": func(h *testCluster) {
			h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "guest", Node: state.AccessRead}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			runSecure(t, func(t *testing.T, h *testCluster) {
				alloc := h.place("web", "c1").ID
				h.agents["c1"].logs = func(ctx context.Context, _ api.LogsRequest, w io.Writer) error {
					_, _ = io.WriteString(w, "hello\n")
					<-ctx.Done()
					return nil
				}
				h.must(state.PutACLPolicy{Policy: state.AllowAll("guest")})
				row := &state.ACLToken{AccessorID: "guest", SecretHash: HashSecret("guest"), Type: state.TokenClient,
					Policies: []string{"guest"}, TTL: time.Minute}
				h.must(state.PutACLToken{Token: row, Time: time.Now().UnixNano()})
				var mu sync.Mutex
				open := map[string]bool{}
				var wg sync.WaitGroup
				for _, at := range []string{"s1", "s2", "c1"} {
					c := h.as(at, "guest")
					for what, follow := range map[string]func() error{
						"events": func() error {
							s, err := c.Events(t.Context(), api.EventsRequest{Follow: true})
							for err == nil {
								_, err = s.Next()
							}
							return err
						},
						"logs": func() error {
							s, err := c.Logs(t.Context(), api.LogsRequest{AllocID: alloc, Task: "server", Follow: true})
							if err == nil {
								_, err = io.Copy(io.Discard, s)
							}
							return err
						},
						"exec": func() error {
							_, err := c.Exec(t.Context(), api.ExecRequest{AllocID: alloc, Command: []string{"hang"}},
								api.ExecIO{})
							return err
						},
						"port-forward": func() error {
							here, there := net.Pipe()
							wg.Go(func() { _, _ = io.Copy(io.Discard, here) })
							defer here.Close()
							return c.ForwardPort(t.Context(), alloc, "http", there)
						},
					} {
						name := what + " at " + at
						mu.Lock()
						open[name] = true
						mu.Unlock()
						wg.Go(func() {
							_ = follow() // how it ends depends on the protocol
							mu.Lock()
							defer mu.Unlock()
							delete(open, name)
						})
					}
				}
				stillOpen := func() map[string]bool {
					mu.Lock()
					defer mu.Unlock()
					return maps.Clone(open)
				}
				h.pass(10 * time.Second)
				if open := stillOpen(); len(open) != 12 {
					t.Errorf("before: only %v are open", open)
				}
				end(h)
				h.pass(time.Second)
				if open := stillOpen(); len(open) != 0 {
					t.Errorf("still open: %v", open)
				}
				h.agents["c1"].stop()
				wg.Wait()
			})
		})
	}
}

// TestWorkersKeyOpensLittle: with the key of a node nobody gets at what is on others.
func TestWorkersKeyOpensLittle(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		ctx, alloc := t.Context(), h.place("web", "c1").ID
		exec := api.ExecRequest{AllocID: alloc, Command: []string{"whoami"}}
		for _, at := range []string{"s1", "s2", "c1"} {
			thief := h.asNode(at, "w9")
			if _, err := thief.Exec(ctx, exec, api.ExecIO{}); err == nil {
				t.Errorf("%s: a node's key opens an allocation of another one", at)
			}
			if _, _, err := thief.Jobs(ctx, api.QueryOptions{Namespace: "*"}); err == nil {
				t.Errorf("%s: a node's key lists jobs", at)
			}
			if _, err := thief.DeclareNodeLost(ctx, "c1", api.WriteOptions{}); err == nil {
				t.Errorf("%s: a node's key declares another one lost", at)
			}
		}
		if _, _, err := h.asNode("s2", "c1").JobAllocations(ctx, "web", api.QueryOptions{}); err != nil {
			t.Error("a node cannot ask for the allocations of a job that it runs:", err)
		}
		if _, _, err := h.asNode("s2", "w9").JobAllocations(ctx, "web", api.QueryOptions{}); err == nil {
			t.Error("a node learns of a job that it does not run")
		}
		if _, err := h.asRoot("c1").Exec(ctx, exec, api.ExecIO{}); err != nil {
			t.Error("root of a node cannot look into what runs there:", err)
		}
		if _, err := h.asRoot("c1").StopJob(ctx, "web", false, api.WriteOptions{}); err == nil {
			t.Error("root of a worker stops a job of the cluster")
		}
	})
}

// TestSocketOfOthers: who is not root has no rights at the socket, and learns what to do.
func TestSocketOfOthers(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		_, _, err := h.clientAt("s1:1", api.Config{}).Jobs(t.Context(), api.QueryOptions{})
		e := wantCode(t, err, api.CodeForbidden)
		if !strings.Contains(e.Next, "use sudo on a server, or `drover login`") {
			t.Error(e)
		}
		if _, _, err := h.asRoot("s2").Jobs(t.Context(), api.QueryOptions{}); err != nil {
			t.Error("root needs no token:", err)
		}
	})
}

// TestAlone: a server that lost the others may have old rights. It says what it knows, and opens no task.
func TestAlone(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		alloc := h.place("web", "s2").ID
		exec := api.ExecRequest{AllocID: alloc, Command: []string{"whoami"}}
		h.lead("")
		h.agents["s2"].lose(time.Minute)
		_, meta, err := h.as("s2", "developer").Jobs(t.Context(), api.QueryOptions{Stale: true})
		if err != nil || meta.KnownLeader {
			t.Errorf("%+v, %v", meta, err)
		}
		_, err = h.as("s2", "developer").Exec(t.Context(), exec, api.ExecIO{})
		wantCode(t, err, api.CodeNoLeader)
		if _, err := h.asRoot("s2").Exec(t.Context(), exec, api.ExecIO{}); err != nil {
			t.Error(err)
		}
	})
}

// TestAnonymous: an open cluster asks nobody for a token, until a policy says what who has none may do.
func TestAnonymous(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		c := h.as("s2", "of another cluster")
		self, _, err := c.ACLSelf(t.Context(), api.QueryOptions{})
		if err != nil || !self.Open || !self.Management {
			t.Errorf("%+v, %v", self, err)
		}
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: state.PolicyAnonymous, Node: state.AccessRead}})
		self, _, err = h.client("s2").ACLSelf(t.Context(), api.QueryOptions{})
		if err != nil || self.Open || self.Management || len(self.Capabilities) != 2 {
			t.Errorf("%+v, %v", self, err)
		}
		wantCode(t, errOf2(c.ACLSelf(t.Context(), api.QueryOptions{})), api.CodeForbidden)
		wantCode(t, errOf2(h.client("s2").Jobs(t.Context(), api.QueryOptions{})), api.CodeForbidden)
		if _, _, err := h.client("s2").Nodes(t.Context(), api.QueryOptions{}); err != nil {
			t.Error(err)
		}
	})
}

func errOf2[T, U any](_ T, _ U, err error) error { return err }
