package acl

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

// snapshotAt returns the state of a cluster with the namespace "shop", after the commands.
func snapshotAt(t *testing.T, level int, cmds ...state.Command) *state.Snapshot {
	t.Helper()
	store := state.NewStore()
	setup := []state.Command{state.InitCluster{ClusterID: "c", Time: 1}, state.Lead{NodeID: "s1", Time: 2},
		state.RaiseLevel{Term: 1, Level: level}, state.PutNamespace{Namespace: &state.Namespace{Name: "shop"}}}
	for i, cmd := range append(setup, cmds...) {
		if err, failed := store.ApplyCommand(uint64(i+1), 1, cmd).(error); failed {
			t.Fatal(err)
		}
	}
	return store.Snapshot()
}

func TestPolicyNames(t *testing.T) {
	for _, tt := range []struct {
		name  string
		level int
		want  bool
	}{
		{"developer@shop", 4, true},
		{"developer@shop", 3, false},
		{"developer@*", 4, false},
		{"developer@missing", 4, false},
		{"operator@shop", 4, false},
		{"management@shop", 4, false},
		{"ci", feature.CIPolicy, true},
		{"ci", feature.CIPolicy - 1, false},
		{"ci@shop", feature.CIPolicy, true},
		{"ci@shop", feature.CIPolicy - 1, false},
	} {
		if got := Policy(snapshotAt(t, tt.level), tt.name); (got != nil) != tt.want {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}

func TestScopedPolicyStaysInItsNamespace(t *testing.T) {
	r := rights(Policy(snapshotAt(t, state.MaxLevel), "developer@shop"))
	if !r.Allows(api.CapAllocExec, "shop") || r.Allows(api.CapReadJob, "default") {
		t.Errorf("wrong namespaces: %+v", r)
	}

	for _, c := range []api.Capability{api.CapAllocNodeExec, api.CapImageWrite, api.CapAgentRead, api.CapNodeWrite} {
		if r.Somewhere(c) {
			t.Errorf("the policy grants %s", c)
		}
	}
}

// A token may name a user-defined policy "ci" that predates the built-in one, and that has since been deleted.
func TestTokenKeepsItsCIPolicy(t *testing.T) {
	snap := snapshotAt(t, state.MaxLevel)
	for _, want := range []bool{true, false} {
		token := &state.ACLToken{SecretHash: "h", Policies: []string{state.PolicyCI}, BuiltInCI: want}
		if got := new(Book).Of(snap, token).Allows(api.CapSubmitJob, "shop"); got != want {
			t.Errorf("BuiltInCI is %t, but the token may submit jobs: %t", want, got)
		}
	}
}

func TestTasksDoNotShareCachedRights(t *testing.T) {
	task := state.JobACL{Namespace: "shop", JobID: "web", Group: "g", Task: "t"}
	sidecar := state.JobACL{Namespace: "shop", JobID: "web", Group: "g", Task: "sidecar"}
	snap := snapshotAt(t, state.MaxLevel,
		state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "p", Node: "read", JobACL: &task}})

	book := new(Book)
	if !book.Workload(snap, task).Allows(api.CapNodeRead, "") {
		t.Error("the policy does not apply to its task")
	}
	if book.Workload(snap, sidecar).Allows(api.CapNodeRead, "") || book.Anonymous(snap).Allows(api.CapNodeRead, "") {
		t.Error("the policy applies to another caller")
	}
	if book.Anonymous(snap).Services("") {
		t.Error("a caller that is not a task has implicit rights")
	}
}
