package node

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/volumes/trash"
)

// trashInterval is how often a node checks whether it needs the space of deleted volumes.
const trashInterval = time.Second

// namedVolumes lists the keys of the volumes that containers have created, for the node's registration.
func (c *Client) namedVolumes() []string {
	ctr, ok := c.drivers["containerd"].(*containerd.Driver)
	if !ok {
		return nil
	}
	keys, err := ctr.NamedVolumes()
	if err != nil {
		c.log.Warn("cannot list the volumes that containers have created", "error", err)
		if last := c.current(); last != nil {
			return last.NamedVolumes
		}
	}
	if len(keys) > state.MaxNamedVolumes {
		c.log.Warn("too many named volumes; some are not listed", "volumes", len(keys), "limit", state.MaxNamedVolumes)
		keys = keys[:state.MaxNamedVolumes]
	}
	return keys
}

// allBins returns the bins of the directories and of the storage pool.
func (c *Client) allBins() trash.Bins { return append(c.volumes.Bins(), c.pool.Pool().Trash()) }

// deletedVolumes lists the deleted volumes that the node has kept.
func (c *Client) deletedVolumes() (all []api.DeletedCopy) {
	for _, bin := range c.allBins() {
		for _, e := range bin.Entries() {
			var d api.DeletedCopy
			if json.Unmarshal(e.Info, &d) == nil && d.Volume != nil { // others only expire
				d.Bytes, d.Remaining = e.Bytes, e.Remaining()
				all = append(all, d)
			}
		}
	}
	return all
}

// spaceWithoutTrash counts the space of deleted volumes as free, so that they prevent no placement and displace no
// image or log.
func (c *Client) spaceWithoutTrash(path string) (diskspace.Space, error) {
	space, err := diskspace.Stat(path)
	space.Free.Bytes = min(space.Total.Bytes, space.Free.Bytes+c.allBins().On(path).Bytes())
	return space, err
}

// maintainTrash removes deleted volumes when they expire or their space is needed, until ctx is canceled.
func (c *Client) maintainTrash(ctx context.Context) error {
	var reported []string
	for pause.For(ctx, trashInterval) == nil {
		err := c.pool.Pool().MaintainTrash(ctx)
		for _, bin := range c.volumes.Bins() {
			err = errors.Join(err, bin.MakeRoom(), bin.Expire())
		}
		err = errors.Join(err, c.allBins().RemoveWhile(func() bool { return len(c.trashIDs()) > api.MaxDeletedCopies }))
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "remove deleted volumes", err)

		if ids := c.trashIDs(); !slices.Equal(ids, reported) {
			c.volumeLog().Info("the deleted volumes that this node keeps have changed", "before", len(reported),
				"now", len(ids))
			reported = ids
			c.pool.ReportDeleted()
		}
	}
	return ctx.Err()
}

func (c *Client) trashIDs() (ids []string) {
	for _, bin := range c.allBins() {
		for _, e := range bin.Entries() {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

func (c *Client) volumeLog() hclog.Logger { return c.log.Named("volumes") }

// addVolumeBackend registers the backend that mounts the volumes of a type. It must be called before the runner is
// opened.
func (c *Client) addVolumeBackend(volumeType string, backend runtime.VolumeBackend) {
	if c.volumeBackends == nil {
		c.volumeBackends = map[string]runtime.VolumeBackend{}
	}
	c.volumeBackends[volumeType] = backend
}
