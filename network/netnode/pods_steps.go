package netnode

import (
	"context"
	"slices"

	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// Steps returns the setup step that creates and removes an allocation's network namespace.
func (p *Pods) Steps(in runtime.StepInput) []runtime.Step {
	if !hasNetwork(in) {
		return nil
	}
	id := in.Alloc.ID
	return []runtime.Step{{
		Name:     "network",
		Outdated: slices.Contains(p.misaddressed, id),
		Ensure: func(ctx context.Context) error {
			if in.Alloc.Slot == 0 {
				return network.MakeAlone(p.NetNS(id))
			}
			n, err := p.Network()
			if err != nil {
				return err
			}
			if err := p.awaitRules(ctx, in); err != nil {
				return err
			}
			return n.AddPod(ctx, podOf(in.Alloc, in.Job, in.Group))
		},
		Remove: func(ctx context.Context) error {
			if n, err := p.Network(); err == nil {
				return n.RemovePod(ctx, id)
			}
			p.releaseUnusedPorts(id)
			return network.Remove(p.NetNS(id))
		},
	}}
}

// hasNetwork reports whether an allocation has its own network namespace.
func hasNetwork(in runtime.StepInput) bool {
	isolated := len(in.Group.Networks) > 0 && in.Group.Networks[0].Mode == state.NetworkNone
	return in.Alloc.Slot > 0 || isolated
}
