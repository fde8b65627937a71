package auth

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// ScopablePolicies returns the names of the built-in policies that can be limited to a namespace.
func ScopablePolicies() []string { return []string{state.PolicyCI, "deployer", "developer", "viewer"} }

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
	rule.Capabilities = slices.DeleteFunc(rule.Capabilities, // a shell on a node is not limited to a namespace
		func(c string) bool { return c == string(api.CapAllocNodeExec) })
	for i := range rule.Variables { // they count against the namespace's quota
		rule.Variables[i].Capabilities = append(rule.Variables[i].Capabilities, state.VariableDestroy)
	}
	return &state.ACLPolicy{
		Name: name, Description: p.Description + "; only in namespace " + namespace,
		Namespaces: []state.NamespaceRule{rule}, Node: state.AccessRead, ExplicitNodeExec: true,
	}
}
