package node

import (
	"context"
	"io"
	"os"
	"path/filepath"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
	"github.com/drover-io/drover/volumes/pool/poolnode"
)

func (c Config) poolConfig() pool.Config {
	return pool.Config{Dir: c.StoragePoolDir(), Size: int64(c.Client.StoragePool.SizeMB) << 20,
		Simulated: c.Simulated != nil}
}

func (c *Client) openPool(ctx context.Context) (err error) {
	cfg := c.cfg.poolConfig()
	cfg.Trash = new(c.volumes.Bins())
	c.pool, err = poolnode.Open(ctx, poolnode.Config{
		Deleted: c.deletedVolumes,
		Pool:    cfg, UsesFile: filepath.Join(c.cfg.DataDir, "client", "pool-mounts.json"),
		NodeID: c.cfg.NodeID, Peers: c.peers, Logger: c.log,
		Session: c.poolSession, CopyDir: c.volumes.CopyForConversion, Changed: c.LookAgain,
		Restart: func(use runtime.VolumeUse, reason string) { c.runner.RestartForVolume(use, reason) },
		InUse:   func(use runtime.VolumeUse) bool { return c.runner.UsesVolume(use) },
		Rate:    func() int64 { return int64(c.agent.Config().Client.StoragePool.ReplicationRate) << 20 },
	})
	if err == nil {
		c.addVolumeBackend(state.VolumeTypePool, c.pool)
	}
	return err
}

func (c *Client) poolSession() (poolnode.Session, bool) {
	if !c.hasPolled() || c.pollCtx.Err() != nil {
		return poolnode.Session{}, false
	}
	_, leader := c.Leader()
	servers := peers.LeaderFirst(leader, c.cfg.Servers())
	return poolnode.Session{ClusterID: c.agent.ClusterID(), Boot: c.agent.Boot(), Servers: servers}, true
}

// SendPoolDelta writes the blocks of a pool volume that a replica lacks.
func (c *Client) SendPoolDelta(ctx context.Context, id string, req *api.PoolDeltaRequest, w io.Writer) error {
	return c.pool.SendDelta(ctx, id, req, w)
}

// poolTraces returns the mounts of the storage pool. A pool outside the data directory keeps its data.
func (c Config) poolTraces() (out []Trace) {
	dir := c.StoragePoolDir()
	p := pool.New(c.poolConfig())
	if p.HasMounts() {
		out = append(out, Trace{Kind: "mount", Name: dir, Remove: p.Shutdown})
	}
	if _, err := os.Stat(dir); err == nil && c.Client.StoragePool.Path != "" {
		out = append(out, keptTrace("storage pool", dir, "it is outside the data directory and may hold volumes"))
	}
	return out
}
