package node

import (
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/network/podprobe"
	"github.com/drover-io/drover/state"
)

// LatestFingerprint returns what the node last found out about itself. The caller must not modify it.
func (c *Client) LatestFingerprint() *state.Node { return c.current() }

// RedirectedPorts returns the ports that the node forwards to allocations without listening: published ports, and those
// of TCP routes.
func (c *Client) RedirectedPorts() (all []hostports.Exposure) {
	for _, a := range c.runner.Assigned() {
		closed := c.NetTable().ClosedPorts(a.Job, a.Alloc, c.current())
		onAll := a.Job.AllAddressPorts(a.TaskGroup)
		for _, p := range a.Ports {
			addr, err := netip.ParseAddr(p.HostIP)
			if err != nil || p.HostPort == 0 || p.AllocIP == "" { // a task on the host network has its own socket
				continue
			}

			owner := "published port"
			if slices.Contains(closed, p) {
				owner = "for the cluster only"
			} else if onAll[p.Label] && !c.isBound() {
				addr = netip.IPv4Unspecified()
			}
			for _, protocol := range []string{"tcp", "udp"} {
				if p.Protocol == "" || p.Protocol == protocol {
					port := hostports.Port{Number: p.HostPort, Protocol: protocol}
					all = append(all, hostports.Exposure{Addr: addr, Port: port, Owner: owner})
				}
			}
		}
	}
	return append(all, c.tcpRoutePorts()...)
}

func (c *Client) tcpRoutePorts() (all []hostports.Exposure) {
	table := c.NetTable()
	if table == nil {
		return nil
	}

	for _, text := range []string{c.cfg.HostIP, c.HeldFloatingIP()} {
		addr, err := netip.ParseAddr(text)
		if err != nil { // the node holds no floating IP
			continue
		}

		for i := range table.Services {
			for _, p := range table.Services[i].TCP {
				port := hostports.Port{Number: p.Port, Protocol: "tcp"}
				all = append(all, hostports.Exposure{Addr: addr, Port: port, Owner: "TCP route"})
			}
		}
	}
	return all
}

// RunningPods returns the allocations that have their own IP address and a running task, sorted by ID.
func (c *Client) RunningPods() (pods []podprobe.Pod) {
	if c.pods == nil {
		return nil
	}

	hasAddress := map[string]bool{}
	for _, a := range c.runner.Assigned() {
		hasAddress[a.ID] = a.Slot > 0
	}
	for _, id := range c.runner.Running() {
		if hasAddress[id] {
			pods = append(pods, podprobe.Pod{AllocID: id, NetNS: c.pods.NetNS(id)})
		}
	}
	return pods
}

// RestrictsForwarding reports whether the pod network keeps other machines from using this one as a router.
func (c *Client) RestrictsForwarding() bool {
	_, owns := ownsForwarding(filepath.Join(c.cfg.DataDir, "client"), "/")
	return owns
}

// DNSDomain returns the domain for which the node's DNS server answers, or "" if the node has none.
func (c *Client) DNSDomain() string {
	if c.edge == nil {
		return ""
	}
	return edge.Domain
}
