package apiserver

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/runtime/netguard"
	"github.com/drover-io/drover/state"
)

func testLogin() api.RegistryCredentials {
	return api.RegistryCredentials{Username: "ci", Password: "sesame"}
}

func (h *testCluster) logIn(host string) string {
	h.t.Helper()
	h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
	_, err := h.as("s1", "management").RegistryLogin(h.t.Context(), host, testLogin(), api.WriteOptions{})
	if err != nil {
		h.t.Fatal(err)
	}
	return host
}

// Registries returns the fixtures of the registry routes.
func (fixtureSets) Registries() map[string]fixture {
	host := func(m *matrix) string { return m.h.logIn("ghcr.io") }
	return map[string]fixture{
		"job.pin": {body: func(*matrix) any {
			return api.JobPinRequest{Jobs: []*state.Job{testJob("web", 1)}}
		}},
		"registry.login":  {id: host, unknown: api.CodeInvalid, body: func(*matrix) any { return testLogin() }},
		"registry.logout": {id: host, unknown: api.CodeNotFound},
		"node-protocol.registry.login": {as: "c1", body: func(m *matrix) any {
			return api.NodeLoginRequest{NodeID: "c1", AllocID: m.alloc, Host: "ghcr.io"}
		}},
		"node-protocol.registry.query": {as: "s1", body: func(*matrix) any { return api.NodeRegistryRequest{} }},
	}
}

// privateRegistry accepts only testLogin.
func privateRegistry(_ context.Context, questions []api.ImageQuestion) []api.ImageAnswer {
	if questions[0].Auth["password"] != testLogin().Password {
		return []api.ImageAnswer{{Error: "denied", Code: api.CodeForbidden}}
	}
	return []api.ImageAnswer{{Image: questions[0].Image, Digest: testDigest()}}
}

func imageJob(image string) *state.Job {
	job := testJob("web", 1)
	job.TaskGroups[0].Tasks[0].Config = map[string]any{"image": image}
	return job
}

func TestLoginIsTriedAndUsed(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.agents["s1"].server.b.ResolveImages = privateRegistry
		ctx, c := t.Context(), h.as("s1", "management")
		h.logIn("https://index.docker.io/v1/")
		for _, wrong := range []api.RegistryCredentials{
			{Username: "ci", Password: "wrong"}, {Password: "sesame"}, {Username: "a:b", Password: "sesame"},
		} {
			_, err := c.RegistryLogin(ctx, "docker.io", wrong, api.WriteOptions{})
			wantCode(t, err, api.CodeInvalid)
		}

		elsewhere := imageJob("app:1")
		elsewhere.Namespace = "other"
		for job, want := range map[*state.Job]bool{
			imageJob("app:1"): true, imageJob("a.io/app"): false, elsewhere: false,
		} {
			if _, err := c.PinJobs(ctx, &api.JobPinRequest{Jobs: []*state.Job{job}}); (err == nil) != want {
				t.Errorf("%v in %s: got %v", job.TaskGroups[0].Tasks[0].Config, job.Namespace, err)
			}
		}

		pending := &api.JobPinRequest{
			Jobs: []*state.Job{elsewhere}, Pin: api.PinRequired,
			Logins: []api.PendingLogin{{Namespace: "other", Host: "docker.io", RegistryCredentials: testLogin()}},
		}
		if _, err := c.PinJobs(ctx, pending); err != nil {
			t.Errorf("with a pending login: %v", err)
		}

		for policy, want := range map[string]bool{"deployer": true, "viewer": false} {
			h.token(policy)
			req := &api.JobParseRequest{JobHCL: "job web", Pin: api.PinRequired}
			if _, err := h.as("s1", policy).ParseJob(ctx, req, api.WriteOptions{}); (err == nil) != want {
				t.Errorf("parse as %s: got %v", policy, err)
			}
		}
	})
}

