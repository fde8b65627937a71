package apiserver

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
		return authenticatedConn{c, id, server}
	})
}

// rootConn is a connection from root to an agent's Unix socket.
type rootConn struct{ net.Conn }

func (rootConn) Rooted() bool { return true }

// runSecure runs a test in a secure cluster, where users need tokens. Each token's secret is its name: viewer and
// developer have the built-in policies, elsewhere has full access to the namespace "other", and expired and revoked are
// no longer valid. developer and elsewhere have host access, because testJob is a native process.
func runSecure(t *testing.T, f func(t *testing.T, h *testCluster)) {
	t.Helper()
	runClusterWith(t, true, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel, Time: time.Now().UnixNano()})
		(&matrix{h: h}).secure()
		for id, role := range map[string]string{"s2": state.RoleServer, "s3": state.RoleServer, "c1": state.RoleWorker,
			"w9": state.RoleWorker} {
			h.must(state.Enrol{Invitation: "5f3a81c2", SecretHash: "h", NodeID: id, Key: id, Role: role})
		}
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "elsewhere", Namespaces: []state.NamespaceRule{
			writesWithHostAccess("other")}}})
		for _, name := range []string{"viewer", "developer", "elsewhere", "expired", "revoked", "management"} {
			h.token(name)
		}
		h.must(state.DeleteACLToken{AccessorID: "revoked"})
		h.advance(2 * time.Minute)
		f(t, h)
	})
}

func writesWithHostAccess(namespace string) state.NamespaceRule {
	return state.NamespaceRule{
		Name: namespace, Access: state.AccessWrite, Capabilities: []string{string(api.CapHostAccess)},
	}
}

// token creates a token that is named after its policy or its state.
func (h *testCluster) token(name string) {
	h.t.Helper()
	row := &state.ACLToken{AccessorID: name, SecretHash: HashSecret(name), Type: state.TokenClient,
		Policies: []string{name}}
	switch name {
	case "management":
		row.Type, row.Policies = state.TokenManagement, nil
	case "developer":
		row.Policies = append(row.Policies, "host-access")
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

// loseLeader makes a server report that it has had no leader for the given time.
func (a *agent) loseLeader(since time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sinceContact = since
}

// asRoot returns a client for root on an agent's Unix socket.
func (h *testCluster) asRoot(at string) *api.Client {
	return h.clientAt(at+":1", api.Config{Dial: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return h.dialAs(ctx, addr, "", false)
	}})
}

// asNode returns a client for a peer port that authenticates as a worker.
func (h *testCluster) asNode(at, id string) *api.Client {
	return h.clientAt(at+":4647", api.Config{NodeID: id, Dial: func(ctx context.Context, _, addr string) (net.Conn,
		error) {
		return h.dialAs(ctx, addr, id, false)
	}})
}

// TestNamespacesDoNotLeak checks that a caller limited to one namespace learns nothing about others, even through IDs
// or name prefixes.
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
				"/v1/applications", "/v1/overview"} {
				if path != "/v1/overview" {
					path = withParam(path, "namespace=*")
				}
				res, data := h.raw(at+":4646", http.MethodGet, path,
					http.Header{"Authorization": {"Bearer elsewhere"}}, nil)
				if res.StatusCode != http.StatusOK || strings.Contains(string(data), "secret") ||
					strings.Contains(string(data), "other-b") {
					t.Errorf("%s %s: %s: %s", at, path, res.Status, data)
				}
			}
			_, _, other := c.Allocation(ctx, alloc, api.QueryOptions{})
			_, _, missing := c.Allocation(ctx, "nope", api.QueryOptions{})
			if wantCode(t, other, api.CodeNotFound).Message !=
				strings.Replace(wantCode(t, missing, api.CodeNotFound).Message, "nope", alloc, 1) {
				t.Errorf("%s: %v for an allocation in another namespace, %v for a missing one", at, other, missing)
			}
			_, _, other = c.Job(ctx, "secret", api.QueryOptions{Namespace: "other-b"})
			_, _, missing = c.Job(ctx, "nope", api.QueryOptions{Namespace: "other-b"})
			if wantCode(t, other, api.CodeForbidden).Message != wantCode(t, missing, api.CodeForbidden).Message {
				t.Errorf("%s: %v for a job in another namespace, %v for a missing one", at, other, missing)
			}
		}
		job := testJob("new", 1)
		_, err := h.as("s1", "elsewhere").RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
		e := wantCode(t, err, api.CodeForbidden)
		if want := `permission denied: PUT /v1/jobs requires submit-job in namespace "default"; ` +
			`you are authenticated as token elsewher with elsewhere; policies that grant it: ci, deployer, developer`; e.Error() != want {
			t.Errorf("%s\nwant %s", e, want)
		}
	})
}

