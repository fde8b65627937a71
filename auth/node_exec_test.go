package auth

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestNodeExec checks that only policies that predate alloc-node-exec grant it implicitly.
func TestNodeExec(t *testing.T) {
	s := state.NewStore()
	old, fresh := namespacePolicy("*", "write"), namespacePolicy("*", "write")
	old.Name, fresh.Name = "old", "new"
	for i, cmd := range []state.Command{
		state.InitCluster{ClusterID: "c"}, state.Lead{NodeID: "s"}, state.RaiseLevel{Term: 1, Level: 3},
		state.PutACLPolicy{Policy: old}, state.RaiseLevel{Term: 1, Level: 4}, state.PutACLPolicy{Policy: fresh},
	} {
		if err, bad := s.ApplyCommand(uint64(i+1), 1, cmd).(error); bad {
			t.Fatal(err)
		}
		if p := Policy(s.Snapshot(), "old"); p != nil && !rights(p).Allows(api.CapAllocNodeExec, "default") {
			t.Errorf("at feature level %d an old policy has lost alloc-node-exec", s.Snapshot().Level())
		}
	}
	for name, want := range map[string]bool{"new": false, "developer": false, "developer@default": false} {
		r := rights(Policy(s.Snapshot(), name))
		if !r.Allows(api.CapAllocExec, "default") || r.Allows(api.CapAllocNodeExec, "default") != want {
			t.Errorf("policy %s: want alloc-exec, and alloc-node-exec = %t", name, want)
		}
	}
}
