package node

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/network/hostports"
)

// maxListeningPorts limits the size of state.AttrListeningPorts. The lowest ports are kept.
const maxListeningPorts = 500

// listeningPorts returns the ports of the host's own programs, which a job needs host access to publish. A
// program that the list still lacks keeps its port anyway; see package portholder.
func (c *Client) listeningPorts() []hostports.Port {
	if c.cfg.Simulated != nil {
		return nil
	}

	ports, err := hostports.ListeningPorts()
	if err != nil { // the pod network reports that when it binds a port
		c.log.Debug("cannot list the ports of the host's programs", "error", err)
	}

	allocated := map[int]bool{}
	if c.runner != nil { // nil during the first fingerprint
		for _, a := range c.runner.Assigned() {
			for _, p := range a.Ports {
				allocated[p.HostPort] = allocated[p.HostPort] || p.AllocIP == ""
			}
		}
	}
	ports = slices.DeleteFunc(ports, func(p hostports.Port) bool { return allocated[p.Number] })
	return ports[:min(len(ports), maxListeningPorts)]
}

func joinPorts(ports []hostports.Port) string {
	var texts []string
	for _, p := range ports {
		texts = append(texts, p.String())
	}
	return strings.Join(texts, ",")
}
