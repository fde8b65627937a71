package apiserver

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func networkHandlers() handlers {
	return handlers{
		"operator.network.read": read(readNetworkConfig, nil),
		"operator.network.set":  withBody(setNetworkConfig),
		"job.defaults":          read(readJobDefaults, nil),
	}
}

func readNetworkConfig(_ *call, snap *state.Snapshot) (*api.NetworkConfig, error) {
	s := snap.NetworkSettings()
	out := &api.NetworkConfig{DefaultMode: snap.DefaultNetworkMode(), Encryption: s.EncryptionMode(), MTU: &s.MTU}
	if snap.Passive() {
		out.RehearsalOutbound = new(!snap.NoOutbound())
	}
	return out, nil
}

func setNetworkConfig(c *call, req *api.NetworkConfig) (*api.WriteResponse, error) {
	if err := checkPodMTU(c.s.b.State.Snapshot(), req); err != nil {
		return nil, err
	}
	if req.RehearsalOutbound != nil {
		resp, err := c.commit(state.AllowOutbound{Allowed: *req.RehearsalOutbound, Time: c.s.b.Now()})
		if err != nil || *req == (api.NetworkConfig{RehearsalOutbound: req.RehearsalOutbound}) {
			return resp, err
		}
	}
	return c.commit(state.SetNetworkDefault{RequestID: c.requestID, Mode: req.DefaultMode, Encryption: req.Encryption,
		MTU: req.MTU, Time: c.s.b.Now()})
}

// checkPodMTU rejects an MTU that no node's link can carry. A node with a smaller link than the others uses a smaller
// MTU.
func checkPodMTU(snap *state.Snapshot, req *api.NetworkConfig) error {
	if req.MTU == nil {
		return nil
	}
	off := cmp.Or(req.Encryption, snap.NetworkSettings().Encryption) == state.EncryptionOff
	largest, link := 0, 0
	for n := range snap.Nodes() {
		fits := n.MTU - state.OverlayOverhead
		switch {
		case n.Attributes[state.AttrRouted] != "":
			fits = n.MTU
		case !off && n.NetKey != "":
			fits = n.MTU - state.EncryptionOverhead
		}
		if fits > largest {
			largest, link = fits, n.MTU
		}
	}
	if largest == 0 || *req.MTU <= largest {
		return nil
	}
	return api.NewError(api.CodeInvalid, fmt.Sprintf("use %d or less", largest),
		"an MTU of %d is too large for every node: the largest link has an MTU of %d, of which encapsulation takes "+
			"%d bytes",
		*req.MTU, link, link-largest)
}

func readJobDefaults(c *call, snap *state.Snapshot) (*api.JobDefaults, error) {
	if snap.PrivateNetworkDefault(c.opts.namespace) {
		return &api.JobDefaults{NetworkMode: state.NetworkBridge}, nil
	}
	return &api.JobDefaults{NetworkMode: state.NetworkHost}, nil
}

// resolveNetworks applies the default network mode to a job and appends to its warnings.
func (c *call) resolveNetworks(job *state.Job, warnings []string) (*state.Job, []string, error) {
	job, onHost := c.jobSnapshot().ResolveNetworks(job)
	if len(onHost) == 0 || c.s.b.CheckJob == nil {
		return job, append(warnings, onHost...), nil
	}
	// The parser validated these containers as if they had a private network.
	extra, err := c.s.b.CheckJob(job)
	if err != nil {
		return nil, nil, api.NewError(api.CodeInvalid, "", "%s", err)
	}
	extra = slices.DeleteFunc(extra, func(w string) bool { return slices.Contains(warnings, w) })
	return job, slices.Concat(warnings, extra, onHost), nil
}
