package health

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestTakenWebPortWarning(t *testing.T) {
	warnings := func(c *st.Cluster) int {
		o := newOverview(Input{Snap: c.Snapshot()})
		o.out, o.visible = &state.Overview{}, func(string) bool { return true }
		o.checkTakenWebPorts()
		return len(o.out.Warnings)
	}

	holds := func(c *st.Cluster) { c.Alloc.Ports = []state.AllocPort{{HostPort: 80}} }
	loopback := func(c *st.Cluster) { c.Alloc.Ports[0].HostIP = "127.0.0.1" }
	compose := func(c *st.Cluster) { c.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"docker_defaults": true} }
	st.Check(t, holds, warnings, st.Cases[int]{
		1: {"Compose service": compose},
		0: {"job file": st.All(), "stopping": st.All(compose, st.Stopping), "loopback": st.All(compose, loopback)},
	})
}
