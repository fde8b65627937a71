package doctor

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestDoctorFailsWhenTasksCannotRun(t *testing.T) {
	healthy := state.DriverInfo{Detected: true, Healthy: true}
	for name, c := range map[string]struct {
		containerd state.DriverInfo
		attribute  string
		want       []string
	}{
		"healthy":          {healthy, "", []string{"ok driver", "ok pod-network"}},
		"driver is down":   {state.DriverInfo{Detected: true}, "", []string{"failed driver", "ok pod-network"}},
		"driver is absent": {state.DriverInfo{}, "", []string{"ok driver", "ok pod-network"}},
		"network is down":  {healthy, state.AttrPodsFault, []string{"ok driver", "failed pod-network"}},
		"no network":       {healthy, state.AttrNoPods, []string{"ok driver", "skipped pod-network"}},
		"DNS is down":      {healthy, state.AttrNamesFault, []string{"ok driver", "ok pod-network", "failed dns"}},
		"port is taken":    {healthy, state.AttrNoIngress, []string{"ok driver", "ok pod-network", "warning ingress"}},
	} {
		n := &state.Node{
			Drivers:    map[string]state.DriverInfo{"containerd": c.containerd, "exec": healthy},
			Attributes: map[string]string{c.attribute: "reason"},
		}

		var got []string
		for _, f := range slices.Concat(checkDrivers(n), checkPodNetwork(n), checkIngress(n, nil)) {
			got = append(got, f.Status+" "+f.Check)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestDoctorNamesRestrictedForwarding(t *testing.T) {
	if got := describeForwarding(true); len(got) != 1 || len(got[0].Commands) != 1 {
		t.Errorf("got %+v, want a finding with its command", got)
	}
	if got := describeForwarding(false); len(got) != 0 {
		t.Errorf("got %+v for a node that routes", got)
	}
}
