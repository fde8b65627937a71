package auth

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// PolicyManagement is the built-in policy that allows everything.
const PolicyManagement = "management"

// PolicyHostAccess is the built-in policy that extends the other policies of its holder to privileged jobs.
const PolicyHostAccess = "host-access"

// BuiltInPolicies returns the policies that every cluster has, sorted by name. They cannot be modified.
func BuiltInPolicies() []*state.ACLPolicy {
	const read, write = state.AccessRead, state.AccessWrite
	allNamespaces := func(access string, extra ...api.Capability) []state.NamespaceRule {
		rule := state.NamespaceRule{Name: "*", Access: access}
		for _, c := range extra {
			rule.Capabilities = append(rule.Capabilities, string(c))
		}
		return []state.NamespaceRule{rule}
	}
	developer := allNamespaces(write)
	developer[0].Variables = []state.VariableRule{{Path: "*",
		Capabilities: []string{state.VariableList, state.VariableWrite}}}
	policies := []*state.ACLPolicy{
		{
			Name: state.PolicyCI, Description: "deploys containers that have no access to the nodes; for CI pipelines",
			Namespaces: allNamespaces(read, api.CapDeployContainers, api.CapReadLogs, api.CapCSIMountVolume),
			Node:       read, Image: read, Volume: read,
		},
		{
			Name: "deployer", Description: "deploys and restarts containers that have no access to the nodes",
			Namespaces: allNamespaces(read, api.CapSubmitJob, api.CapDispatchJob, api.CapAllocLifecycle,
				api.CapReadLogs, api.CapCSIMountVolume),
			Node: read, Image: read, Volume: read,
		},
		{
			Name:        "developer",
			Description: "runs containers, has exec and file access to them, and writes but cannot read variables",
			Namespaces:  developer, Node: read, Agent: read, Image: read, Volume: read,
		},
		{
			Name:        PolicyHostAccess,
			Description: "extends other policies to jobs that have access to the nodes; amounts to root on them",
			Namespaces:  allNamespaces("", api.CapHostAccess),
			Image:       write, // an imported image replaces those of its name, also in privileged jobs
		},
		{Name: PolicyManagement, Description: "has full access, including ACL management"},
		{
			Name: "monitor", Description: "reads metrics and the status of nodes and jobs",
			Namespaces: allNamespaces(read), Node: read, Agent: read, Operator: read,
		},
		{
			Name: "operator", Description: "manages nodes, servers and storage, and reads jobs",
			Namespaces: allNamespaces(read, api.CapAllocLifecycle, api.CapReadLogs),
			Node:       write, Agent: write, Operator: write, Image: write, Volume: write,
		},
		{
			Name: "viewer", Description: "has read-only access to everything except task files and variables",
			Namespaces: allNamespaces(read, api.CapReadLogs), Node: read, Agent: read, Operator: read, Image: read,
			Volume: read,
		},
	}

	for _, p := range policies {
		p.ExplicitNodeExec = true // otherwise alloc-exec would include alloc-node-exec
	}
	return policies
}

// Policy returns the built-in or user-defined policy with the given name, or nil.
func Policy(snap *state.Snapshot, name string) *state.ACLPolicy {
	reservedLater := name == state.PolicyCI || name == PolicyHostAccess
	if reservedLater && snap.ACLPolicy(name) != nil { // it was stored before the name was reserved
		return snap.ACLPolicy(name)
	}
	if p := builtIn(name); p != nil {
		return p
	}
	if api.PolicyScope(name) != "" {
		return scopedPolicy(snap, name)
	}
	return snap.ACLPolicy(name)
}

// SourceRights returns the rights of a Git source, whose policies are separated by commas. It returns nil if one of
// them does not exist.
func SourceRights(snap *state.Snapshot, names string) *Rights {
	var policies []*state.ACLPolicy
	for name := range strings.SplitSeq(names, ",") {
		p := Policy(snap, name)
		if p == nil {
			return nil
		}
		policies = append(policies, p)
	}
	return RightsOf(policies...)
}

// builtIn returns the built-in policy with the given name, or nil.
func builtIn(name string) *state.ACLPolicy {
	for _, p := range BuiltInPolicies() {
		if p.Name == name {
			return p
		}
	}
	return nil
}

// PoliciesWith returns the names of the built-in policies that grant c, other than management.
func PoliciesWith(c api.Capability) (names []string) {
	for _, p := range BuiltInPolicies() {
		if p.Name != PolicyManagement && compile(slices.Values([]*state.ACLPolicy{p})).Somewhere(c) {
			names = append(names, p.Name)
		}
	}
	return names
}

// ScopablePolicies returns the names of the built-in policies that can be limited to a namespace.
func ScopablePolicies() []string {
	return []string{state.PolicyCI, "deployer", "developer", PolicyHostAccess, "viewer"}
}

// scopedPolicy returns a built-in policy that is limited to one namespace, or nil if name does not refer to one.
// Outside the namespace, the policy can only read nodes, whose responses omit other namespaces.
func scopedPolicy(snap *state.Snapshot, name string) *state.ACLPolicy {
	base, namespace, _ := strings.Cut(name, "@")
	// A namespace that exists has a valid name, and so no wildcard.
	if !slices.Contains(ScopablePolicies(), base) || snap.Namespace(namespace) == nil {
		return nil
	}

	p := builtIn(base)
	rule := p.Namespaces[0]
	rule.Name = namespace
	for i := range rule.Variables { // they count against the namespace's quota
		rule.Variables[i].Capabilities = append(rule.Variables[i].Capabilities, state.VariableDestroy)
	}
	return &state.ACLPolicy{
		Name: name, Description: p.Description + "; only in namespace " + namespace,
		Namespaces: []state.NamespaceRule{rule}, Node: state.AccessRead, ExplicitNodeExec: true,
	}
}
