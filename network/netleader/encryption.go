package netleader

import (
	"context"

	"github.com/drover-io/drover/network/portcheck"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// RequireEncryption moves a cluster that has the default encryption of an older release to the current one, as far as
// that cuts off no node. The leader calls it periodically.
func (c *Controller) RequireEncryption(ctx context.Context) error {
	mode := nextEncryption(c.Snapshot())
	if mode == "" {
		return nil
	}

	c.Log.Info("changing the encryption of the pod network", "mode", mode)
	return c.Commit(ctx, state.SetNetworkDefault{Encryption: mode, Automatic: true, Time: c.Now()})
}

// nextEncryption returns the mode that the leader should set now, or "" for none.
//
// Setting state.EncryptionPreferred changes no rule. It tells the nodes that the upgrade is final and WireGuard's port
// is open, so that they may start to encrypt where their previous agents could not.
func nextEncryption(snap *state.Snapshot) string {
	if snap.Level() < feature.EncryptedPods || snap.EncryptionChosen() || len(portcheck.Unproven(snap)) > 0 {
		return ""
	}
	if snap.NetworkSettings().Encryption == "" {
		return state.EncryptionPreferred
	}

	// A node that is down counts too: its tasks may still be running.
	for n := range snap.PresentNodes() {
		if n.HasPods() && n.NetKey == "" {
			return ""
		}
	}
	return state.EncryptionRequired
}
