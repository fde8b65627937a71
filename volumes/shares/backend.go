package shares

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state/netshare"
	"github.com/drover-io/drover/volumes/shares/sharemount"
)

const recordSuffix = ".json"

// Mounter makes the system calls on shares, see sharemount.Helper. No method blocks for long.
type Mounter interface {
	Mount(ctx context.Context, share netshare.Share, dir string) error
	Probe(ctx context.Context, dir string) error
	Sync(ctx context.Context, dir string) error
	Unmount(ctx context.Context, dir string) error
	runtime.MountChecker
}

// Kernel is the Mounter of a real node.
type Kernel struct{ sharemount.Helper }

// IsMountPoint implements runtime.MountChecker.
func (*Kernel) IsMountPoint(path string) (bool, error) { return runtime.IsMountPoint(path) }

// Config configures a Backend.
type Config struct {
	Dir     string // holds the mount points and the records
	Mounter Mounter
	NoSync  bool // do not sync records to disk; for simulations
	// Resolve returns the share of a volume with its credentials, and whether the use must be its only writer.
	Resolve func(ctx context.Context, use runtime.VolumeUse) (share netshare.Share, onlyWriter bool, err error)
	// Restart restarts the tasks that use a share, so that it is mounted again.
	Restart func(use runtime.VolumeUse, reason string)
	// Changed is called when the result of Problem changes.
	Changed func()
}

// record is the persistent state of one mount.
type record struct {
	Use        runtime.VolumeUse
	Share      netshare.Share
	OnlyWriter bool `json:",omitempty"`
}

// serverError names the server in an error.
func (r record) serverError(err error) error {
	return fmt.Errorf("%s server %s: %w", netshare.Protocol(r.Share.Type), r.Share.Server, err)
}

// Backend implements runtime.VolumeBackend for both types of shares.
type Backend struct {
	cfg   Config
	round int // number of probe rounds; used only by Run

	mu      sync.Mutex
	records map[string]record // by mount point
	problem string
}

// Open reads the records of an earlier agent process.
func Open(cfg Config) (*Backend, error) {
	b := &Backend{cfg: cfg, records: map[string]record{}}
	entries, err := os.ReadDir(cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list network shares: %w", err)
	}
	for _, e := range entries {
		dir, isRecord := strings.CutSuffix(filepath.Join(cfg.Dir, e.Name()), recordSuffix)
		if !isRecord {
			continue
		}
		data, err := os.ReadFile(dir + recordSuffix)
		if err != nil {
			return nil, fmt.Errorf("list network shares: %w", err)
		}
		// A damaged record is skipped. The mount point follows from the use, so its allocation can still release it.
		if rec := new(record); json.Unmarshal(data, rec) == nil && b.mountPoint(rec.Use) == dir {
			b.records[dir] = *rec
		}
	}
	return b, nil
}

func (b *Backend) mountPoint(use runtime.VolumeUse) string {
	sum := sha256.Sum256([]byte(use.Key))
	return filepath.Join(b.cfg.Dir, fmt.Sprintf("%s-%x", use.AllocID, sum[:8]))
}

func (b *Backend) snapshot() map[string]record {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.records)
}

func (b *Backend) record(dir string) (rec record, exists bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	rec, exists = b.records[dir]
	return rec, exists
}

// Uses implements runtime.VolumeBackend.
func (b *Backend) Uses() (uses []runtime.VolumeUse) {
	for _, rec := range b.snapshot() {
		uses = append(uses, rec.Use)
	}
	return uses
}

