package pool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/volumes/trash"
)

// Errors that callers can test for with errors.Is.
var (
	ErrNotFound = errors.New("not found")
	ErrExist    = errors.New("already exists")
	ErrBusy     = errors.New("in use")
	ErrNoSpace  = errors.New("not enough space in the storage pool")
)

// The limits of a volume's capacity.
const (
	MinCapacity = 8 << 20
	MaxCapacity = 64 << 40
)

const (
	blockSize = 4096 // of the file systems and the loop devices

	imageMountPoint = "xfs"

	liveFile     = "live.img"
	incomingFile = "incoming.img" // an interrupted transfer, which the next one resumes
	spareFile    = "spare.img"    // see recycle
	recordFile   = "record.json"
	tempPrefix   = "tmp-"
	imageSuffix  = ".img"
	metaSuffix   = ".json"

	maxNameLen = 128
)

// Config configures a Pool.
type Config struct {
	// Dir holds the pool. It is created on first use, but its parent must exist.
	Dir string
	// Size limits the disk space of the pool, in bytes. Zero derives it from the free space.
	Size int64
	// Simulated replaces file systems and loop devices with ordinary files and directories. It needs no privileges,
	// and is meant for tests with little data.
	Simulated bool
	// Trash has the node's deleted directories. The pool counts their space as free, and takes it when it needs it.
	Trash *trash.Bins
}

// Pool is the storage pool of a node.
type Pool struct {
	cfg   Config
	sys   system
	locks keylock.Set // by volume ID; held while a live image is created, replaced, cloned, mounted or unmounted
	// resizing is held while a live image grows, or is mounted or unmounted. It is taken after locks, which Expand does
	// not wait for.
	resizing keylock.Set

	sizing sync.Mutex // held from choosing a head start until it is admitted; taken before admitting

	// admitting is held from checking the budget until the change is visible. It is taken after locks and before mu.
	admitting  sync.Mutex
	footprints map[string]footprint // by volume ID
	outdated   chan struct{}

	differences   atomic.Pointer[differences]      // see historyUsages
	snapshotSpace atomic.Pointer[map[string]int64] // see SnapshotSpace
	readerBlocks  sync.Map                         // the blockSet of each reader
	lineages      sync.Map                         // a string by volume ID; see Lineage
	written       sync.Map                         // a uint64 by volume ID; see touchIfWritten
	halted        sync.Map                         // a string by volume ID; see HaltedFor

	// mu guards the pool's file system and the names in it. It is never held while an image is cloned.
	mu       sync.RWMutex
	root     string               // directory of the volumes; "" until the pool is open
	pending  map[string]int64     // capacities of volumes whose image is being created, by ID
	pulling  map[string]bool      // by volume ID
	spares   map[string]time.Time // when each volume's spare was set aside
	reserved int64                // sum of the capacities of the volumes
	listed   time.Time            // when Maintain last computed it
	renaming bool                 // the journal may list renames that have not happened

	permanent int64     // budget.permanent when it was last measured
	exhausted time.Time // when Maintain last found nothing to delete; zero after a new snapshot

	trash        atomic.Pointer[trash.Bin] // the deleted volumes; nil while the pool is closed
	examinedFree int64                     // the free space when defendLocked last compared images, or 0

	warning atomic.Value // a string; see Status.Warning

	// step is called between the steps of every change. Tests use it to simulate a crash.
	step func(name string)
}

// system is the part of a pool that depends on the kernel.
type system interface {
	// probe returns why the machine cannot host the pool, or nil. It changes nothing.
	probe() error
	// open returns the directory of the volumes. If there is no pool yet, it creates one or returns ErrNotFound.
	open(ctx context.Context, create bool) (root string, err error)
	// close unmounts the pool. With discard, it also deletes the pool, which must be empty.
	close(ctx context.Context, discard bool) error
	// limit returns the size that the pool can reach.
	limit() (int64, error)
	// usage returns the current size of the open pool and its free space.
	usage() (size, free int64, err error)
	// reserve tries to make n bytes available in addition to the headroom.
	reserve(n int64) error
	// settle makes the space of deleted files and of speculative allocations available.
	settle()

	// clone atomically makes dst a copy of src, which may be in use.
	clone(ctx context.Context, dst, src *os.File) error
	// cloneAtOnce is like clone, but blocks writes to src for the whole time.
	cloneAtOnce(ctx context.Context, dst, src *os.File) error
	extents(f *os.File) ([]extent, error)

	// format creates an empty file system in an image. grows prepares it for a much larger size.
	format(ctx context.Context, image string, grows bool) error
	// mount creates dir and mounts the image there, unless it is mounted there already.
	mount(ctx context.Context, image, dir string, readOnly bool) error
	// unmount unmounts and removes dir, and waits until nothing uses the image. image may be "".
	unmount(ctx context.Context, image, dir string) error
	mounted(dir string) bool
	// flush writes a mounted file system to its image.
	flush(image, dir string) error
	// growMounted extends a mounted file system to the size of its image. It may return ErrNeedsRemount.
	growMounted(image, dir string) error
	// growImage does the same for an image that is not mounted.
	growImage(ctx context.Context, image string) error
	// shrinkImage reduces an image that is not mounted, and its file system.
	shrinkImage(ctx context.Context, image string, size int64) error
	// growsOnline reports whether growMounted works without ErrNeedsRemount.
	growsOnline() bool
	// space describes the file system that is mounted at dir.
	space(dir string) (Space, error)

	// whileFrozen calls f while the file systems that are mounted at dirs are flushed and cannot change.
	whileFrozen(dirs []string, f func() error) error
	thaw(dir string)

	// testWrite writes to the disk of a directory, and leaves no trace.
	testWrite(dir string) error
	// hasErrors reports whether the kernel has found errors in an image, which may be mounted at dir.
	hasErrors(image, dir string) bool
	// repair corrects the file system of an image that is not mounted.
	repair(ctx context.Context, image string) error
}

