package csiapi

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Opener decrypts a volume's secrets.
type Opener func(key []byte, name string, sealed []byte) ([]byte, error)

// Mount returns the response to a node's request. It returns nil and no error if the allocation must first claim the
// volume. Only the node of an allocation that requests the volume gets a response.
func Mount(snap *state.Snapshot, req *api.CSIMountRequest, open Opener) (*api.CSIMountResponse, error) {
	a, v := snap.Alloc(req.AllocID), snap.Volume(req.Key)
	if req.Unmounting {
		return &api.CSIMountResponse{Released: released(v, req)}, nil
	}
	if a == nil || a.NodeID != req.NodeID || a.TerminalClient() {
		return nil, api.NewError(api.CodeForbidden, "", "allocation %.50s is not running on node %s", req.AllocID,
			req.NodeID)
	}
	var use state.CSIUse
	uses := v != nil && v.CSI != nil
	if uses {
		use, uses = snap.CSIUse(a, v)
	}
	if !uses {
		return &api.CSIMountResponse{Refused: "the allocation has no CSI volume of this name"}, nil
	}
	switch claim := v.CSI.Claim(a.NodeID); {
	case snap.Fenced(a):
		return &api.CSIMountResponse{Refused: "the allocation's lease has expired"}, nil
	case claim == nil || !slices.Contains(claim.Allocs, a.ID):
		return unclaimed(snap, a, v), nil
	case claim.Released():
		return &api.CSIMountResponse{Refused: "the volume was detached from this node"}, nil
	case claim.State == state.CSIClaimAttaching:
		delay := claim.Delay(snap.CSIPlugins()[v.CSI.PluginID])
		return &api.CSIMountResponse{Waiting: cmp.Or(delay, "plugin "+v.CSI.PluginID+" is attaching it")}, nil
	default:
		return attached(snap, v, claim, use, open), nil
	}
}

// released reports whether an allocation has lost its claim, or an operator has forced its release.
func released(v *state.Volume, req *api.CSIMountRequest) bool {
	if v == nil || v.CSI == nil {
		return true
	}
	c := v.CSI.Claim(req.NodeID)
	return c == nil || !slices.Contains(c.Allocs, req.AllocID) || c.Forced || c.State == state.CSIClaimFenced
}

func unclaimed(snap *state.Snapshot, a *state.Alloc, v *state.Volume) *api.CSIMountResponse {
	switch trouble := snap.CSIClaimTrouble(a, v); {
	case trouble == "":
		return nil
	case a.TerminalDesired(): // its poststop tasks must not wait for its replacement to stop
		return &api.CSIMountResponse{Refused: trouble}
	default:
		failing := func(c state.CSIClaim) bool { return c.State == state.CSIClaimDetaching && c.Problem != "" }
		if i := slices.IndexFunc(v.CSI.Claims, failing); i >= 0 {
			trouble += "; " + v.CSI.Claims[i].Problem
		}
		return &api.CSIMountResponse{Waiting: trouble}
	}
}

func attached(snap *state.Snapshot, v *state.Volume, claim *state.CSIClaim, use state.CSIUse,
	open Opener) *api.CSIMountResponse {
	c := v.CSI
	secrets, err := snap.CSISecrets(c, open)
	if err != nil {
		return &api.CSIMountResponse{Waiting: err.Error()}
	}
	options := c.MountOptions(secrets, use)
	m := &state.CSIMount{
		PluginID: c.PluginID, PluginNamespace: c.PluginNamespace, UID: c.ID, ExternalID: c.ExternalID,
		AccessMode: claim.AccessMode, ReadOnly: !use.Writes, FSType: options.FSType, MountFlags: options.MountFlags,
		Secrets: secrets.Secrets, Context: c.Context, PublishContext: claim.PublishContext, GID: v.GID,
	}
	if c.NodeExpansion {
		m.ExpandTo = v.Capacity
	}
	return &api.CSIMountResponse{Mount: m}
}
