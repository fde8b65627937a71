package auth

import (
	"cmp"
	"math"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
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
	return RightsOf(cmp.Or(storedCatalogPolicy(snap), DefaultCatalogPolicy())).ServiceNamespaces(snap)
}

func storedCatalogPolicy(snap *state.Snapshot) *state.ACLPolicy {
	// This policy is stored with its Rules. One without was written for tokens before the catalog existed, and must
	// not show its namespaces to everyone.
	if p := snap.ACLPolicy(PolicyCatalog); p != nil && p.Rules != "" {
		return p
	}
	return nil
}

// CatalogLimit returns which tasks see CatalogNamespaces in addition to their own: those of jobs from before level 8,
// or all once an operator has stored the policy, but none in a restricted namespace. It returns nil below level 8.
func CatalogLimit(snap *state.Snapshot) *api.CatalogLimit {
	if snap.Level() < feature.PrivateCatalog {
		return nil
	}

	limit := &api.CatalogLimit{CreatedUpTo: snap.CatalogReaders()}
	if storedCatalogPolicy(snap) != nil {
		limit.CreatedUpTo = math.MaxUint64
	}
	for n := range snap.Namespaces() {
		if limit.CreatedUpTo > 0 && snap.ConfinesDownloads(n.Name) {
			limit.Except = append(limit.Except, n.Name)
		}
	}
	return limit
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
