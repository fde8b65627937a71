package pool

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/fsfreeze"
)

// maxPause limits how long flushed volumes stay frozen; see fsfreeze.Do.
const maxPause = 10 * time.Second

// part is one of several volumes that are captured at one instant.
type part struct {
	Volume
	dir   string
	live  *os.File
	same  Snapshot  // an existing snapshot that equals the live image, unless there is a clone
	clone tempImage // of the live image
}

// CheckpointAll is like Checkpoint for distinct volumes. The snapshots, in the order of ids, are of one instant.
func (p *Pool) CheckpointAll(ctx context.Context, ids []string) ([]Snapshot, error) {
	if len(ids) == 1 {
		s, err := p.Checkpoint(ctx, ids[0])
		return []Snapshot{s}, err
	}
	return p.captureAll(ctx, ids, Snapshot{Kind: Base})
}

// SnapshotAll is like Snapshot for distinct volumes. The snapshots, in the order of ids, are of one instant.
func (p *Pool) SnapshotAll(ctx context.Context, ids []string, s Snapshot) ([]Snapshot, error) {
	if len(ids) == 1 {
		s, err := p.Snapshot(ctx, ids[0], s)
		return []Snapshot{s}, err
	}
	return p.captureAll(ctx, ids, s)
}

// Latest returns the most recent state of volumes by ID: what the replicas among them hold between two commits, and
// checkpoints of one instant for the others.
func (p *Pool) Latest(ctx context.Context, ids []string) (map[string]Snapshot, error) {
	latest := map[string]Snapshot{}
	var live []string
	p.mu.Lock()
	for _, id := range ids {
		v, _ := p.volumeLocked(ctx, id) // CheckpointAll reports the error
		if s, ok := v.Replicated(); ok && !v.Primary {
			latest[id] = s
		} else {
			live = append(live, id)
		}
	}
	p.mu.Unlock()

	checkpoints, err := p.CheckpointAll(ctx, live)
	for i, s := range checkpoints {
		latest[live[i]] = s
	}
	return latest, err
}

// ClaimSnapshot sets Snapshot.For to the snapshot's own volume.
func (p *Pool) ClaimSnapshot(ctx context.Context, id, name string) error {
	return p.editSnapshot(ctx, id, name, func(s *Snapshot) { s.For = id })
}

// SetRetention sets Snapshot.Retention.
func (p *Pool) SetRetention(ctx context.Context, id, name string, r Retention) error {
	return p.editSnapshot(ctx, id, name, func(s *Snapshot) { s.Retention = r })
}

func (p *Pool) editSnapshot(ctx context.Context, id, name string, edit func(*Snapshot)) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	dir, err := p.dirLocked(ctx, id, false)
	if err != nil {
		return err
	}
	s, err := readSnapshot(dir, name)
	if err != nil {
		return err
	}

	edit(&s)
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return p.writeFile(snapshotPath(dir, name, metaSuffix), data)
}

func (p *Pool) captureAll(ctx context.Context, ids []string, like Snapshot) (all []Snapshot, err error) {
	like.Time = cmp.Or(like.Time, time.Now())
	err = p.withParts(ctx, ids, like, func(parts []*part) error {
		var images []string
		for _, t := range parts {
			if t.clone.File != nil {
				images = append(images, t.clone.Name())
			}
		}
		return p.admitSnapshots(ctx, like, images, func() (err error) {
			all, err = p.commitParts(parts, like)
			return err
		})
	})
	return all, err
}

// withParts calls do with the state of volumes at one instant, while it holds their locks.
func (p *Pool) withParts(ctx context.Context, ids []string, like Snapshot, do func([]*part) error) error {
	for _, id := range slices.Sorted(slices.Values(ids)) {
		defer p.locks.Lock(id)()
	}

	parts := make([]*part, len(ids))
	for i, id := range ids {
		parts[i] = &part{}
		defer parts[i].close()
		if err := p.preparePart(ctx, id, parts[i], like); err != nil {
			return err
		}
	}

	// If no volume has changed since it was cloned, the clones are of one instant already. Freezing writes to a file
	// system, so it would also make idle volumes look busy. For transient clones, MountAll always freezes.
	if like.Kind != transient && len(parts) > 1 && slices.ContainsFunc(parts, p.partChanged) {
		if err := p.cloneFrozen(ctx, parts); err != nil {
			return err
		}
	}
	return do(parts)
}

