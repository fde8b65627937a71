package pool

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Kind says why a snapshot exists, which determines whether Maintain may delete it.
type Kind string

// The kinds of snapshots.
const (
	Scheduled Kind = "scheduled" // deleted first when the pool is short of space
	Base      Kind = "base"      // sent to or received from another node; deleted next, unless it is the only copy
	Manual    Kind = "manual"    // never deleted automatically
	Lost      Kind = "lost"      // the live image of a former primary; never deleted automatically

	transient Kind = "transient" // exists only as a mount
)

// Snapshot is an immutable image of a volume.
type Snapshot struct {
	ID       string // identifies the contents on all nodes
	Name     string // unique within the volume on this node
	Kind     Kind
	Schedule string    `json:",omitempty"` // the caller's name for the schedule that took it
	Time     time.Time // when it was taken, by the clock of the node that took it
	Seq      uint64    // orders the volume's snapshots on this node
	For      string    `json:",omitempty"` // ID of the volume whose snapshot a user requested
	Damaged  bool      `json:",omitempty"` // it was taken before a repair of the file system
	Capacity int64     `json:"-"`
	Used     int64     `json:"-"` // disk space, including the blocks that it shares

	Retention Retention `json:",omitzero"`
	// Order replaces Time for sorting if an earlier snapshot of the schedule has a later one.
	Order time.Time `json:",omitzero"`
	// Extra marks a scheduled snapshot that a wrong clock may have caused, and that must not displace another.
	Extra bool `json:",omitempty"`

	// Deployment identifies the deployment for which it was taken, and Index orders that one's requests.
	Deployment string `json:",omitempty"`
	Index      uint64 `json:",omitempty"`

	Protection Protection `json:",omitempty"`

	// Replace makes a new snapshot take the place of one with its name, which is deleted only once the image is ready.
	Replace bool `json:"-"`
}

// SortTime returns a time that increases with each snapshot of a schedule, even if the clock does not.
func (s Snapshot) SortTime() time.Time {
	if s.Order.IsZero() {
		return s.Time
	}
	return s.Order
}

// Retention is what the caller needs to expire a scheduled snapshot. It is replicated with the snapshot.
type Retention struct {
	Keep    int    // of its schedule; 0 if unknown
	Restore uint64 `json:",omitempty"` // the cluster's restore generation in which Keep applied
	Held    bool   `json:",omitempty"` // a restore has lowered Keep, so the snapshot does not expire
}

func snapshotDir(dir string) string { return filepath.Join(dir, "snapshots") }

func snapshotPath(dir, name, suffix string) string {
	return filepath.Join(snapshotDir(dir), name+suffix)
}

// listSnapshots returns the snapshots in the directory of a volume, oldest first. The caller holds p.mu.
func listSnapshots(dir string) ([]Snapshot, error) {
	names, err := listNames(snapshotDir(dir))
	if err != nil {
		return nil, err
	}
	var all []Snapshot
	for _, file := range names {
		if name, ok := strings.CutSuffix(file, imageSuffix); ok {
			s, err := readSnapshot(dir, name)
			if err != nil {
				return nil, err
			}
			all = append(all, s)
		}
	}
	slices.SortStableFunc(all, func(a, b Snapshot) int { return cmp.Compare(a.Seq, b.Seq) })
	return all, nil
}

