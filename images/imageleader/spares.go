package imageleader

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/state"
)

// keptCopies is the number of nodes of each architecture that keep an image.
const keptCopies = 2

// planSpares orders nodes to keep and fetch the images that a failover or a rollback needs.
func (d *Directory) planSpares(snap *state.Snapshot) {
	d.demands.update(snap)
	for use, demand := range d.demands.byUse {
		if !demand.keep {
			continue
		}

		byArch := map[string][]*state.Node{}
		for _, n := range d.holders(snap, use) {
			byArch[archOf(n)] = append(byArch[archOf(n)], n)
		}
		for _, holders := range byArch {
			d.planImage(snap, use, holders)
		}
		if len(byArch) == 0 {
			d.planRepair(use)
		}
	}
}

// planRepair orders the nodes with a partial copy to complete it. They raise a condition while they find no source.
func (d *Directory) planRepair(use imageshare.ImageUse) {
	id := imageshare.ID(use.Name)
	for nodeID, c := range d.copies[id] {
		if c.Partial && grants(c, use.Tenant) && !slices.Contains(d.reports[nodeID].Failed, id) {
			d.orderFetch(nodeID, use)
		}
	}
}

func (d *Directory) orderFetch(nodeID string, use imageshare.ImageUse) {
	orders := d.orders[nodeID]
	orders.Fetch = append(orders.Fetch, use)
	d.orders[nodeID] = orders
}

func (d *Directory) planImage(snap *state.Snapshot, use imageshare.ImageUse, holders []*state.Node) {
	id := imageshare.ID(use.Name)
	slices.SortFunc(holders, func(a, b *state.Node) int {
		return cmp.Or(prefer(eligible(a), eligible(b)), compareRank(id, a, b))
	})
	for _, n := range holders[:min(len(holders), keptCopies)] {
		orders := d.orders[n.ID]
		orders.Keep = append(orders.Keep, id)
		d.orders[n.ID] = orders
	}
	if len(holders) >= keptCopies {
		return
	}

	if n := d.spareNode(snap, use, holders[0]); n != nil {
		d.orderFetch(n.ID, use)
	}
}

// spareNode returns the node that should copy an image from its only holder, or nil.
func (d *Directory) spareNode(snap *state.Snapshot, use imageshare.ImageUse, holder *state.Node) *state.Node {
	id := imageshare.ID(use.Name)
	size := d.copies[id][holder.ID].Size

	var candidates []*state.Node
	for nodeID, r := range d.reports {
		n := snap.Node(nodeID)
		accepts := nodeID != holder.ID && r.Room > size && !slices.Contains(r.Failed, id)
		suits := d.demands.byUse[use].allows(n) && n.Status == state.NodeStatusReady && archOf(n) == archOf(holder)
		if accepts && suits {
			candidates = append(candidates, n)
		}
	}
	if len(candidates) == 0 {
		return nil
	}

	return slices.MinFunc(candidates, func(a, b *state.Node) int {
		nearer := prefer(a.Site == holder.Site, b.Site == holder.Site)
		return cmp.Or(prefer(eligible(a), eligible(b)), nearer, compareRank(id, a, b))
	})
}

func eligible(n *state.Node) bool { return n.Eligibility == state.NodeEligible }

// compareRank orders nodes by a hash, which spreads the images and gives every leader the same result.
func compareRank(imageID string, a, b *state.Node) int {
	x, y := sha256.Sum256([]byte(imageID+a.ID)), sha256.Sum256([]byte(imageID+b.ID))
	return bytes.Compare(x[:], y[:])
}
