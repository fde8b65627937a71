package imageleader

import (
	"cmp"
	"crypto/sha256"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// ImportedOrders compares a node's imported images with the recorded and the desired state. An unknown image is never
// dropped; that requires a row that marks it as removed.
func ImportedOrders(snap *state.Snapshot, req *api.ImagePollRequest) *api.ImagePollResponse {
	resp := &api.ImagePollResponse{ClusterID: snap.ClusterID(), Index: snap.Index()}
	if snap.Node(req.NodeID) == nil {
		return resp // the node must register first
	}
	for _, dgst := range req.Held {
		switch img := snap.Image(dgst); {
		case img == nil:
			if !slices.Contains(req.Busy, dgst) {
				resp.Announce = append(resp.Announce, dgst)
			}
		case img.Removed:
			resp.Drop = append(resp.Drop, dgst)
		}
	}
	for img := range snap.Images() {
		holds := slices.Contains(req.Held, img.Digest)
		switch {
		case holderOutdated(img, req.NodeID, holds):
			resp.Report = true
		case !holds && !img.Removed && !slices.Contains(req.Busy, img.Digest) && mustFetch(snap, img, req.NodeID):
			resp.Fetch = append(resp.Fetch, api.ImageOrder{Image: img, Holders: api.ImageHoldersOf(snap, img)})
		}
	}
	return resp
}

// holderOutdated reports whether an image's list of holders disagrees with a node's report and can be corrected.
func holderOutdated(img *state.Image, nodeID string, holds bool) bool {
	if slices.Contains(img.Holders, nodeID) {
		return !holds
	}
	return holds && !img.Removed && len(img.Holders) < state.MaxImageHolders
}

// mustFetch reports whether a node is chosen to hold a missing replica of an image. Nodes are ranked by a hash of image
// and node, so every server picks the same ones and the choice is stable while they fetch.
func mustFetch(snap *state.Snapshot, img *state.Image, nodeID string) bool {
	live := snap.LiveHolders(img)
	if len(live) == 0 || len(live) >= img.Copies {
		return false // no source, or enough replicas
	}
	var eligible []*state.Node
	for n := range snap.Nodes() {
		if n.Status == state.NodeStatusReady && n.Eligibility == state.NodeEligible && api.KeepsImages(n) &&
			!slices.Contains(img.Holders, n.ID) {
			eligible = append(eligible, n)
		}
	}
	rank := func(n *state.Node) string {
		sum := sha256.Sum256([]byte(img.Digest + n.ID))
		return string(sum[:])
	}
	slices.SortFunc(eligible, func(a, b *state.Node) int { return cmp.Compare(rank(a), rank(b)) })
	chosen := eligible[:min(len(eligible), img.Copies-len(live))]
	return slices.ContainsFunc(chosen, func(n *state.Node) bool { return n.ID == nodeID })
}

// AssignOwners sets the namespaces of an image that a node has announced. One that is added again after a restore keeps
// those that its holder remembers, because it may have lost the names that they were derived from.
func AssignOwners(snap *state.Snapshot, img *state.Image, restored bool) {
	switch {
	case snap.Level() < feature.PrivateImages:
		img.Private, img.Namespaces = false, nil
	case !restored || !img.Private:
		img.Namespaces = snap.ImageOwners(img)
		img.Private = len(img.Namespaces) > 0
	}
}
