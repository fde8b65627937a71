package pool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/volumes/trash"
)

// trashDir is not a valid volume ID, so the volumes in it are neither listed nor reserved.
const trashDir = "+deleted"

// Trash returns the bin of the deleted volumes, or nil if the pool is not open.
func (p *Pool) Trash() *trash.Bin { return p.trash.Load() }

// bins returns all bins of the node.
func (p *Pool) bins() trash.Bins {
	all := trash.Bins{p.Trash()}
	if p.cfg.Trash != nil {
		all = append(all, *p.cfg.Trash...)
	}
	return all
}

// trashOnDisk returns the bins on the file system of the pool's directory.
func (k *kernel) trashOnDisk() trash.Bins {
	if k.bins == nil {
		return nil
	}
	return k.bins().On(k.nearest())
}

// trashInPool returns the bins that take space from the volumes. The caller holds p.mu.
func (p *Pool) trashInPool() trash.Bins {
	if p.cfg.Simulated || p.root == "" {
		return trash.Bins{p.Trash()}
	}
	return p.bins().On(p.root)
}

// Discard is like Remove, but keeps the volume and info in the trash until Undelete, or until its space is needed.
func (p *Pool) Discard(ctx context.Context, id string, info []byte) error {
	defer p.locks.Lock(id)()
	v, err := p.Volume(ctx, id)
	if err != nil {
		return err
	}
	dir, err := p.dir(ctx, id, false)
	if err == nil {
		err = p.checkIdle(ctx, dir)
	}
	if err != nil {
		return err
	}

	// Only what the budget has counted so far counts as its size. A deletion therefore never exceeds the budget.
	size := p.updateFootprint(footprint{}, dir, v).with(p.extentsOf(currentImage(dir, v))).size()

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pulling[id] {
		return fmt.Errorf("volume %s is being replicated: %w", id, ErrBusy)
	}
	if err := p.openLocked(ctx, false); err != nil {
		return err
	}
	p.reserved, p.listed = 0, time.Time{}
	p.outdateLocked()
	return p.Trash().Put(id, dir, info, size)
}

// Undelete takes a volume out of the trash, if it is there and the pool has no other data of it.
func (p *Pool) Undelete(ctx context.Context, id string) error {
	if bin := p.Trash(); bin != nil && !bin.Has(id) {
		return nil
	}

	defer p.locks.Lock(id)()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.openLocked(ctx, false); errors.Is(err, ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}

	err := p.Trash().Take(id, filepath.Join(p.root, id))
	if errors.Is(err, trash.ErrGone) || errors.Is(err, fs.ErrExist) {
		return nil
	}
	p.listed = time.Time{}
	p.outdateLocked()
	return err
}

// MaintainTrash removes the deleted volumes that have expired, and those whose space is reserved for others. Volumes
// can thus be filled even while no agent is running. It must be called about every second.
func (p *Pool) MaintainTrash(ctx context.Context) error {
	if p.Trash() == nil || (len(p.Trash().Entries()) == 0 && p.bins().Bytes() == 0) {
		return nil
	}

	err := p.trimTrash(ctx)
	if len(p.Trash().Entries()) == 0 {
		p.discardIfEmpty(ctx)
	}
	return err
}

func (p *Pool) trimTrash(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.root == "" {
		return nil
	}

	// The permanent snapshots of a volume that was just deleted count twice until they have been measured again.
	bins, measured := p.trashInPool(), p.snapshotSpace.Load()
	permanent := p.permanent
	for _, e := range p.Trash().Entries() {
		if measured != nil {
			permanent -= (*measured)[e.ID]
		}
	}

	limit, err := p.sys.limit()
	if err == nil {
		err = bins.RemoveWhile(func() bool { return !budget{limit, p.reserved, permanent + bins.Bytes()}.fits() })
	}

	// A pool that has only deleted volumes returns its image to the machine.
	if ids, listErr := p.idsLocked(ctx); listErr == nil && len(ids)+len(p.pending) == 0 && !p.cfg.Simulated {
		err = errors.Join(err, trash.Bins{p.Trash()}.RemoveWhile(func() bool { return trash.IsShort(p.cfg.Dir, 0) }))
	}
	return errors.Join(err, p.Trash().Expire())
}

// yieldHeadroom removes deleted volumes while the pool's headroom is in use. The caller holds p.mu.
func (p *Pool) yieldHeadroom() {
	bins := p.trashInPool()
	if bins.Bytes() == 0 {
		return
	}

	_ = bins.RemoveWhile(func() bool { // the caller finds the pool short of space, and reports that
		p.sys.settle()
		size, free, err := p.sys.usage()
		return err == nil && free < headroom(size)
	})
	p.sys.settle()
}
