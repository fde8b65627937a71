package network

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// withAccess returns the pod with the network policy and the ports that a newer version of its job imposes on it.
func (p Pod) withAccess(overrides []state.NetAccess) Pod {
	job := state.JobKey{Namespace: p.Namespace, ID: p.JobID}
	for _, x := range overrides {
		if x.Job != job || x.Group != p.Group || x.Version < p.JobVersion {
			continue
		}

		p.Callers = x.Callers
		p.Ports = slices.DeleteFunc(slices.Clone(p.Ports), func(port state.AllocPort) bool {
			return slices.ContainsFunc(x.Closed, func(closed state.Port) bool {
				return closed.Label == port.Label && closed.Value == port.HostPort
			})
		})
	}
	return p
}
