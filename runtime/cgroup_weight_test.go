package runtime

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestComposeServiceWithoutReservationHasTheDefaultWeight(t *testing.T) {
	for followsDocker, want := range map[bool]int{true: unreservedCPU, false: state.LeastCPU} {
		task := &state.Task{
			Config: map[string]any{"docker_defaults": followsDocker}, Resources: state.Resources{CPU: state.LeastCPU},
		}
		if got := weighedCPU(&state.Node{}, task); got != want {
			t.Errorf("docker_defaults = %t: got %d MHz, want %d", followsDocker, got, want)
		}
	}
}
