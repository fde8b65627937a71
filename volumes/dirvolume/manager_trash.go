package dirvolume

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/volumes"
	"github.com/drover-io/drover/volumes/trash"
)

// trashDir is next to the directories of volumes, whose names do not start with a dot.
const trashDir = ".deleted"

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

// Bins returns the bins that have the node's deleted directories.
func (m *Manager) Bins() trash.Bins {
	if m.trash.named == nil {
		return trash.Bins{m.trash.created}
	}
	return trash.Bins{m.trash.created, m.trash.named}
}

// locate returns the directory that an order refers to, and its bin. That is nil if there can be no such directory.
func (m *Manager) locate(o *api.VolumeOrder) (dir string, bin *trash.Bin) {
	if !o.Named {
		return m.store.Dir(o.Dir), m.trash.created
	}
	if dir = m.namedPath(o.Name); dir == "" {
		return "", nil
	}
	return dir, m.trash.named
}

// discard removes a volume, and keeps its data in the trash. It returns nil if there was none.
func (m *Manager) discard(ctx context.Context, o *api.VolumeOrder) (*api.DeletedCopy, error) {
	if o.Named && slices.Contains(m.InUse(), o.Name) {
		return nil, errors.New("an allocation may still be writing to it")
	}

	var kept *api.DeletedCopy
	dir, bin := m.locate(o)
	if _, err := os.Lstat(dir); bin != nil && !errors.Is(err, fs.ErrNotExist) {
		size, _ := diskspace.Measure(ctx, dir) // a lower bound only makes the node look fuller
		kept = &api.DeletedCopy{Volume: o.Keep, Primary: true, Bytes: size.Bytes, Remaining: trash.Lifetime}
		info, err := json.Marshal(kept)
		if err == nil {
			err = bin.Put(o.Keep.ID, dir, info, size.Bytes)
		}

		// A deletion must also work on a full disk, where its space is needed anyway.
		if errors.Is(err, syscall.ENOSPC) {
			m.log.Warn("cannot keep a deleted volume, because the disk is full", "volume", o.Name)
			kept = nil
		} else if err != nil {
			return nil, err
		}
	}

	if o.Named {
		return kept, m.removeNamed(o.Name)
	}
	return kept, m.store.Remove(o.Name, o.Dir)
}

// undelete takes a volume's directory out of the trash, and returns its path.
func (m *Manager) undelete(o *api.VolumeOrder) (string, error) {
	dir, bin := m.locate(o)
	if bin == nil {
		return "", trash.ErrGone
	}
	if !o.Named {
		return m.store.Reclaim(o.Name, o.Dir, func(path string) error { return bin.Take(o.Dir, path) })
	}

	if err := os.MkdirAll(filepath.Dir(dir), 0o711); err != nil {
		return "", err
	}
	return dir, bin.Take(o.Dir, dir)
}

// undeleteIfKept brings a directory back after the cluster was restored to a state from before its deletion. It does
// not take the name from a later volume.
func (m *Manager) undeleteIfKept(o *api.VolumeOrder) error {
	path := m.store.Path(o.Name)
	nameIsTaken := path != "" && path != m.store.Dir(o.Dir)
	if nameIsTaken || !m.trash.created.Has(o.Dir) {
		return nil
	}

	_, err := m.undelete(o)
	return err
}
