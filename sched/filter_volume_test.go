package sched

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// Without --type, the command would create an empty directory in place of the share.
func TestRemedyForMissingShare(t *testing.T) {
	spec := &groupSpec{job: &state.Job{Namespace: "default"}}
	request := &state.VolumeRequest{Type: state.VolumeTypeNFS, Source: "media"}

	n := new(candidateNode)
	n.fleetNode = &fleetNode{node: new(state.Node)}

	got, _ := unpooledReason(spec, request, n).remedy(spec, nil)
	if want := "`drover volume create media --type nfs --source SOURCE`"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %s", got, want)
	}
}
