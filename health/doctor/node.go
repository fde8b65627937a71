package doctor

import (
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/health/preflight"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/state"
)

// checkNode checks what tasks need of this node. It reads the node's own fingerprint, so it needs no leader.
func (d *Doctor) checkNode() []api.Finding {
	if d.Client == nil {
		return nil
	}

	n := d.Client.Fingerprint()
	return slices.Concat(checkDrivers(n), checkPodNetwork(n), checkIngress(n, d.Client.ForeignPorts()),
		describeForwarding(d.Client.RestrictsForwarding()))
}

func describeForwarding(restricted bool) []api.Finding {
	if !restricted {
		return nil
	}

	return []api.Finding{{
		Check: preflight.NameForwarding, Status: api.FindingOK,
		Message:  "the node does not route for other machines, because only Drover has turned on IP forwarding",
		Fix:      "To use the node as a router or NAT gateway:",
		Commands: []string{"echo 'net.ipv4.ip_forward = 1' > /etc/sysctl.d/90-forwarding.conf"},
	}}
}

func checkDrivers(n *state.Node) (out []api.Finding) {
	var healthy []string
	for _, name := range slices.Sorted(maps.Keys(n.Drivers)) {
		if info := n.Drivers[name]; info.Healthy {
			healthy = append(healthy, name)
		} else if info.Detected {
			out = append(out, api.Finding{Check: preflight.NameDriver, Status: api.FindingFailed,
				Message: fmt.Sprintf("the %s driver cannot start tasks: %s", name, info.HealthDescription)})
		}
	}

	if len(out) > 0 || len(healthy) == 0 {
		return out
	}
	return []api.Finding{{Check: preflight.NameDriver, Status: api.FindingOK,
		Message: "tasks can use " + preflight.List(healthy)}}
}

func checkPodNetwork(n *state.Node) []api.Finding {
	f := api.Finding{Check: preflight.NamePodNetwork, Status: api.FindingOK, Message: "the pod network is set up"}
	if fault := n.Attributes[state.AttrPodsFault]; fault != "" {
		f.Status, f.Message = api.FindingFailed, "the pod network is failing: "+fault
	} else if reason := n.Attributes[state.AttrNoPods]; reason != "" { // the node is not meant to have one
		f.Status, f.Message = api.FindingSkipped, "the node has no pod network: "+reason
	}

	if fault := n.Attributes[state.AttrNamesFault]; fault != "" {
		return []api.Finding{f, {Check: preflight.NameDNS, Status: api.FindingFailed,
			Message: "tasks cannot resolve service names: " + fault}}
	}
	return []api.Finding{f}
}

func checkIngress(n *state.Node, foreign []hostports.Reservation) []api.Finding {
	if problem := n.Attributes[state.AttrNoIngress]; problem != "" {
		return []api.Finding{{Check: preflight.NameIngress, Status: api.FindingWarning,
			Message: "the ingress does not serve all routes: " + problem}}
	}

	var left []string
	for _, r := range foreign {
		left = append(left, fmt.Sprintf("%s to %s", r.Port, r.Program))
	}
	if len(left) == 0 {
		return nil
	}
	return []api.Finding{{Check: preflight.NameIngress, Status: api.FindingOK,
		Message: "the node leaves " + preflight.List(left)}}
}

// checkHostContainerd warns if the node depends on a containerd that its operator has not chosen.
func (d *Doctor) checkHostContainerd() []api.Finding {
	address := containerd.AdoptedAddress(containerd.Config{
		Address: d.Config.Drivers.ContainerdAddress, DataDir: d.Config.DataDir,
	})
	if address == "" || !d.Config.Client.Enabled {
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