func readSnapshot(dir, name string) (s Snapshot, err error) {
	if err := CheckName(name); err != nil {
		return s, err
	}
	info, err := os.Stat(snapshotPath(dir, name, imageSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return s, fmt.Errorf("snapshot %s: %w", name, ErrNotFound)
	} else if err != nil {
		return s, err
	}
	data, err := os.ReadFile(snapshotPath(dir, name, metaSuffix))
	if err != nil || json.Unmarshal(data, &s) != nil {
		// An image without a description stays available, but is neither deleted nor used as a base.
		s = Snapshot{Kind: Manual, Time: info.ModTime()}
	}
	s.Name = name
	s.Capacity, s.Used = sizes(info)
	return s, nil
}

// openSnapshot opens the image of a snapshot. Its contents remain valid if the snapshot is deleted.
func (p *Pool) openSnapshot(dir, name string) (*os.File, Snapshot, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, err := readSnapshot(dir, name)
	if err != nil {
		return nil, s, err
	}
	f, err := os.Open(snapshotPath(dir, name, imageSuffix))
	if err != nil {
		return nil, s, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH); err != nil { // see recycle
		return nil, s, errors.Join(err, f.Close())
	}
	return f, s, nil
}

// cloneSnapshot returns a writable clone of a snapshot.
func (p *Pool) cloneSnapshot(ctx context.Context, dir, name string) (tempImage, error) {
	src, _, err := p.openSnapshot(dir, name)
	if err != nil {
		return tempImage{}, err
	}
	defer src.Close() // read-only
	return p.cloneTemp(ctx, dir, src)
}

// commitSnapshot makes a synced image the volume's newest snapshot. It fills in the fields of s that are not set.
func (p *Pool) commitSnapshot(dir, image string, s Snapshot) (Snapshot, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, err := p.describeLocked(dir, s)
	if err != nil {
		return s, err
	}
	if err := p.rename(image, snapshotPath(dir, s.Name, imageSuffix)); err != nil {
		return s, err
	}
	return readSnapshot(dir, s.Name)
}

// describeLocked stores the description of a new snapshot, which has no effect until its image exists.
func (p *Pool) describeLocked(dir string, s Snapshot) (Snapshot, error) {
	if s.Replace {
		if err := p.deleteLocked(dir, s.Name, false); err != nil && !errors.Is(err, ErrNotFound) {
			return s, err
		}
	}
	if err := checkUnused(dir, s.Name); err != nil {
		return s, err
	}
	all, err := listSnapshots(dir)
	if err != nil {
		return s, err
	}
	s.ID, s.Kind = cmp.Or(s.ID, newID()), cmp.Or(s.Kind, Manual)
	if s.Time.IsZero() {
		s.Time = time.Now()
	}
	if s.permanent() {
		p.outdateLocked()
	}
	p.exhausted, p.examinedFree = time.Time{}, 0
	s.Seq = 1
	if len(all) > 0 {
		s.Seq = all[len(all)-1].Seq + 1
	}
	data, err := json.Marshal(s)
	if err != nil {
		return s, err
	}
	return s, p.writeFile(snapshotPath(dir, s.Name, metaSuffix), data)
}

func newID() string { return strings.ToLower(rand.Text()) }

func checkUnused(dir, name string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if exists(snapshotPath(dir, name, imageSuffix)) {
		return fmt.Errorf("snapshot %s: %w", name, ErrExist)
	}
	return nil
}

// Snapshot takes a snapshot of a volume's live image, with the Name, Kind and Schedule of s. It contains every write
// that was completed before the call. Snapshot returns ErrExist if the name is taken, and ErrNoSpace if the pool's
// headroom is in use or a manual snapshot could take the space of volumes.
func (p *Pool) Snapshot(ctx context.Context, id string, s Snapshot) (Snapshot, error) {
	defer p.locks.Lock(id)()
	dir, image, err := p.live(ctx, id)
	if err == nil && !s.Replace {
		err = checkUnused(dir, s.Name)
	}
	if err == nil {
		err = p.checkRoom(ctx, s)
	}
	if err != nil {
		return s, err
	}
	s.Time = cmp.Or(s.Time, time.Now())
	if err := p.flush(id, image); err != nil {
		return s, err
	}
	return p.capture(ctx, dir, s)
}

func (p *Pool) flush(id, image string) error {
	if !p.sys.mounted(p.mountDir(id)) {
		return nil
	}
	if err := p.sys.flush(image, p.mountDir(id)); err != nil {
		return fmt.Errorf("sync volume %s: %w", id, err)
	}
	p.touchIfWritten(id, image)
	return nil
}

// capture clones the live image in dir. The caller holds the volume's lock.
func (p *Pool) capture(ctx context.Context, dir string, s Snapshot) (Snapshot, error) {
	src, err := os.Open(filepath.Join(dir, liveFile))
	if err != nil {
		return s, err
	}
	defer src.Close() // read-only
	t, err := p.cloneTemp(ctx, dir, src)
	if err != nil {
		return s, err
	}
	defer t.discard()
	if s.Kind == Base || s.Kind == Scheduled { // these replace older snapshots
		if err := p.checkIntact(dir); err != nil {
			return s, err
		}
	}
	return p.commitAdmitted(ctx, dir, t.Name(), s)
}

// commitAdmitted is like commitSnapshot, but obeys the budget.
func (p *Pool) commitAdmitted(ctx context.Context, dir, image string, s Snapshot) (Snapshot, error) {
	err := p.admitSnapshots(ctx, s, []string{image}, func() (err error) {
		s, err = p.commitSnapshot(dir, image, s)
		return err
	})
	return s, err
}

// DeleteSnapshot deletes a snapshot, or returns ErrNotFound. Its mounts and transfers are not affected. It returns
// ErrBusy for the current copy of a replica.
func (p *Pool) DeleteSnapshot(ctx context.Context, id, name string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	v, err := p.volumeLocked(ctx, id)
	if err != nil {
		return err
	}
	if current, ok := v.Replicated(); ok && !v.Primary && current.Name == name {
		return fmt.Errorf("snapshot %s holds the data of this replica: %w", name, ErrBusy)
	}
	return p.deleteLocked(filepath.Join(p.root, id), name, false)
}

func (p *Pool) deleteLocked(dir, name string, recycle bool) (err error) {
	s, err := readSnapshot(dir, name)
	if err != nil {
		return err
	}
	if s.permanent() {
		p.outdateLocked()
	}
	image := snapshotPath(dir, name, imageSuffix)
	if recycle {
		err = p.recycle(dir, image)
	} else {
		err = os.Remove(image)
	}
	if err != nil {
		return err
	}
	p.step("after delete")
	return errors.Join(removeIfExists(snapshotPath(dir, name, metaSuffix)), p.syncDir(snapshotDir(dir)))
}

// MountSnapshot mounts a snapshot read-only and returns the mount point, which handle identifies. The name "" stands
// for the present state of the live image. If handle is mounted already, that mount is returned.
func (p *Pool) MountSnapshot(ctx context.Context, id, name, handle string) (string, error) {
	if err := CheckName(handle); err != nil {
		return "", err
	}
	defer p.locks.Lock(id)()
	dir, err := p.dir(ctx, id, false)
	if err != nil {
		return "", err
	}
	target := p.mountDir(id + "@" + handle)
	if p.sys.mounted(target) {
		return target, nil
	}
	// Mounting replays the journal, which must not change the snapshot. The clone is deleted at once, so its space is
	// freed however the mount ends.
	var t tempImage
	if name == "" {
		t, err = p.cloneLive(ctx, id)
	} else {
		t, err = p.cloneSnapshot(ctx, dir, name)
	}
	if err != nil {
		return "", err
	}
	defer t.discard()
	return p.mountClone(ctx, t, reader{id, handle})
}

func (p *Pool) mountClone(ctx context.Context, t tempImage, r reader) (string, error) {
	target := p.mountDir(r.id + "@" + r.handle)
	p.readerBlocks.Store(r, blockSet{}.with(p.extentsOf(t.Name())))
	return target, p.sys.mount(ctx, t.Name(), target, true)
}

func (p *Pool) cloneLive(ctx context.Context, id string) (tempImage, error) {
	dir, image, err := p.live(ctx, id)
	if err == nil {
		err = p.flush(id, image)
	}
	if err != nil {
		return tempImage{}, err
	}
	src, err := os.Open(image)
	if err != nil {
		return tempImage{}, err
	}
	defer src.Close() // read-only
	return p.cloneTemp(ctx, dir, src)
}

// UnmountSnapshot undoes MountSnapshot, if handle is mounted.
func (p *Pool) UnmountSnapshot(ctx context.Context, id, handle string) error {
	if err := errors.Join(CheckName(id), CheckName(handle)); err != nil {
		return err
	}
	defer p.locks.Lock(id)()
	p.readerBlocks.Delete(reader{id, handle})
	return p.sys.unmount(ctx, "", p.mountDir(id+"@"+handle))
}

// SnapshotMounts returns the handles of a volume's mounted snapshots.
func (p *Pool) SnapshotMounts(id string) (handles []string, err error) {
	names, err := listNames(p.mountDir(""))
	for _, name := range names {
		if handle, ok := strings.CutPrefix(name, id+"@"); ok {
			handles = append(handles, handle)
		}
	}
	return handles, err
}
