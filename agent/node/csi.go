package node

import (
	"context"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi"
	"github.com/drover-io/drover/volumes/csi/csinode"
)

// claimTimeout limits a request for a claim, during which the leader waits for the volume to be attached.
const claimTimeout = 20 * time.Second

func (c *Client) openCSI() (err error) {
	host := c.cfg.CSIHost
	if host == nil {
		host = &csi.LocalHost{}
	}
	c.csi, err = csinode.Open(csinode.Config{
		Dir: filepath.Join(c.cfg.DataDir, "client", "csi"), BootID: c.cfg.BootID, Host: host, Claim: c.claimCSIVolume,
		Released: c.csiVolumeReleased, Changed: c.LookAgain, Logger: c.log.Named("csi"),
	})
	if err == nil {
		c.addVolumeBackend(state.VolumeTypeCSI, c.csi)
	}
	return err
}

func (c *Client) requestCSIMount(ctx context.Context, use runtime.VolumeUse,
	req api.CSIMountRequest) (resp *api.CSIMountResponse, err error) {
	req.NodeID, req.AllocID, req.Key = c.cfg.NodeID, use.AllocID, use.Key
	err = c.peers.EachWithin(ctx, claimTimeout, func(ctx context.Context, peer *api.Client) (err error) {
		resp, err = peer.NodeCSIMount(ctx, &req)
		return err
	})
	return resp, err
}

func (c *Client) csiVolumeReleased(ctx context.Context, use runtime.VolumeUse) bool {
	resp, err := c.requestCSIMount(ctx, use, api.CSIMountRequest{Unmounting: true})
	return err == nil && resp.Released
}

func (c *Client) claimCSIVolume(ctx context.Context, use runtime.VolumeUse) (csinode.Claim, error) {
	var req api.CSIMountRequest
	if s := c.csi.Stats(use); s.Bytes.Total > 0 {
		req.Usage = &api.CSIUsage{UsedBytes: s.Bytes.Used, TotalBytes: s.Bytes.Total, UsedInodes: s.Inodes.Used,
			TotalInodes: s.Inodes.Total}
	}

	resp, err := c.requestCSIMount(ctx, use, req)
	if err != nil {
		return csinode.Claim{}, err
	}
	return csinode.Claim{Mount: resp.Mount, Waiting: resp.Waiting, Refused: resp.Refused}, nil
}

// CallCSI makes one of the leader's calls to a controller plugin on this node.
func (c *Client) CallCSI(ctx context.Context, call *api.CSICall) *api.CSIResult {
	var r api.CSIResult
	r.Response, r.Code, r.Message = csi.Relay(ctx, c.csi.Controller(call.AllocID, call.PluginID), call.Method,
		call.Request)
	return &r
}
