package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/netshare"
	"github.com/drover-io/drover/volumes/shares"
	"github.com/drover-io/drover/volumes/shares/sharemount"
)

// openShares opens the backend for NFS and SMB volumes.
func (c *Client) openShares() (err error) {
	cfg := shares.Config{
		Dir: filepath.Join(c.cfg.DataDir, "client", "shares"), Mounter: &shares.Kernel{},
		Resolve: c.resolveShare, Changed: c.LookAgain,
		Restart: func(use runtime.VolumeUse, reason string) { c.runner.RestartForVolume(use, reason) },
	}
	if c.cfg.Simulated != nil {
		cfg.Mounter, cfg.NoSync = &shares.Simulated{}, true
	}
	if c.shares, err = shares.Open(cfg); err != nil {
		return err
	}
	c.addVolumeBackend(state.VolumeTypeNFS, c.shares)
	c.addVolumeBackend(state.VolumeTypeSMB, c.shares)
	return nil
}

// resolveShare fetches the description and the credentials of a volume from the servers.
func (c *Client) resolveShare(ctx context.Context, use runtime.VolumeUse) (netshare.Share, bool, error) {
	if os.Geteuid() != 0 && c.cfg.Simulated == nil {
		return netshare.Share{}, false, fmt.Errorf("the agent is not root: %w", runtime.ErrNotRetryable)
	}
	var resp *api.ShareMount
	err := c.peers.Each(ctx, func(ctx context.Context, peer *api.Client) (err error) {
		resp, err = peer.NodeShareMount(ctx, &api.ShareMountRequest{NodeID: c.cfg.NodeID, AllocID: use.AllocID,
			Key: use.Key})
		return err
	})
	switch {
	case errors.Is(err, api.ErrForbidden):
		return netshare.Share{}, false, fmt.Errorf("%w: %w", err, runtime.ErrNotRetryable)
	case err != nil:
		return netshare.Share{}, false, err
	case resp.Waiting != "":
		return netshare.Share{}, false, errors.New(resp.Waiting)
	}
	share, err := resp.Volume.Share()
	share.Login = netshare.Login{Username: resp.Username, Password: resp.Password, Domain: resp.Domain}
	return share, resp.OnlyWriter, err
}

// describeShares records in the node's attributes which shares it cannot mount, and which mounted ones do not work.
func (c *Client) describeShares(n *state.Node) {
	for _, kind := range []string{state.VolumeTypeNFS, state.VolumeTypeSMB} {
		if c.cfg.Simulated == nil && !sharemount.Supported(kind) {
			n.Attributes[state.AttrNoShareClient+kind] = "true"
		}
	}
	if c.shares != nil && c.shares.Problem() != "" {
		n.Attributes[state.AttrShareProblem] = c.shares.Problem()
	}
}
