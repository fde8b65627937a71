package pool

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// basePrefix starts the name of a snapshot of kind Base. The rest is its ID.
const basePrefix = "replica-"

// Replicated returns the newest snapshot that was taken for, or received from, another node.
func (v Volume) Replicated() (Snapshot, bool) {
	for _, s := range slices.Backward(v.Snapshots) {
		if s.Kind == Base {
			return s, true
		}
	}
	return Snapshot{}, false
}

// Checkpoint returns a snapshot of kind Base that contains every write that was completed before the call. If the
// volume has not changed since the last one, it returns that one.
func (p *Pool) Checkpoint(ctx context.Context, id string) (Snapshot, error) {
	defer p.locks.Lock(id)()
	return p.checkpoint(ctx, id)
}

// Seal is like Checkpoint, but returns ErrBusy unless nothing can write to the volume.
func (p *Pool) Seal(ctx context.Context, id string) (Snapshot, error) {
	defer p.locks.Lock(id)()
	dir, _, err := p.live(ctx, id)
	if err == nil {
		err = p.checkIdle(ctx, dir)
	}
	if err != nil {
		return Snapshot{}, err
	}
	return p.checkpoint(ctx, id)
}

func (p *Pool) checkpoint(ctx context.Context, id string) (Snapshot, error) {
	start := time.Now()
	dir, image, err := p.live(ctx, id)
	if err == nil {
		err = p.flush(id, image)
	}
	if err != nil {
		return Snapshot{}, err
	}
	v, err := p.Volume(ctx, id)
	if err != nil {
		return Snapshot{}, err
	}
	if last, ok := p.currentCheckpoint(dir, v); ok {
		return last, nil
	}
	if v.Mounted { // an image that is not written does not diverge from its snapshot, which thus needs no space
		if err := p.checkHeadroom(ctx); err != nil {
			return Snapshot{}, err
		}
	}
	sid := newID()
	return p.capture(ctx, dir, Snapshot{ID: sid, Name: basePrefix + sid, Kind: Base, Time: start})
}

// currentCheckpoint returns the last checkpoint of a flushed volume, if it has not changed since.
func (p *Pool) currentCheckpoint(dir string, v Volume) (Snapshot, bool) {
	last, ok := v.Replicated()
	busy := ok && v.Mounted && !p.cfg.Simulated && writtenSince(dir, last.Name) // a simulated flush always writes
	return last, ok && !busy && p.unchanged(dir, last.Name)
}

// writtenSince reports whether the live image in dir was modified after a snapshot. It spares a busy volume the cost of
// unchanged, but may miss a write.
func writtenSince(dir, name string) bool {
	live, liveErr := os.Stat(filepath.Join(dir, liveFile))
	old, oldErr := os.Stat(snapshotPath(dir, name, imageSuffix))
	return liveErr == nil && oldErr == nil && live.ModTime().After(old.ModTime())
}

// unchanged reports whether the live image in dir is known to equal a snapshot.
func (p *Pool) unchanged(dir, name string) bool {
	old, s, err := p.openSnapshot(dir, name)
	if err != nil {
		return false
	}
	defer old.Close() // read-only
	live, err := os.Open(filepath.Join(dir, liveFile))
	if err != nil {
		return false
	}
	defer live.Close() // read-only
	if info, err := live.Stat(); err != nil || info.Size() != s.Capacity {
		return false
	}
	changes, err := p.changes(old, live, s.Capacity)
	return err == nil && len(changes) == 0
}

// PruneBases deletes the snapshots of kind Base whose IDs are not in keep. A replica always keeps its newest one.
func (p *Pool) PruneBases(ctx context.Context, id string, keep ...string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	v, err := p.volumeLocked(ctx, id)
	if err != nil {
		return err
	}
	current, _ := v.Replicated()
	for _, s := range v.Snapshots {
		if s.Kind == Base && !slices.Contains(keep, s.ID) && (v.Primary || s.Name != current.Name) {
			err = errors.Join(err, p.deleteLocked(filepath.Join(p.root, id), s.Name, true))
		}
	}
	return err
}

// Promote creates the live image of a replica from one of its snapshots. It returns ErrExist if there is one.
func (p *Pool) Promote(ctx context.Context, id, name string) error {
	defer p.locks.Lock(id)()
	dir, err := p.dir(ctx, id, false)
	if err != nil {
		return err
	}
	image := filepath.Join(dir, liveFile)
	if exists(image) {
		return fmt.Errorf("live image of volume %s: %w", id, ErrExist)
	}
	t, err := p.cloneSnapshot(ctx, dir, name)
	if err != nil {
		return err
	}
	defer t.discard()
	for _, file := range []string{incomingFile, damagedFile} {
		if err := removeIfExists(filepath.Join(dir, file)); err != nil {
			return err
		}
	}
	return p.rename(t.Name(), image)
}

// Demote turns an unmounted primary into a replica. If its live image equals the snapshot with the ID handedOver, which
// another node has taken over, the image is deleted. Otherwise it is kept as a snapshot of kind Lost with the given
// name, and kept is true.
func (p *Pool) Demote(ctx context.Context, id, handedOver, name string) (kept bool, err error) {
	defer p.locks.Lock(id)()
	dir, image, err := p.live(ctx, id)
	if err == nil {
		err = p.checkIdle(ctx, dir)
	}
	if err != nil {
		return false, err
	}
	v, err := p.Volume(ctx, id)
	if err != nil {
		return false, err
	}
	if last, ok := v.Replicated(); ok && last.ID == handedOver && p.unchanged(dir, last.Name) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if exists(snapshotPath(dir, last.Name, imageSuffix)) { // Maintain may have deleted it
			return false, errors.Join(os.Remove(image), p.syncDir(dir))
		}
		return false, fmt.Errorf("snapshot %s: %w", last.Name, ErrNotFound)
	}
	s := Snapshot{Name: name, Kind: Lost}
	if info, err := os.Stat(image); err == nil {
		s.Time = info.ModTime()
	}
	_, err = p.commitSnapshot(dir, image, s)
	return err == nil, err
}