// TestFreshTokenAtFollower checks that a lagging follower does not deny what the leader allows.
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

// TestRevocationCancelsStreams checks that a stream is canceled within a second after its token becomes invalid.
func TestRevocationCancelsStreams(t *testing.T) {
	for name, end := range map[string]func(h *testCluster){
		"revoked": func(h *testCluster) { h.must(state.DeleteACLToken{AccessorID: "guest"}) },
		"expired": func(h *testCluster) { h.advance(time.Minute) },
		"policy reduced": func(h *testCluster) {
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
					for kind, follow := range map[string]func() error{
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
							local, remote := net.Pipe()
							wg.Go(func() { _, _ = io.Copy(io.Discard, local) })
							defer local.Close()
							return c.ForwardPort(t.Context(), alloc, "http", remote)
						},
					} {
						name := kind + " at " + at
						mu.Lock()
						open[name] = true
						mu.Unlock()
						wg.Go(func() {
							_ = follow() // the error depends on the protocol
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
				h.advance(10 * time.Second)
				if open := stillOpen(); len(open) != 12 {
					t.Errorf("before: only %v are open", open)
				}
				end(h)
				h.advance(time.Second)
				if open := stillOpen(); len(open) != 0 {
					t.Errorf("still open: %v", open)
				}
				h.agents["c1"].stop()
				wg.Wait()
			})
		})
	}
}

// TestWorkerKeyIsLimitedToItsNode checks that a worker's key gives no access to other nodes.
func TestWorkerKeyIsLimitedToItsNode(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		ctx, alloc := t.Context(), h.place("web", "c1").ID
		exec := api.ExecRequest{AllocID: alloc, Command: []string{"whoami"}}
		for _, at := range []string{"s1", "s2", "c1"} {
			stolenKey := h.asNode(at, "w9")
			if _, err := stolenKey.Exec(ctx, exec, api.ExecIO{}); err == nil {
				t.Errorf("%s: a node's key gave access to another node's allocation", at)
			}
			if _, _, err := stolenKey.Jobs(ctx, api.QueryOptions{Namespace: "*"}); err == nil {
				t.Errorf("%s: a node's key can list jobs", at)
			}
			if _, err := stolenKey.DeclareNodeLost(ctx, "c1", api.WriteOptions{}); err == nil {
				t.Errorf("%s: a node's key can declare another node lost", at)
			}
		}
		if _, _, err := h.asNode("s2", "c1").JobAllocations(ctx, "web", api.QueryOptions{}); err != nil {
			t.Error("a node cannot list the allocations of a job that it runs:", err)
		}
		if _, _, err := h.asNode("s2", "w9").JobAllocations(ctx, "web", api.QueryOptions{}); err == nil {
			t.Error("a node can read a job that it does not run")
		}
		if _, err := h.asRoot("c1").Exec(ctx, exec, api.ExecIO{}); err != nil {
			t.Error("root on a node cannot access the node's allocations:", err)
		}
		if _, err := h.asRoot("c1").StopJob(ctx, "web", false, api.WriteOptions{}); err == nil {
			t.Error("root on a worker can stop a job")
		}
	})
}

// TestSocketDeniesNonRoot checks that other users have no permissions on the Unix socket and get a helpful error.
func TestSocketDeniesNonRoot(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		_, _, err := h.clientAt("s1:1", api.Config{}).Jobs(t.Context(), api.QueryOptions{})
		e := wantCode(t, err, api.CodeForbidden)
		if !strings.Contains(e.Next, "use sudo on a server, or run `drover login`") {
			t.Error(e)
		}
		if _, _, err := h.asRoot("s2").Jobs(t.Context(), api.QueryOptions{}); err != nil {
			t.Error("root should not need a token:", err)
		}
	})
}

// TestIsolatedServerRefusesExec checks that a server without a leader, whose ACLs may be stale, still serves reads but
// refuses exec.
func TestIsolatedServerRefusesExec(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		alloc := h.place("web", "s2").ID
		exec := api.ExecRequest{AllocID: alloc, Command: []string{"whoami"}}
		h.lead("")
		h.agents["s2"].loseLeader(time.Minute)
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

// TestAnonymous checks that an open cluster requires no token until it has an anonymous policy.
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
