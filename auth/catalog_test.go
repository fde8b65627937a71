package auth

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

// TestCatalogNamespaces checks that an upgrade does not publish the namespaces of a policy that was written for tokens.
func TestCatalogNamespaces(t *testing.T) {
	store := state.NewStore()
	check := func(cmd state.Command, want ...string) {
		t.Helper()
		if err, failed := store.ApplyCommand(store.Snapshot().Index()+1, 1, cmd).(error); failed {
			t.Fatal(err)
		}
		if got := CatalogNamespaces(store.Snapshot()); !slices.Equal(got, want) {
			t.Errorf("after %+v: got %v, want %v", cmd, got, want)
		}
	}
	put := func(id, namespace, rules string) state.Command {
		p := namespacePolicy(namespace, state.AccessRead)
		p.Name, p.Rules = PolicyCatalog, rules
		return state.PutACLPolicy{RequestID: id, Policy: p, Time: 3}
	}
	check(state.InitCluster{ClusterID: "c", Time: 1}, "default")
	check(state.Lead{NodeID: "s1", Time: 2}, "default")
	check(state.RaiseLevel{Term: 1, Level: 3}, "default")
	check(state.PutNamespace{RequestID: "1", Namespace: &state.Namespace{Name: "shop"}, Time: 3}, "default")
	check(put("2", "*", ""), "default")
	check(state.RaiseLevel{Term: 1, Level: 4}, "default")
	check(put("3", "*", `namespace "*" { policy = "read" }`), "default", "shop")
	check(put("4", "sh*", `namespace "sh*" { policy = "read" }`), "shop")
}
