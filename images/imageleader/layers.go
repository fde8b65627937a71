package imageleader

import (
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/state"
)

// locateLayer answers a query for one layer. It stays within the node's site and pool.
func (d *Directory) locateLayer(
	snap *state.Snapshot, q *imageshare.SourceQuery, to *state.Node, now time.Time,
) *imageshare.ImageSources {
	holders := d.layerSources(snap, q.Use, to)
	if len(holders) > 0 && q.Claim != imageshare.Release {
		return &imageshare.ImageSources{Holders: holders}
	}

	key := claimKey{use: q.Use, site: to.Site, pool: to.NodePool}
	key.use.Name, _, _ = strings.Cut(q.Use.Name, "/") // one registry must not delay the images of another
	return &imageshare.ImageSources{Claimant: d.applyClaim(key, q, now)}
}

// layerSources returns the nodes that have a layer in an image that the recipient of the pull may use.
func (d *Directory) layerSources(
	snap *state.Snapshot, use imageshare.ImageUse, to *state.Node,
) (out []imageshare.CopyHolder) {
	recipient := use.Tenant
	if use.Layer.Public {
		recipient = imageshare.EveryTenant
	}
	offers := func(c imageshare.ImageCopy) bool {
		return !c.Partial && grants(c, recipient) && slices.Contains(c.Layers, use.Layer.ID)
	}

	for id, r := range d.reports {
		n := snap.Node(id)
		nearby := n != nil && id != to.ID && n.Site == to.Site && n.NodePool == to.NodePool
		if !nearby || n.Status != state.NodeStatusReady {
			continue
		}
		if i := slices.IndexFunc(r.Copies, offers); i >= 0 {
			c := imageshare.ImageCopy{Key: r.Copies[i].Key}
			out = append(out, imageshare.CopyHolder{NodeID: id, Name: n.Name, Addr: n.PeerAddr, Copy: c})
		}
	}

	slices.SortFunc(out, func(a, b imageshare.CopyHolder) int { // as in sources
		return d.reports[b.NodeID].at.Compare(d.reports[a.NodeID].at)
	})
	return out[:min(len(out), maxHolders)]
}
