package apiserver

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// fakeSeal "encrypts" by reversing the text.
func fakeSeal(key []byte, name string, text []byte) ([]byte, error) {
	return append(append(bytes.Clone(key[:1]), name...), reversed(text)...), nil
}

func fakeUnseal(key []byte, name string, sealed []byte) ([]byte, error) {
	text, found := bytes.CutPrefix(sealed, append(bytes.Clone(key[:1]), name...))
	if !found {
		return nil, errors.New("wrong key or name")
	}
	return reversed(text), nil
}

func reversed(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for i := range text {
		out = append(out, text[len(text)-1-i])
	}
	return out
}

// Variables returns the fixtures of the variable routes.
func (fixtureSets) Variables() map[string]fixture {
	db := func(m *matrix) string {
		m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		c := m.h.as("s1", "management") // an open cluster ignores the token
		for _, password := range []string{"one", "two"} {
			if _, err := c.PutVariable(m.h.t.Context(), "app/db", map[string]string{"password": password}, nil,
				api.WriteOptions{}); err != nil {
				m.h.t.Fatal(err)
			}
		}
		return "app/db"
	}
	return map[string]fixture{
		"variable.read": {id: db, unknown: api.CodeNotFound},
		"variable.put": {id: db, anyID: "it is created",
			body: func(*matrix) any { return api.Variable{Items: map[string]string{"a": "b"}} }},
		"variable.patch": {id: db, anyID: "it is created",
			body: func(*matrix) any { return api.VariablePatch{Set: map[string]string{"a": "b"}} }},
		"variable.compare": {id: db, anyID: "it need not exist",
			body: func(*matrix) any { return api.Variable{Items: map[string]string{"a": "b"}} }},
		"variable.env-file": {id: db, anyID: "the job need not exist",
			body: func(*matrix) any { return api.Variable{Items: map[string]string{"a": "b"}} }},
		"job.inputs": {id: jobID, anyID: "a project that is new has no inputs"},
		"job.env":    {id: jobID, unknown: api.CodeNotFound},
		"job.env.set": {id: jobID, unknown: api.CodeNotFound, prepare: giveEnvFile,
			body: func(*matrix) any { return api.EnvFileChange{Set: map[string]string{"A": "c"}} }},
		"variable.delete":         {id: db, unknown: api.CodeNotFound},
		"variable.history":        {id: db, unknown: api.CodeNotFound},
		"variable.info":           {id: db, anyID: "a path need not exist"},
		"variable.revert":         {id: db, unknown: api.CodeNotFound},
		"operator.keyring.rotate": {id: db},
		"node-protocol.variables": {as: "c1", body: func(m *matrix) any {
			db(m)
			return api.VariablesRequest{NodeID: "c1", AllocID: m.alloc, Task: "server", Path: "nomad/jobs"}
		}},
	}
}

// giveEnvFile makes the job "web" read an env file.
func giveEnvFile(m *matrix) {
	ctx, c := m.h.t.Context(), m.h.as("s1", "management")
	m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
	v, err := c.StoreEnvFile(ctx, "web", map[string]string{"A": "b"}, api.WriteOptions{})
	if err != nil {
		m.h.t.Fatal(err)
	}

	job := testJob("web", 1)
	job.TaskGroups[0].Tasks[0].Templates = []state.Template{{
		DestPath: "secrets/.env_file.env", EmbeddedTmpl: `{{ droverSecretEnvAll "` + v.Path + `" false "" }}`,
		Perms: "0644", ChangeMode: "restart",
	}}
	if _, err := c.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{}); err != nil {
		m.h.t.Fatal(err)
	}
}

func TestVariables(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		ctx, c := t.Context(), h.client("c1")
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		put := func(password string, cas *uint64) (*api.Variable, error) {
			return c.PutVariable(ctx, "app/db", map[string]string{"password": password}, cas, api.WriteOptions{})
		}
		first, err := put("one", new(uint64))
		if err != nil || first.Version != 1 || first.Path != "app/db" || first.Items["password"] != "one" {
			t.Fatalf("%+v, %v", first, err)
		}
		if same, err := put("one", nil); err != nil || same.Version != 1 {
			t.Errorf("the same again: %+v, %v", same, err)
		}
		_, err = put("two", new(uint64))
		wantCode(t, err, api.CodeConflict)
		if _, err := put("two", &first.ModifyIndex); err != nil {
			t.Error(err)
		}
		if _, err := c.RotateKeyring(ctx, api.WriteOptions{}); err != nil {
			t.Error(err)
		}
		if _, err := put("three", nil); err != nil {
			t.Error(err)
		}
		for version, want := range map[uint64]string{1: "one", 2: "two", 3: "three"} {
			v, _, err := c.Variable(ctx, "app/db", &version, api.QueryOptions{})
			if err != nil || v.Items["password"] != want {
				t.Errorf("version %d: %+v, %v", version, v, err)
			}
		}
		reverted, err := c.RevertVariable(ctx, "app/db", nil, api.WriteOptions{})
		if err != nil || reverted.Version != 4 || reverted.Items["password"] != "two" {
			t.Errorf("reverted: %+v, %v", reverted, err)
		}
		list, _, err := c.Variables(ctx, api.QueryOptions{Prefix: "app/", Namespace: "*"})
		if err != nil || len(list) != 1 || list[0].Version != 4 || list[0].CreateIndex != first.CreateIndex {
			t.Errorf("list: %+v, %v", list, err)
		}
		if history, _, err := c.VariableHistory(ctx, "app/db", api.QueryOptions{}); err != nil || len(history) != 4 {
			t.Errorf("history: %+v, %v", history, err)
		}
		_, err = c.PutVariable(ctx, "big", map[string]string{"a": strings.Repeat("x", state.MaxVariableBytes)}, nil,
			api.WriteOptions{})
		wantCode(t, err, api.CodeInvalid)
	})
}