// New returns the pool in cfg.Dir. It does not access the disk. The pool is created with its first volume.
func New(cfg Config) *Pool {
	p := &Pool{
		cfg: cfg, pending: map[string]int64{}, pulling: map[string]bool{}, spares: map[string]time.Time{},
		step: func(string) {}, outdated: make(chan struct{}, 1),
	}
	p.sys = &kernel{dir: cfg.Dir, size: cfg.Size, bins: p.bins}
	if cfg.Simulated {
		p.sys = &simulated{dir: cfg.Dir, size: cfg.Size}
	}
	return p
}

// CheckName returns an error unless name is valid as a volume ID, a snapshot name or a mount handle.
func CheckName(name string) error {
	invalid := func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_.", r))
	}
	if name == "" || len(name) > maxNameLen || name[0] == '.' || name[0] == '-' || strings.ContainsFunc(name, invalid) {
		return fmt.Errorf(`invalid name %.140q: use 1 to %d letters, digits, "-", "_" and ".", and do not start with `+
			`"-" or "."`, name, maxNameLen)
	}
	return nil
}

// openLocked opens the pool unless it is open. It returns ErrNotFound if there is none and create is false.
func (p *Pool) openLocked(ctx context.Context, create bool) error {
	if p.root != "" && p.renaming {
		return p.finishRenames(p.root)
	} else if p.root != "" {
		return nil
	}
	root, err := p.sys.open(ctx, create)
	if err != nil {
		return err
	}
	if err := p.recover(ctx, root); err != nil {
		return fmt.Errorf("clean up after interrupted operations: %w", err)
	}
	bin, err := trash.Open(filepath.Join(root, trashDir))
	if err != nil {
		return fmt.Errorf("read the deleted volumes: %w", err)
	}
	p.root = root
	p.trash.Store(bin)
	return nil
}

// recover removes the temporary mounts and files of an earlier process.
func (p *Pool) recover(ctx context.Context, root string) error {
	mounts, err := listNames(p.mountDir(""))
	if err != nil {
		return err
	}
	for _, name := range mounts {
		if strings.HasPrefix(name, ".") {
			err = errors.Join(err, p.sys.unmount(ctx, "", p.mountDir(name)))
		} else {
			p.sys.thaw(p.mountDir(name)) // in case it was killed together with the helper that thaws
		}
	}
	if err := p.finishRenames(root); err != nil {
		return err
	}
	ids, listErr := listNames(root)
	for _, id := range ids {
		dir := filepath.Join(root, id)
		if strings.HasPrefix(id, ".") { // see Remove
			err = errors.Join(err, os.RemoveAll(dir))
			continue
		}
		p.thawUnmounted(ctx, dir)
		p.loadHalted(dir)
		names, _ := listNames(dir) // a directory that cannot be read fails only its own volume
		for _, name := range names {
			if strings.HasPrefix(name, tempPrefix) || name == spareFile {
				err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
			}
		}
	}
	return errors.Join(err, listErr)
}

// dirLocked returns the directory of a volume. Unless create is set, the volume must exist.
func (p *Pool) dirLocked(ctx context.Context, id string, create bool) (string, error) {
	if err := CheckName(id); err != nil {
		return "", err
	}
	err := p.openLocked(ctx, create)
	dir := filepath.Join(p.root, id)
	if err == nil {
		_, err = os.Stat(snapshotDir(dir))
	}
	switch missing := errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrNotFound); {
	case missing && !create:
		return "", fmt.Errorf("volume %s: %w", id, ErrNotFound)
	case missing && p.root != "":
		// XFS commits its log in order, so syncing the volume's first file also makes these directories durable.
		return dir, os.MkdirAll(snapshotDir(dir), 0o700)
	}
	return dir, err
}

// lockToRead locks p.mu for a caller that changes nothing. The lock is shared, unless openLocked has work to do.
func (p *Pool) lockToRead() (unlock func()) {
	p.mu.RLock()
	if p.root != "" && !p.renaming {
		return p.mu.RUnlock
	}
	p.mu.RUnlock()

	p.mu.Lock()
	return p.mu.Unlock
}

func (p *Pool) dir(ctx context.Context, id string, create bool) (string, error) {
	if create {
		p.mu.Lock()
		defer p.mu.Unlock()
	} else {
		defer p.lockToRead()()
	}
	return p.dirLocked(ctx, id, create)
}

func (p *Pool) mountDir(name string) string { return filepath.Join(p.cfg.Dir, "mounts", name) }

// HasMounts reports whether Shutdown has anything to unmount.
func (p *Pool) HasMounts() bool {
	names, _ := listNames(p.mountDir("")) // an unreadable directory cannot be cleaned up either
	return len(names) > 0 || p.sys.mounted(filepath.Join(p.cfg.Dir, imageMountPoint))
}

// Shutdown unmounts all volumes and the pool itself, and keeps their data. No task may be using them. It is not needed
// when an agent exits, since the next one finds the mounts.
func (p *Pool) Shutdown(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	names, err := listNames(p.mountDir(""))
	for _, name := range names {
		err = errors.Join(err, p.sys.unmount(ctx, "", p.mountDir(name)))
	}
	if err != nil {
		return err
	}
	p.root = ""
	p.trash.Store(nil)
	return p.sys.close(ctx, false)
}

// listNames returns the names in a directory, which need not exist.
func listNames(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func removeIfExists(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func roundUp(n, unit int64) int64 { return (n + unit - 1) / unit * unit }
