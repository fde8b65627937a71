package auth

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// snapshotAfter returns the state of a cluster with the namespace "shop", after the commands.
func snapshotAfter(t *testing.T, cmds ...state.Command) *state.Snapshot {
	t.Helper()
	store := state.NewStore()
	setup := []state.Command{state.InitCluster{ClusterID: "c", Time: 1}, state.Lead{NodeID: "s1", Time: 2},
		state.RaiseLevel{Term: 1, Level: state.MaxLevel}, state.PutNamespace{Namespace: &state.Namespace{Name: "shop"}}}
	for i, cmd := range append(setup, cmds...) {
		if err, failed := store.ApplyCommand(uint64(i+1), 1, cmd).(error); failed {
			t.Fatal(err)
		}
	}
	return store.Snapshot()
}

func TestPolicyNames(t *testing.T) {
	for name, want := range map[string]bool{
		"developer@shop": true, "ci": true, "ci@shop": true,
		"developer@*": false, "developer@missing": false, "operator@shop": false, "management@shop": false,
	} {
		if got := Policy(snapshotAfter(t), name); (got != nil) != want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestScopedPolicyStaysInItsNamespace(t *testing.T) {
	r := rights(Policy(snapshotAfter(t), "developer@shop"))
	if !r.Allows(api.CapAllocExec, "shop") || r.Allows(api.CapReadJob, "default") {
		t.Errorf("wrong namespaces: %+v", r)
	}

	for _, c := range []api.Capability{api.CapAllocNodeExec, api.CapImageWrite, api.CapAgentRead, api.CapNodeWrite} {
		if r.Somewhere(c) {
			t.Errorf("the policy grants %s", c)
		}
	}
}

func TestOnlyHostAccessReachesTheNodes(t *testing.T) {
	for _, p := range BuiltInPolicies() {
		r := rights(p)
		isRoot := r.Somewhere(api.CapHostAccess) || r.Somewhere(api.CapAllocNodeExec) ||
			(r.Somewhere(api.CapSubmitJob) && r.Allows(api.CapImageWrite, ""))
		if isRoot != (p.Name == PolicyManagement) {
			t.Errorf("policy %s alone reaches the nodes: %t", p.Name, isRoot)
		}
	}
}

func TestHostAccessExtendsOtherPolicies(t *testing.T) {
	snap := snapshotAfter(t)
	for names, want := range map[string]string{ // the namespaces with submit-job, and a + for host access
		"developer":                       "default shop",
		"developer host-access":           "default+ shop+",
		"developer host-access@shop":      "default shop+",
		"host-access deployer@shop":       "shop+",
		"ci@shop host-access@shop":        "shop+",
		"ci@default host-access@shop":     "default",
		"viewer host-access":              "",
		"ci@shop host-access@shop viewer": "shop+",
	} {
		var policies []*state.ACLPolicy
		for name := range strings.FieldsSeq(names) {
			policies = append(policies, Policy(snap, name))
		}
		r := rights(policies...)

		var got []string
		for _, namespace := range []string{"default", "shop"} {
			switch {
			case r.Confined(api.CapSubmitJob, namespace):
				got = append(got, namespace)
			case r.Allows(api.CapSubmitJob, namespace) && r.Allows(api.CapAllocNodeExec, namespace):
				got = append(got, namespace+"+")
			}
		}
		if strings.Join(got, " ") != want || r.IsPipeline() != strings.HasPrefix(names, "ci") {
			t.Errorf("%s: got %q and pipeline = %t, want %q", names, got, r.IsPipeline(), want)
		}
	}
}

func TestStoredPolicyNamedHostAccessKeepsItsRules(t *testing.T) {
	snap := snapshotAfter(t, state.PutACLPolicy{Policy: &state.ACLPolicy{Name: PolicyHostAccess, Node: "write"}})
	token := &state.ACLToken{SecretHash: "h", Policies: []string{"developer", PolicyHostAccess}}
	if r := new(RightsCache).Of(snap, token); r.Somewhere(api.CapHostAccess) || !r.Allows(api.CapNodeWrite, "") {
		t.Errorf("got %+v", r)
	}
}

// A token may name a user-defined policy "ci" that predates the built-in one, and that has since been deleted.
func TestTokenKeepsItsCIPolicy(t *testing.T) {
	snap := snapshotAfter(t)
	for _, want := range []bool{true, false} {
		token := &state.ACLToken{SecretHash: "h", Policies: []string{state.PolicyCI}, BuiltInCI: want}
		if got := new(RightsCache).Of(snap, token).Allows(api.CapSubmitJob, "shop"); got != want {
			t.Errorf("BuiltInCI is %t, but the token may submit jobs: %t", want, got)
		}
	}
}

func TestTasksDoNotShareCachedRights(t *testing.T) {
	task := state.JobACL{Namespace: "shop", JobID: "web", Group: "g", Task: "t"}
	sidecar := state.JobACL{Namespace: "shop", JobID: "web", Group: "g", Task: "sidecar"}
	snap := snapshotAfter(t,
		state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "p", Node: "read", JobACL: &task}})

	book := new(RightsCache)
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
