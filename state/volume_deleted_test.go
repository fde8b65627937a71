package state_test

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestRecreatedNamespaceDoesNotOwnDeletedVolumes(t *testing.T) {
	snap := st.New(t, st.Stateless).After(state.PutNamespace{Namespace: &state.Namespace{Name: "team"}})
	d := &state.DeletedVolume{
		Settings: state.Volume{Name: "data", Namespace: "team"}, ClusterID: snap.ClusterID(),
		NamespaceIndexes: []uint64{snap.Namespace("team").CreateIndex},
	}
	if got := snap.FormerOwners(d); len(got) != 1 {
		t.Fatalf("the owners are %v", got)
	}

	foreign := *d
	foreign.ClusterID = "another"
	if got := snap.FormerOwners(&foreign); got != nil {
		t.Errorf("a volume of another cluster has the owners %v", got)
	}

	for _, cmd := range []state.Command{
		state.DeleteNamespace{Name: "team"}, state.PutNamespace{Namespace: &state.Namespace{Name: "team"}},
	} {
		snap, _ = snap.With(snap.Index()+1, snap.LeadTerm(), cmd)
		if got := snap.FormerOwners(d); got != nil {
			t.Errorf("after %T, the owners are %v", cmd, got)
		}
	}
}

func TestUndeletingReplacesNothing(t *testing.T) {
	undelete := state.UndeleteVolume{
		Settings: &state.Volume{Name: "data", Pool: &state.PoolVolume{CapacityMB: 8}}, ID: "kept",
		NodeIDs: []string{"c"}, Generation: 1, Live: true,
	}
	st.Check(t, nil, changes(undelete), st.Cases[bool]{
		true: {"unused name": st.Stateless},
		false: {
			"pool":      nil,
			"directory": directory,
			"named": st.All(st.Stateless,
				st.Row(&state.VolumeOwner{Name: "data", Key: "data", Nodes: []string{"a"}})),
			"full pool": st.All(st.Stateless, func(c *st.Cluster) { c.Node("c").Resources.PoolMB = 1 }),
		},
	})
}