// IsMountPoint implements runtime.MountChecker.
func (b *Backend) IsMountPoint(path string) (bool, error) {
	mounted, err := b.cfg.Mounter.IsMountPoint(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return mounted, err
}

// Mount implements runtime.VolumeBackend. It succeeds only if the server responds, so that no task hangs in its start.
func (b *Backend) Mount(ctx context.Context, use runtime.VolumeUse) (string, error) {
	dir := b.mountPoint(use)
	if usable, err := b.checkExisting(ctx, use, dir); usable || err != nil {
		return dir, err
	}
	rec := record{Use: use}
	if use.Share != nil {
		rec.Share = *use.Share
	} else {
		var err error
		if rec.Share, rec.OnlyWriter, err = b.cfg.Resolve(ctx, use); err != nil {
			return "", err
		}
	}
	if err := b.save(dir, rec); err != nil {
		return "", err
	}
	switch err := b.cfg.Mounter.Mount(ctx, rec.Share, dir); {
	case errors.Is(err, syscall.ENODEV):
		return "", fmt.Errorf("%w: %w", rec.serverError(err), runtime.ErrNotRetryable)
	case err != nil:
		return "", rec.serverError(err)
	}
	return dir, nil
}

// checkExisting reports whether the use has a working mount. It detaches one that will never work again, or that is of
// another share because the task's variables have changed.
func (b *Backend) checkExisting(ctx context.Context, use runtime.VolumeUse, dir string) (usable bool, err error) {
	if mounted, err := b.IsMountPoint(dir); err != nil || !mounted {
		return false, err
	}
	rec, recorded := b.record(dir)
	if recorded && (use.Share == nil || identity(*use.Share) == identity(rec.Share)) {
		err := b.cfg.Mounter.Probe(ctx, dir)
		if err == nil {
			return true, nil
		}
		if !needsRemount(err) {
			return false, rec.serverError(err)
		}
	}
	return false, b.detach(ctx, dir)
}

// identity returns a string that is equal for mounts of the same share with the same options and user.
func identity(s netshare.Share) string {
	return strings.Join(append([]string{s.Source(), s.Login.Domain, s.Login.Username}, s.Options...), ",")
}

// needsRemount reports whether an error means that the server has replaced the directory or revoked the login.
func needsRemount(err error) bool {
	return errors.Is(err, syscall.ESTALE) || errors.Is(err, syscall.EACCES) || errors.Is(err, syscall.EKEYEXPIRED)
}

// save records a use and creates its mount point.
func (b *Backend) save(dir string, rec record) error {
	rec.Use.Scope, rec.Use.Share, rec.Share.Login.Password = nil, nil, ""
	data, err := json.Marshal(rec)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(b.cfg.Dir, 0o700); err != nil {
		return err
	}
	if err := atomicfile.Write(dir+recordSuffix, data, atomicfile.Options{Sync: !b.cfg.NoSync}); err != nil {
		return err
	}
	b.mu.Lock()
	b.records[dir] = rec
	b.mu.Unlock()
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// Unmount implements runtime.VolumeBackend. It does not need the server, unless the use is the only writer: the next
// writer must not start while this node's kernel still holds writes.
func (b *Backend) Unmount(ctx context.Context, use runtime.VolumeUse) error {
	dir := b.mountPoint(use)
	mounted, err := b.IsMountPoint(dir)
	if err != nil {
		return err
	}
	if rec, _ := b.record(dir); mounted && rec.OnlyWriter {
		// Any other error means that the kernel has given up on the writes.
		if err := b.cfg.Mounter.Sync(ctx, dir); errors.Is(err, sharemount.ErrNoResponse) || ctx.Err() != nil {
			return fmt.Errorf("write cached data to %w", rec.serverError(sharemount.ErrNoResponse))
		}
	}
	if err := b.detach(ctx, dir); err != nil {
		return err
	}
	// The kernel refuses to remove a mount point, and cannot complete an abandoned mount on a removed directory.
	if err := syscall.Rmdir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return &fs.PathError{Op: "remove", Path: dir, Err: err}
	}
	if err := os.Remove(dir + recordSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.records, dir)
	return nil
}

// detach unmounts what is mounted at dir. The mount table decides whether that has succeeded.
func (b *Backend) detach(ctx context.Context, dir string) error {
	for failed := error(nil); ; failed = b.cfg.Mounter.Unmount(ctx, dir) {
		if mounted, err := b.IsMountPoint(dir); err != nil || !mounted {
			return err
		}
		if failed != nil {
			return fmt.Errorf("unmount %s: %w", dir, failed)
		}
	}
}

// mounted returns the mount points that have a mount, sorted and grouped by share.
func (b *Backend) mounted(records map[string]record) map[string][]string {
	groups := map[string][]string{}
	for _, dir := range slices.Sorted(maps.Keys(records)) {
		if mounted, _ := b.IsMountPoint(dir); mounted { // the next round tries again
			id := identity(records[dir].Share)
			groups[id] = append(groups[id], dir)
		}
	}
	return groups
}
