package apiserver

import (
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestNetworkPolicyProtectsHostPorts(t *testing.T) {
	withPolicy := func(c *statetest.Cluster) {
		c.Job.TaskGroups[0].Networks = []state.Network{{AllowFrom: []string{"none"}}}
		c.Alloc.Ports = []state.AllocPort{{HostPort: 5432}}
	}
	protected := func(c *statetest.Cluster) bool { return protectsPort(c.Snapshot(), "other", 5432) }

	statetest.Check(t, withPolicy, protected, statetest.Cases[bool]{
		true: {"running": nil, "stopping": statetest.Stopping},
		false: {
			"exited":       statetest.Exited,
			"no policy":    func(c *statetest.Cluster) { c.Job.TaskGroups[0].Networks = nil },
			"another port": func(c *statetest.Cluster) { c.Alloc.Ports[0].HostPort++ },
		},
	})
}
