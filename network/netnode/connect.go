package netnode

import (
	"slices"
	"strconv"

	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/state"
)

// loopbackPorts returns the ports of an allocation's Connect services, which may listen on 127.0.0.1.
func loopbackPorts(a *state.Alloc, g *state.TaskGroup) (ports []network.LoopbackPort) {
	for _, s := range g.AllServices() {
		if s.Connect == nil || s.Connect.SidecarService == nil {
			continue
		}

		port, _ := strconv.Atoi(s.PortLabel)
		if p := (&state.Offer{Alloc: a, Service: &s}).Port(); p != nil && p.AllocIP != "" {
			port = p.To
		}
		if port <= 0 {
			continue
		}

		// A published port would bypass the sidecar, so it does not lead to the loopback interface.
		published := slices.ContainsFunc(a.Ports, func(p state.AllocPort) bool { return p.To == port })
		hasIngressPort := s.Ingress != nil && s.Ingress.Port != 0
		ports = append(ports, network.LoopbackPort{Port: port, Internal: published && !hasIngressPort})
	}
	return ports
}

// allLoopbackPorts implements network.Config.LoopbackPorts.
func (p *Pods) allLoopbackPorts() map[string][]network.LoopbackPort {
	all := map[string][]network.LoopbackPort{}
	for _, a := range p.runner.Assigned() {
		if a.Slot > 0 {
			all[a.ID] = loopbackPorts(a.Alloc, a.Group)
		}
	}
	return all
}
