package apiserver

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestNodeHidesConditionsOfInvisibleVolumes(t *testing.T) {
	snap := state.NewStore().Snapshot()
	n := &state.Node{Conditions: []state.Condition{
		{Code: state.ConditionVolumeOperationFailing, Subject: "expand it: bank/ledger"},
		{Code: state.ConditionDiskFailing},
	}}

	anonymous := grant{Rights: new(Server).aclCache.Anonymous(snap)}
	if got := anonymous.visibleNode(snap, n).Conditions; !slices.Equal(got, n.Conditions[1:]) {
		t.Errorf("got %+v, want only DiskFailing", got)
	}
}

func TestNodeHidesAllocationsThatFillItsDisk(t *testing.T) {
	snap := state.NewStore().Snapshot()
	n := &state.Node{Conditions: []state.Condition{{Code: state.ConditionDiskSpaceLow, Subject: "/data\nid 12 GiB"}}}

	anonymous := grant{Rights: new(Server).aclCache.Anonymous(snap)}
	if got := anonymous.visibleNode(snap, n).Conditions[0].Subject; got != "/data" {
		t.Errorf("got %q, want only the directory", got)
	}
}
