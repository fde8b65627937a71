package prereq

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

const createEdge = `echo 'node_pool "edge" {}' | drover node pool apply -`

func TestMissingPool(t *testing.T) {
	got := Check(cluster(t, nil), []*state.Job{job(t, "a", `node_pool = "edge"`, "", "")}, nil)
	if len(got) != 2 || got[0].Command != createEdge || !got[0].Blocking || got[1].Blocking {
		t.Errorf("got %+v, want the command that creates the pool, and then a node's configuration", got)
	}
}

// TestWorkersRejoin checks that the plan moves a server to another pool before a worker, which needs an invitation.
func TestWorkersRejoin(t *testing.T) {
	snap := cluster(t, nil)
	nodes := slices.Collect(snap.Nodes())
	for _, cmd := range []state.Command{
		state.FoundTrust{Term: 1, Keyring: state.Keyring{Certificate: []byte("c"), Key: []byte("k")},
			Founder: state.TrustedNode{NodeID: nodes[1].ID, Key: "k2", Server: true}},
		state.Invite{Invitation: state.Invitation{ID: "i", SecretHash: "h", Uses: -1, TTL: time.Hour}},
		state.Enrol{Invitation: "i", SecretHash: "h", NodeID: nodes[0].ID, Key: "k1", Role: state.RoleWorker},
	} {
		var result any
		snap, result = snap.With(snap.Index()+1, 1, cmd)
		if err, failed := result.(error); failed {
			t.Fatal(err)
		}
	}
	a, b := job(t, "a", `node_pool = "edge"`, "", ""), job(t, "b", `node_pool = "gpu"`, "", "")
	want := []string{
		`b on n1: client { node_pool = "gpu" }`, `a on n2: client { node_pool = "edge" }`,
		"b: drover invite --pool gpu",
	}
	if diff := cmp.Diff(want, entries(check(snap, a, b))); diff != "" {
		t.Errorf("with a plan (-want +got):\n%s", diff)
	}
	want = []string{`a: client { node_pool = "edge" }`, "a: drover invite --pool edge"}
	if diff := cmp.Diff(want, entries(check(snap, a))); diff != "" {
		t.Errorf("without a plan (-want +got):\n%s", diff)
	}
}
