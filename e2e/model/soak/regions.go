package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// PeerRegion is the name of Options.Peer.
const PeerRegion = "peer"

// region is what the model expects of the cluster as a region.
type region struct {
	name      string
	paired    bool
	peerCount int // of the peer's copy of web
}

// regionNames returns the names that the cluster may get, and that of its peer.
func regionNames() []string { return []string{"eu", "us", "asia", PeerRegion} }

func changeRegion(ctx context.Context, m *model, r *rand.Rand) error {
	return m.renameRegion(ctx, pick(r, regionNames()[:3]), r.IntN(4) > 0)
}

// renameRegion unpairs the region if necessary, renames it, and optionally pairs it.
func (m *model) renameRegion(ctx context.Context, name string, pair bool) error {
	if m.region.paired {
		if err := m.unpair(ctx); err != nil {
			return err
		}
	}

	m.region.name = name
	m.log("region rename %s", m.region.name)
	err := m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.RenameRegion(ctx, &api.RenameRegionRequest{Name: m.region.name}, w))
	})
	if err != nil || m.Peer == nil || !pair {
		return err
	}

	m.log("region pair %s %s", m.region.name, PeerRegion)
	for {
		err := m.pair(ctx) // a fault may keep one side from reaching the other
		if !errors.Is(err, api.ErrConflict) || pause.For(ctx, retryInterval) != nil {
			m.region.paired = true
			return err
		}
	}
}

func (m *model) pair(ctx context.Context) error {
	peer, _, err := m.Peer.Region(ctx, api.QueryOptions{})
	if err != nil {
		return err
	}

	return m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		own, _, err := c.Region(ctx, api.QueryOptions{})
		if err != nil {
			return err
		}
		if _, err := c.PairRegion(ctx, peer.Name, &peer.Pairing, w); err != nil {
			return err
		}
		return errOf(m.Peer.PairRegion(ctx, own.Name, &own.Pairing, w))
	})
}

func (m *model) unpair(ctx context.Context) error {
	m.log("region unpair %s, in both regions", PeerRegion)
	m.region.paired = false
	if _, err := m.Peer.UnpairRegion(ctx, m.region.name, api.WriteOptions{}); err != nil {
		return err
	}
	return m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.UnpairRegion(ctx, PeerRegion, w))
	})
}

// togglePeerService scales the peer's copy of web to 1 or to 0.
func togglePeerService(ctx context.Context, m *model, _ *rand.Rand) error {
	if m.Peer == nil {
		return nil
	}

	m.region.peerCount = 1 - m.region.peerCount
	m.log("--region %s job scale web %d", PeerRegion, m.region.peerCount)
	j := &job{namespace: api.DefaultNamespace, id: "web", file: peerWebFile}
	web, err := m.render(j, spec{}, m.region.peerCount)
	if err != nil {
		return err
	}
	return errOf(m.Peer.RegisterJob(ctx, &api.JobRegisterRequest{Job: web}, api.WriteOptions{}))
}

// peerWebFile has web's service, and a task that does nothing.
const peerWebFile = `
group "g" {
  count = [[.Count]]
  network {
    port "http" {}
  }
  service {
    name = "web"
    port = "http"
    [[template "regions" .]]
  }
  task "main" {
    [[.Native]]
  }
}`

// setUpRegion names and pairs the region, and starts the peer's service.
func (m *model) setUpRegion(ctx context.Context) error {
	if err := togglePeerService(ctx, m, nil); err != nil {
		return err
	}
	return m.renameRegion(ctx, regionNames()[0], true)
}

// regionIsKnown checks the part of I43 that concerns the name.
func regionIsKnown(ctx context.Context, m *model, v *view) error {
	for _, n := range v.nodes {
		if n.Status == state.NodeStatusReady && n.Region != m.region.name {
			return fmt.Errorf("node %s is in region %s, want %s", n.Name, n.Region, m.region.name)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, n := range m.nodes {
		self, err := m.cluster.API(n.index).AgentSelf(ctx)
		if err != nil {
			return err
		}
		if self.Region != m.region.name {
			return fmt.Errorf("the agent of %s is in region %s, want %s", n.name, self.Region, m.region.name)
		}
	}
	return nil
}

// peersAreConnected checks the rest of I43.
func peersAreConnected(ctx context.Context, m *model, v *view) error {
	if m.Peer == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	check := func(c *api.Client, peer string, ready bool) error {
		own, _, err := c.Region(ctx, api.QueryOptions{})
		if err != nil {
			return err
		}

		isCurrent := func(p api.PeerView) bool {
			return p.Name == peer && p.Status == state.PeerConnected && (p.Ready == 1) == ready
		}
		asExpected := len(own.Peers) == 0
		if m.region.paired {
			asExpected = slices.ContainsFunc(own.Peers, isCurrent)
		}
		if !asExpected {
			return fmt.Errorf("%s has the peers %+v; want paired: %t, web ready: %t", own.Name, own.Peers,
				m.region.paired, ready)
		}
		return nil
	}

	web := m.job("web")
	return errors.Join(
		check(m.cluster.API(m.nextNode()), PeerRegion, m.region.peerCount > 0 && !web.stopped),
		check(m.Peer, m.region.name, len(v.ready(web)) > 0),
	)
}