// TestVariableWriters checks that no concurrent write to a variable is lost, even during a key rotation.
func TestVariableWriters(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		var wg sync.WaitGroup
		for _, value := range []string{"a", "b", "c", "d", "e"} {
			wg.Go(func() {
				_, err := h.client("s2").PutVariable(t.Context(), "app", map[string]string{"v": value}, nil,
					api.WriteOptions{})
				if _, rotateErr := h.client("s3").RotateKeyring(t.Context(), api.WriteOptions{}); err != nil ||
					rotateErr != nil {
					t.Error(err, rotateErr)
				}
			})
		}
		wg.Wait()
		for version := uint64(1); version <= 5; version++ {
			if _, _, err := h.client("s1").Variable(t.Context(), "app", &version, api.QueryOptions{}); err != nil {
				t.Errorf("version %d: %v", version, err)
			}
		}
	})
}

// TestVariablesOfTasks checks that a node gets only the variables that the tasks of its running allocations read.
func TestVariablesOfTasks(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		a := h.place("web", "c1")
		for _, path := range []string{"nomad/jobs/web", "nomad/jobs/other"} {
			if _, err := h.client("s1").PutVariable(t.Context(), path, map[string]string{"a": "b"}, nil,
				api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		send := func(node, path string, below bool) (*api.VariablesResponse, error) {
			return h.peerClient("s1", node).NodeVariables(t.Context(), &api.VariablesRequest{
				NodeID: node, AllocID: a.ID, Task: "server", Path: path, Below: below,
			})
		}
		if got, err := send("c1", "nomad/jobs/web", false); err != nil || got.Variables[0].Items["a"] != "b" {
			t.Errorf("the task's own variable: %+v, %v", got, err)
		}
		if got, err := send("c1", "", true); err != nil || len(got.Variables) != 1 {
			t.Errorf("all readable variables: %+v, %v", got, err)
		}
		_, err := send("c1", "nomad/jobs/other", false)
		wantCode(t, err, api.CodeForbidden)
		_, err = send("n1", "nomad/jobs/web", false)
		wantCode(t, err, api.CodeForbidden)
		h.must(state.Report{Nodes: []state.NodeReport{{NodeID: "c1", Boot: 1, Seq: 1,
			Allocs: []state.AllocReport{{ID: a.ID, Status: state.ClientComplete}}}}})
		_, err = send("c1", "nomad/jobs/web", false)
		wantCode(t, err, api.CodeForbidden)
	})
}

func TestVariableInfo(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		info, _, err := h.as("s1", "developer").VariableInfo(t.Context(), "new/path", api.QueryOptions{})
		if err != nil || !slices.Contains(info.Capabilities, state.VariableWrite) ||
			slices.Contains(info.Capabilities, state.VariableRead) || len(info.Jobs) > 0 || info.JobsHidden {
			t.Errorf("developer: %+v, %v", info, err)
		}
		_, _, err = h.as("s1", "viewer").VariableInfo(t.Context(), "new/path", api.QueryOptions{})
		wantCode(t, err, api.CodeForbidden)
	})
}

// TestWritersDoNotRead checks that a write-only caller cannot read a variable by reverting it, and that reads are
// audited.
func TestWritersDoNotRead(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		ctx := t.Context()
		path := fixtureSets{}.Variables()["variable.read"].id(&matrix{h: h})
		got, err := h.as("s1", "developer").RevertVariable(ctx, path, nil, api.WriteOptions{})
		if err != nil || got.Version != 3 || len(got.Items) > 0 {
			t.Errorf("%+v, %v", got, err)
		}
		if got, _, err = h.asRoot("s1").Variable(ctx, path, nil, api.QueryOptions{}); err != nil ||
			got.Items["password"] != "one" {
			t.Errorf("%+v, %v", got, err)
		}
		log, err := h.asRoot("s1").Audit(ctx, api.AuditRequest{})
		if err != nil || len(log.Lines) != 1 || log.Lines[0].Object != "variable default/app/db" {
			t.Errorf("%+v, %v", log, err)
		}
	})
}