func (t *part) close() {
	if t.live != nil {
		_ = t.live.Close() // read-only
	}
	if t.clone.File != nil {
		t.clone.discard()
	}
}

// preparePart clones a volume while writes continue, unless its last checkpoint will do.
func (p *Pool) preparePart(ctx context.Context, id string, t *part, like Snapshot) error {
	dir, image, err := p.live(ctx, id)
	if err != nil {
		return err
	}
	t.dir = dir
	if err := p.flush(id, image); err != nil {
		return errs.First(p.checkIntact(dir), err)
	}
	if t.Volume, err = p.Volume(ctx, id); err != nil {
		return err
	}
	if t.live, err = os.Open(image); err != nil {
		return err
	}

	if last, ok := p.currentCheckpoint(dir, t.Volume); ok && like.Kind == Base {
		t.same = last
		return nil
	}
	kept := like.Kind != Base && like.Kind != transient
	if t.Mounted || kept {
		if err := p.checkRoom(ctx, like); err != nil {
			return err
		}
	}
	t.clone, err = p.cloneTemp(ctx, dir, t.live)
	return err
}

// partChanged reports whether a volume may have been written since preparePart.
func (p *Pool) partChanged(t *part) bool {
	switch {
	case !t.Mounted:
		return false
	case p.flush(t.ID, t.live.Name()) != nil:
		return true
	case t.clone.File == nil:
		return !p.unchanged(t.dir, t.same.Name)
	}
	changes, err := p.changes(t.clone.File, t.live, t.Capacity)
	return err != nil || len(changes) > 0
}

// cloneFrozen updates the clones while writes are paused. That is quick, because they share most extents already.
func (p *Pool) cloneFrozen(ctx context.Context, parts []*part) (err error) {
	mounted := slices.DeleteFunc(slices.Clone(parts), func(t *part) bool { return !t.Mounted })
	var dirs []string
	for _, t := range mounted {
		dirs = append(dirs, p.mountDir(t.ID))
		if t.clone.File != nil {
			continue
		}
		if t.clone, err = p.cloneTemp(ctx, t.dir, t.live); err != nil {
			return err
		}
	}

	err = p.sys.whileFrozen(dirs, func() (err error) {
		p.step("while frozen")
		for _, t := range mounted {
			err = errors.Join(err, p.sys.cloneAtOnce(ctx, t.clone.File, t.live))
		}
		return err
	})

	for _, t := range mounted {
		err = errors.Join(err, p.syncFile(t.clone.File))
	}
	return err
}

func (p *Pool) commitParts(parts []*part, like Snapshot) ([]Snapshot, error) {
	for _, t := range parts {
		if err := p.checkIntact(t.dir); err != nil {
			return nil, err
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	var all []Snapshot
	var renames []renaming
	for _, t := range parts {
		if t.clone.File == nil {
			all = append(all, t.same)
			continue
		}

		s := like
		s.ID, s.Capacity, s.Used = newID(), t.Capacity, t.Used
		if s.Kind == Base {
			s.Name = basePrefix + s.ID
		}
		s, err := p.describeLocked(t.dir, s)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
		renames = append(renames, renaming{t.clone.Name(), snapshotPath(t.dir, s.Name, imageSuffix)})
	}
	return all, p.renameAllLocked(renames)
}

func (*kernel) whileFrozen(dirs []string, f func() error) error {
	return fsfreeze.Do(dirs, maxPause, f)
}

func (*kernel) thaw(dir string) {
	_ = fsfreeze.Thaw(dir) // fails unless it is frozen
}

func (*kernel) cloneAtOnce(_ context.Context, dst, src *os.File) error {
	return unix.IoctlFileClone(int(dst.Fd()), int(src.Fd()))
}

// thawUnmounted thaws a volume that has lost its mount while it was frozen, as when the agent's container is killed.
// The kernel keeps such a file system, and its next mount would be frozen too.
func (p *Pool) thawUnmounted(ctx context.Context, dir string) {
	id, image := filepath.Base(dir), filepath.Join(dir, liveFile)
	if p.cfg.Simulated || p.sys.mounted(p.mountDir(id)) {
		return
	}
	dev := findLoop(image)
	if dev == nil {
		return
	}
	defer dev.Close() // read-only

	// If this fails, so does the next use of the volume, which reports it.
	if temp := p.mountDir("." + id); p.sys.mount(ctx, image, temp, false) == nil {
		p.sys.thaw(temp)
		_ = p.sys.unmount(ctx, "", temp)
	}
}
