package sched

import (
	"testing"

	"github.com/drover-io/drover/state"
)

// TestDriverTroubleHasItsReason: who asks why a node runs no containers is told what the node says of it.
func TestDriverTroubleHasItsReason(t *testing.T) {
	n := &site{vacancy: vacancy{fleetNode: &fleetNode{node: &state.Node{Drivers: map[string]state.DriverInfo{
		"containerd": {HealthDescription: "start the agent as root to run containers"},
	}}}}}
	for driver, want := range map[string]string{
		"containerd": `driver "containerd" is missing: start the agent as root to run containers`,
		"exec":       `driver "exec" is missing`,
	} {
		reasons := driverFilter{}.rejects(&ask{drivers: []string{driver}}, n)
		if len(reasons) != 1 {
			t.Fatalf("%s: %v", driver, reasons)
		}
		local, ok := reasons[0].(localReason)
		if !ok || local.here(nil, n) != want {
			t.Errorf("%s: %+v", driver, reasons[0])
		}
	}
}
