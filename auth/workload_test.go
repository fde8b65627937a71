package auth

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func workloadRights(t *testing.T, task state.JobACL, policies ...*state.ACLPolicy) *Rights {
	t.Helper()
	store := state.NewStore()
	cmds := []state.Command{state.InitCluster{ClusterID: "c", Time: 1}, state.Lead{NodeID: "s1", Time: 2},
		state.RaiseLevel{Term: 1, Level: state.MaxLevel}}
	for _, p := range policies {
		cmds = append(cmds, state.PutACLPolicy{Policy: p})
	}
	for i, cmd := range cmds {
		if err, failed := store.ApplyCommand(uint64(i+1), 1, cmd).(error); failed {
			t.Fatal(err)
		}
	}
	return new(RightsCache).Workload(store.Snapshot(), task)
}

func TestImplicitRights(t *testing.T) {
	r := workloadRights(t, state.JobACL{Namespace: "shop", JobID: "web*", Group: "g", Task: "t"})
	for path, want := range map[string]bool{
		"nomad/jobs": true, "nomad/jobs/web*": true, "nomad/jobs/web*/g": true, "nomad/jobs/web*/g/t": true,
		"nomad/jobs/web2": false, "nomad/jobs/web*/g/other": false, "nomad/jobs/web*/g/t/x": false, "app": false,
	} {
		if r.Variable("shop", path, state.VariableRead) != want || r.Variable("shop", path, state.VariableWrite) ||
			r.Variable("default", path, state.VariableRead) {
			t.Errorf("wrong rights for %s", path)
		}
	}
	if !r.Services("shop") || r.Services("default") || r.Services("") || r.Somewhere(api.CapReadJob) ||
		!r.Somewhere(api.CapVariables) || r.Everywhere(api.CapVariables) {
		t.Errorf("wrong capabilities: %+v", r)
	}
}

func TestWorkloadPolicies(t *testing.T) {
	task := state.JobACL{Namespace: "shop", JobID: "web", Group: "g", Task: "t"}
	for selector, want := range map[state.JobACL]bool{
		task: true, {Namespace: "shop"}: true, {Namespace: "shop", JobID: "web"}: true,
		{Namespace: "shop", JobID: "web", Group: "g"}:            true,
		{Namespace: "default", JobID: "web"}:                     false,
		{Namespace: "shop", JobID: "we"}:                         false,
		{Namespace: "shop", JobID: "web", Group: "h"}:            false,
		{Namespace: "shop", JobID: "web", Group: "g", Task: "u"}: false,
	} {
		p := namespacePolicy("*", "read")
		p.JobACL = &selector
		if r := workloadRights(t, task, p); r.Allows(api.CapReadJob, "shop") != want || r.Services("other") != want {
			t.Errorf("%+v: the policy applies: %t", selector, !want)
		}
	}
	deny := namespacePolicy("shop", "deny")
	deny.JobACL = &task
	if r := workloadRights(t, task, deny); r.Services("shop") || r.Variable("shop", "nomad/jobs", state.VariableRead) {
		t.Error("a denied namespace keeps the implicit rights")
	}
	deny.Namespaces = []state.NamespaceRule{{Name: "*", Variables: []state.VariableRule{
		{Path: "nomad/jobs", Capabilities: []string{state.VariableDeny}}}}}
	if r := workloadRights(t, task, deny); r.Variable("shop", "nomad/jobs", state.VariableRead) ||
		!r.Variable("shop", "nomad/jobs/web", state.VariableRead) {
		t.Error("a denied path must revoke the implicit right to it, and no other")
	}
}
