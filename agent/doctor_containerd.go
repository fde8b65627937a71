package agent

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime/containerd"
)

// checkHostContainerd warns if the node depends on a containerd that its operator has not chosen.
func (d doctor) checkHostContainerd() []api.Finding {
	address := containerd.AdoptedAddress(containerd.Config{
		Address: d.cfg.Drivers.ContainerdAddress, DataDir: d.cfg.DataDir,
	})
	if address == "" || !d.cfg.Client.Enabled {
		return nil
	}

	return []api.Finding{{
		Check: "containerd", Status: api.FindingWarning,
		Message: "containers and images are in the host's containerd at " + address + ", so stopping or removing it, " +
			"as with Docker, takes them down",
		Fix: "Set drivers.containerd.address to keep it, or move to the built-in containerd, which restarts the " +
			"node's tasks. On that node:",
		Commands: []string{"drover agent move-containerd", "systemctl start drover"},
	}}
}
