package node

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/volumes"
	"github.com/drover-io/drover/volumes/trash"
)

const (
	// trashInterval is how often a node checks whether it needs the space of deleted volumes.
	trashInterval = time.Second
	// trashDir is next to the directories of volumes, whose names do not start with a dot.
	trashDir = ".deleted"
)

// volumeTrash has the node's deleted directories. The two kinds may be on different file systems.
type volumeTrash struct {
	created *trash.Bin
	named   *trash.Bin // nil if the node runs no containers
}

func openTrash(store *volumes.Store, namedPath func(string) string, log hclog.Logger) *volumeTrash {
	open := func(dir string) *trash.Bin {
		bin, err := trash.Open(dir)
		if err != nil { // the node can work without them
			log.Error("cannot read the deleted volumes", "dir", dir, "error", err)
		}
		return bin
	}

	t := &volumeTrash{created: open(store.Dir(trashDir))}
	if example := namedPath("volume"); example != "" {
		t.named = open(filepath.Join(filepath.Dir(example), trashDir))
	}
	return t
}

func (t *volumeTrash) bins() trash.Bins {
	if t.named == nil {
		return trash.Bins{t.created}
	}
	return trash.Bins{t.created, t.named}
}

// locate returns the directory that an order refers to, and its bin. That is nil if there can be no such directory.
func (v *volumeManager) locate(o *api.VolumeOrder) (dir string, bin *trash.Bin) {
	if !o.Named {
		return v.store.Dir(o.Dir), v.trash.created
	}
	if dir = v.namedPath(o.Name); dir == "" {
		return "", nil
	}
	return dir, v.trash.named
}

// discard removes a volume, and keeps its data in the trash. It returns nil if there was none.
func (v *volumeManager) discard(ctx context.Context, o *api.VolumeOrder) (*api.DeletedCopy, error) {
	if o.Named && slices.Contains(v.inUse(), o.Name) {
		return nil, errors.New("an allocation may still be writing to it")
	}

	var kept *api.DeletedCopy
	dir, bin := v.locate(o)
	if _, err := os.Lstat(dir); bin != nil && !errors.Is(err, fs.ErrNotExist) {
		size, _ := diskspace.Measure(ctx, dir) // a lower bound only makes the node look fuller
		kept = &api.DeletedCopy{Volume: o.Keep, Primary: true, Bytes: size.Bytes, Remaining: trash.Lifetime}
		info, err := json.Marshal(kept)
		if err == nil {
			err = bin.Put(o.Keep.ID, dir, info, size.Bytes)
		}

		// A deletion must also work on a full disk, where its space is needed anyway.
		if errors.Is(err, syscall.ENOSPC) {
			v.log.Warn("cannot keep a deleted volume, because the disk is full", "volume", o.Name)
			kept = nil
		} else if err != nil {
			return nil, err
		}
	}

	if o.Named {
		return kept, v.removeNamed(o.Name)
	}
	return kept, v.store.Remove(o.Name, o.Dir)
}

// undelete takes a volume's directory out of the trash, and returns its path.
func (v *volumeManager) undelete(o *api.VolumeOrder) (string, error) {
	dir, bin := v.locate(o)
	if bin == nil {
		return "", trash.ErrGone
	}
	if !o.Named {
		return v.store.Reclaim(o.Name, o.Dir, func(path string) error { return bin.Take(o.Dir, path) })
	}

	if err := os.MkdirAll(filepath.Dir(dir), 0o711); err != nil {
		return "", err
	}
	return dir, bin.Take(o.Dir, dir)
}

// undeleteIfKept brings a directory back after the cluster was restored to a state from before its deletion. It does
// not take the name from a later volume.
func (v *volumeManager) undeleteIfKept(o *api.VolumeOrder) error {
	path := v.store.Path(o.Name)
	nameIsTaken := path != "" && path != v.store.Dir(o.Dir)
	if nameIsTaken || !v.trash.created.Has(o.Dir) {
		return nil
	}

	_, err := v.undelete(o)
	return err
}

// allBins returns the bins of the directories and of the storage pool.
func (c *Client) allBins() trash.Bins { return append(c.volumes.trash.bins(), c.pool.Pool().Trash()) }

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
		for _, bin := range c.volumes.trash.bins() {
			err = errors.Join(err, bin.MakeRoom(), bin.Expire())
		}
		err = errors.Join(err, c.allBins().RemoveWhile(func() bool { return len(c.trashIDs()) > api.MaxDeletedCopies }))
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "remove deleted volumes", err)

		if ids := c.trashIDs(); !slices.Equal(ids, reported) {
			c.volumes.log.Info("the deleted volumes that this node keeps have changed", "before", len(reported),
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
