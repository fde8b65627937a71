package server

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
		"operator.network.set":  take(setNetworkConfig),
		"job.defaults":          read(readJobDefaults, nil),
	}
}

func readNetworkConfig(c *call, snap *state.Snapshot) (*api.NetworkConfig, error) {
	s := snap.NetworkSettings()
	cfg := &api.NetworkConfig{DefaultMode: snap.DefaultNetworkMode(), Encryption: s.EncryptionMode(), MTU: &s.MTU}
	if c.starting(snap) {
		cfg.DefaultMode = state.NetworkBridge
	}
	return cfg, nil
}

func setNetworkConfig(c *call, req *api.NetworkConfig) (*api.WriteResponse, error) {
	if err := c.awaitDefaults(); err != nil {
		return nil, err
	}
	if err := checkPodMTU(c.s.b.State.Snapshot(), req); err != nil {
		return nil, err
	}
	return c.written(state.SetNetworkDefault{RequestID: c.requestID, Mode: req.DefaultMode, Encryption: req.Encryption,
		MTU: req.MTU, Time: c.s.b.Now()})
}

// checkPodMTU refuses an MTU that no node's link can carry. Nodes with smaller links than others use a smaller MTU.
func checkPodMTU(snap *state.Snapshot, req *api.NetworkConfig) error {
	if req.MTU == nil {
		return nil
	}
	off := cmp.Or(req.Encryption, snap.NetworkSettings().Encryption) == state.EncryptionOff
	most, link := 0, 0
	for n := range snap.Nodes() {
		fits := n.MTU - state.OverlayOverhead
		switch {
		case n.Attributes[state.AttrRouted] != "":
			fits = n.MTU
		case !off && n.NetKey != "":
			fits = n.MTU - state.EncryptionOverhead
		}
		if fits > most {
			most, link = fits, n.MTU
		}
	}
	if most == 0 || *req.MTU <= most {
		return nil
	}
	return api.NewError(api.CodeInvalid, fmt.Sprintf("use %d or less", most),
		"an MTU of %d fits no node: the largest link has an MTU of %d, and encapsulation takes %d bytes of it",
		*req.MTU, link, link-most)
}

func readJobDefaults(c *call, snap *state.Snapshot) (*api.JobDefaults, error) {
	if c.starting(snap) || snap.PrivateNetworkDefault(c.opts.namespace) {
		return &api.JobDefaults{NetworkMode: state.NetworkBridge}, nil
	}
	return &api.JobDefaults{NetworkMode: state.NetworkHost}, nil
}

// starting reports whether the leader is about to give the cluster the defaults of a new one.
func (c *call) starting(snap *state.Snapshot) bool { return c.s.b.RaisesLevel && snap.IsNew() }

// awaitDefaults waits until a new cluster has stored its defaults.
func (c *call) awaitDefaults() error {
	if !c.starting(c.s.b.State.Snapshot()) {
		return nil
	}
	c.awaitLevel(2) // the first raise decides, whichever level it reaches
	if c.starting(c.s.b.State.Snapshot()) {
		return api.NewError(api.CodeConflict, "try again once all servers are running: see `drover server members`",
			"the cluster was just created and its leader has not heard from every server yet")
	}
	return nil
}

// resolveNetworks applies the default network mode to a job, and adds to its warnings.
func (c *call) resolveNetworks(job *state.Job, warnings []string) (*state.Job, []string, error) {
	if job.HasContainers() {
		if err := c.awaitDefaults(); err != nil {
			return nil, nil, err
		}
	}
	job, onHost := c.s.b.State.Snapshot().ResolveNetworks(job)
	if len(onHost) == 0 || c.s.b.CheckJob == nil {
		return job, append(warnings, onHost...), nil
	}
	// The parser has checked these containers as if they had their own network.
	more, err := c.s.b.CheckJob(job)
	if err != nil {
		return nil, nil, api.NewError(api.CodeInvalid, "", "%s", err)
	}
	more = slices.DeleteFunc(more, func(w string) bool { return slices.Contains(warnings, w) })
	return job, slices.Concat(warnings, more, onHost), nil
}
