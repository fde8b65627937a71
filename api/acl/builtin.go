package acl

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// PolicyManagement is the built-in policy that allows everything.
const PolicyManagement = "management"

// BuiltIn are the policies that every cluster has, in order of their names. Nobody can change them.
func BuiltIn() []*state.ACLPolicy {
	const read, write = state.AccessRead, state.AccessWrite
	in := func(access string, more ...api.Capability) []state.NamespaceRule {
		rule := state.NamespaceRule{Name: "*", Access: access}
		for _, c := range more {
			rule.Capabilities = append(rule.Capabilities, string(c))
		}
		return []state.NamespaceRule{rule}
	}
	developer := in(write, api.CapAllocNodeExec) // it can run raw_exec jobs, so withholding this would protect nothing
	developer[0].Variables = []state.VariableRule{{Path: "*",
		Capabilities: []string{state.VariableList, state.VariableWrite}}}
	return []*state.ACLPolicy{
		{
			Name: "deployer", Description: "runs jobs, and does not look into tasks: for pipelines",
			Namespaces: in(read, api.CapSubmitJob, api.CapDispatchJob, api.CapAllocLifecycle, api.CapReadLogs),
			Node:       read, Image: write, Volume: read,
		},
		{
			Name: "developer", Description: "runs jobs, looks into tasks, and writes variables without reading them",
			Namespaces: developer, Node: read, Agent: read, Image: write, Volume: read,
		},
		{Name: PolicyManagement, Description: "does everything, and says who may do what"},
		{
			Name: "monitor", Description: "reads metrics, and how nodes and jobs are",
			Namespaces: in(read), Node: read, Agent: read, Operator: read,
		},
		{
			Name: "operator", Description: "takes care of nodes, servers and storage, and sees jobs",
			Namespaces: in(read, api.CapAllocLifecycle, api.CapReadLogs),
			Node:       write, Agent: write, Operator: write, Image: write, Volume: write,
		},
		{
			Name: "viewer", Description: "sees everything but files and variables, and changes nothing",
			Namespaces: in(read, api.CapReadLogs), Node: read, Agent: read, Operator: read, Image: read, Volume: read,
		},
	}
}

// Policy is a policy that somebody wrote or that is built in; nil for none.
func Policy(snap *state.Snapshot, name string) *state.ACLPolicy {
	all := BuiltIn()
	if i := slices.IndexFunc(all, func(p *state.ACLPolicy) bool { return p.Name == name }); i >= 0 {
		return all[i]
	}
	if api.PolicyScope(name) != "" {
		return scopedPolicy(snap, name)
	}
	return snap.ACLPolicy(name)
}

// With names the built-in policies that have a capability, beside management.
func With(c api.Capability) (names []string) {
	for _, p := range BuiltIn() {
		if p.Name != PolicyManagement && compile(slices.Values([]*state.ACLPolicy{p})).Somewhere(c) {
			names = append(names, p.Name)
		}
	}
	return names
}
