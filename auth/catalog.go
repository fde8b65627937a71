package auth

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// PolicyCatalog is the policy that applies to clients of the Consul-compatible catalog that run on the cluster's nodes.
const PolicyCatalog = "consul-catalog"

// DefaultCatalogPolicy returns the policy that applies while no policy named PolicyCatalog is stored. It grants nothing
// to tokens.
func DefaultCatalogPolicy() *state.ACLPolicy {
	return &state.ACLPolicy{
		Name: PolicyCatalog, Description: "what programs on the nodes see in the Consul catalog without a token",
		Namespaces: []state.NamespaceRule{{Name: state.NamespaceDefault,
			Capabilities: []string{string(api.CapReadJob)}}},
	}
}

// CatalogNamespaces returns the sorted namespaces whose services the catalog shows without a token.
func CatalogNamespaces(snap *state.Snapshot) []string {
	p := snap.ACLPolicy(PolicyCatalog)
	// This policy is stored with its Rules. One without was written for tokens before the catalog existed, and must
	// not show its namespaces to everyone.
	if p == nil || p.Rules == "" {
		p = DefaultCatalogPolicy()
	}
	return compile(slices.Values([]*state.ACLPolicy{p})).ServiceNamespaces(snap)
}

// ServiceNamespaces returns the sorted namespaces in which r allows reading services.
func (r *Rights) ServiceNamespaces(snap *state.Snapshot) (names []string) {
	for n := range snap.Namespaces() {
		if r.Services(n.Name) {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	return names
}