func TestNodeQueriesRegistryForLeader(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		n := testNode("c1")
		n.Level = state.MaxLevel
		h.must(state.RegisterNode{Node: n})
		leader := &h.agents["s1"].server.b
		leader.ResolveImages = privateRegistry // c1 has its own credentials
		leader.Decider.Suits = func(*state.Snapshot, *state.Job, *state.TaskGroup) func(*state.Node) bool {
			return func(*state.Node) bool { return true }
		}

		req := &api.JobPinRequest{Jobs: []*state.Job{imageJob("app:1")}}
		if got, err := h.client("s1").PinJobs(t.Context(), req); err != nil || len(got.Pins[0]) != 1 {
			t.Errorf("got %+v, %v", got, err)
		}

		req.Jobs[0].TaskGroups[0].Tasks[0].Config["auth"] = []any{map[string]any{"password": "tried once"}}
		_, err := h.client("s1").PinJobs(t.Context(), req)
		wantCode(t, err, api.CodeInvalid)
	})
}

func TestNodeQueryStaysConfined(t *testing.T) {
	guard := &netguard.Guard{
		Pods:      netip.MustParsePrefix("10.42.0.0/16"),
		CheckPort: func(netip.AddrPort) error { return netguard.ErrInternal },
	}
	for _, q := range []api.ImageQuestion{{Image: "localhost:5000/app"}, {Login: "localhost:5000"}} {
		got := guardOf(nodeRegistryRequest(q, guard))
		if got.Pods != guard.Pods || got.CheckPort(netip.MustParseAddrPort("127.0.0.1:5000")) == nil {
			t.Errorf("%+v: got %+v", q, got)
		}
	}
}

func TestLoginsOfNodes(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.logIn("ghcr.io")
		h.logIn("quay.io")
		a := h.placeJob(imageJob("ghcr.io/app"), "c1")
		want := func(node, host, password string) {
			t.Helper()
			req := &api.NodeLoginRequest{NodeID: node, AllocID: a.ID, Host: host}
			got, err := h.peerClient("s1", node).NodeRegistryLogin(t.Context(), req)
			if password == api.CodeForbidden {
				wantCode(t, err, password)
			} else if err != nil || got.Password != password {
				t.Errorf("%s for %s: got %+v, %v", node, host, got, err)
			}
		}

		stored := h.current().RegistryLogin("default", "ghcr.io")
		if strings.Contains(string(stored.Sealed), "sesame") {
			t.Error("the password is not encrypted")
		}
		h.must(state.TurnDataKey{After: stored.DataKey, ID: "next", Key: make([]byte, 32)})

		want("c1", "ghcr.io", "sesame")
		want("c1", "quay.io", "")
		want("n1", "ghcr.io", api.CodeForbidden)
		h.must(state.Report{Nodes: []state.NodeReport{{NodeID: "c1", Boot: 1, Seq: 1,
			Allocs: []state.AllocReport{{ID: a.ID, Status: state.ClientComplete}}}}})
		want("c1", "ghcr.io", api.CodeForbidden)
	})
}

func TestRemovalListsLogins(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.logIn("ghcr.io")
		h.placeJob(imageJob("ghcr.io/app"), "c1")
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "nodes", Node: state.AccessRead}})
		h.token("nodes")

		for token, shown := range map[string]int{"management": 1, "nodes": 0} {
			plan, err := h.as("s1", token).PlanRemoval(t.Context(), "c1")
			if err != nil || len(plan.Logins) != shown || plan.HiddenLogins != 1-shown {
				t.Errorf("as %s: got %+v, %v", token, plan, err)
			}
		}
	})
}

func TestLockedLoginIsSkipped(t *testing.T) {
	c := statetest.New(t, statetest.Row(&state.RegistryLogin{Namespace: "default", Host: "ghcr.io", DataKey: "lost"}))
	s := &Server{b: Backend{State: c.Store()}}
	if login, err := s.usableLogin("default", "ghcr.io"); err != nil || !login.Empty() {
		t.Errorf("got %+v, %v", login, err)
	}
}
