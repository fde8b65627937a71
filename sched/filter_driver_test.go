package sched

import (
	"testing"

	"github.com/drover-io/drover/state"
)

// TestDriverReasonIncludesDescription checks that the reason includes the health description that the node reports.
func TestDriverReasonIncludesDescription(t *testing.T) {
	n := &candidateNode{freeNode: freeNode{fleetNode: &fleetNode{node: &state.Node{Drivers: map[string]state.DriverInfo{
		"containerd": {HealthDescription: "start the agent as root to run containers"},
	}}}}}
	for driver, want := range map[string]string{
		"containerd": `driver "containerd" is missing: start the agent as root to run containers`,
		"exec":       `driver "exec" is disabled`,
	} {
		reasons := driverFilter{}.rejects(&groupSpec{drivers: []string{driver}}, n)
		if len(reasons) != 1 {
			t.Fatalf("%s: %v", driver, reasons)
		}
		local, ok := reasons[0].(nodeReason)
		if !ok || local.textOn(nil, n) != want {
			t.Errorf("%s: %+v", driver, reasons[0])
		}
	}
}
