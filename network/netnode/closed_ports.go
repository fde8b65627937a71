package netnode

import (
	"context"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// closedPorts implements network.Config.ClosedPorts.
func (p *Pods) closedPorts(t *state.NetTable) (all []state.AllocPort) {
	for _, a := range p.runner.Assigned() {
		if a.Job.ClosesRoutedPorts {
			all = append(all, t.ClosedPorts(a.Job, a.Alloc, p.node())...)
		}
	}
	return all
}

// ClosedPortSteps returns the setup step that closes the ports of an allocation on the host network before a task
// listens on them. Those of a pod are closed when they are published.
func (p *Pods) ClosedPortSteps(in runtime.StepInput) []runtime.Step {
	if in.Alloc.Slot > 0 || !in.Job.ClosesRoutedPorts {
		return nil
	}

	return []runtime.Step{{Name: "closed ports", Ensure: func(context.Context) error {
		if n, err := p.Network(); err == nil {
			return n.ClosePorts()
		}
		return nil // only the machine's firewall protects a node without a pod network
	}}}
}
