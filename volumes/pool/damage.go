package pool

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

var (
	// ErrDamaged means that a volume can be neither mounted nor replicated until Repair has succeeded.
	ErrDamaged = errors.New("the file system has errors")
	// ErrMismatch means that two nodes have different contents for one snapshot, so one of them has damaged it.
	ErrMismatch = errors.New("the replica differs from the primary")
)

// damagedFile marks a live image that needs Repair. The kernel cannot always record that in the image. The file
// contains the name for the snapshot that Repair takes.
const damagedFile = "damaged"

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

func isDiskFailure(err error) bool {
	return isAny(err, unix.EIO, unix.EROFS, unix.EUCLEAN, unix.EBADMSG, unix.ENXIO, unix.ENODATA, unix.ENOLINK)
}

// CheckDisk writes to the pool, and returns an error if its disk or its own file system has failed. Other problems,
// such as a lack of space, do not count. It blocks for as long as the disk does.
func (p *Pool) CheckDisk(ctx context.Context) error {
	p.mu.Lock()
	err := p.openLocked(ctx, false)
	root := p.root
	p.mu.Unlock()

	if err == nil {
		err = p.sys.testWrite(root)
	}
	if isDiskFailure(err) {
		return err
	}
	return nil
}

func (*kernel) testWrite(dir string) error {
	f, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_WRONLY|os.O_SYNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, blockSize))
	return errors.Join(err, f.Close())
}

// CheckVolume returns ErrDamaged if the kernel has found errors in the file system of a live image. It also updates
// the image's modification time, so it should be called regularly.
func (p *Pool) CheckVolume(ctx context.Context, id string) error {
	defer p.locks.Lock(id)()
	dir, image, err := p.live(ctx, id)
	if err != nil {
		return err
	}
	p.touchIfWritten(id, image)
	return p.checkIntact(dir)
}

// checkIntact implements CheckVolume. The caller holds the volume's lock.
func (p *Pool) checkIntact(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, damagedFile)); err == nil {
		return ErrDamaged
	}

	// The mount of a halted volume fails like a damaged one. It is marked before it fails, so the order matters.
	id := filepath.Base(dir)
	if p.sys.hasErrors(filepath.Join(dir, liveFile), p.mountDir(id)) && p.HaltedFor(id) == "" {
		return p.markDamaged(dir)
	}
	return nil
}

// markDamaged returns ErrDamaged once that is recorded.
func (p *Pool) markDamaged(dir string) error {
	name := time.Now().UTC().Format("damaged-20060102-150405")
	if checkUnused(dir, name) != nil {
		name = fmt.Sprintf("%s-%.6s", name, newID())
	}
	if err := p.writeFile(filepath.Join(dir, damagedFile), []byte(name)); err != nil {
		return fmt.Errorf("record that the file system has errors: %w", err)
	}
	return ErrDamaged
}

func (k *kernel) hasErrors(image, dir string) bool {
	if !k.mounted(dir) {
		return superblockHasErrors(image)
	}

	// Depending on the kernel, an error makes the file system read-only, or only makes every change fail.
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) == nil && st.Flags&unix.ST_RDONLY != 0 {
		return true
	}
	root, err := os.Open(dir)
	if err == nil {
		err = errors.Join(root.Sync(), root.Close())
	}
	return isAny(err, unix.EIO, unix.EROFS, unix.EUCLEAN, unix.EBADMSG)
}

func superblockHasErrors(image string) bool {
	const magicOffset, magic, stateErrors = 1024 + 0x38, 0xef53, 2
	f, err := os.Open(image)
	if err != nil {
		return false // whatever uses the image reports it
	}
	defer f.Close() // read-only

	var super struct{ Magic, State uint16 }
	err = binary.Read(io.NewSectionReader(f, magicOffset, 4), binary.LittleEndian, &super)
	return err == nil && (super.Magic != magic || super.State&stateErrors != 0)
}

// Repair keeps an unmounted volume with ErrDamaged as a snapshot, and corrects its file system with e2fsck. If that
// fails or is interrupted, the volume has not changed.
func (p *Pool) Repair(ctx context.Context, id string) error {
	defer p.locks.Lock(id)()
	dir, image, err := p.live(ctx, id)
	if err == nil {
		err = p.checkIdle(ctx, dir)
	}
	if err != nil {
		return err
	}

	name, err := os.ReadFile(filepath.Join(dir, damagedFile))
	if err == nil {
		_, err = p.capture(ctx, dir, Snapshot{Name: string(name), Kind: Manual, Damaged: true})
	}
	if err != nil && !errors.Is(err, ErrExist) { // an earlier attempt has taken it
		return err
	}

	t, err := p.cloneLive(ctx, id)
	if err != nil {
		return err
	}
	defer t.discard()
	if err := p.sys.repair(ctx, t.Name()); err != nil {
		return err
	}
	if err := errors.Join(p.populate(ctx, t.Name(), nil), p.syncFile(t.File)); err != nil {
		return err
	}

	if err := p.rename(t.Name(), image); err != nil {
		return err
	}
	return errors.Join(os.Remove(filepath.Join(dir, damagedFile)), p.syncDir(dir))
}

func (*kernel) repair(ctx context.Context, image string) error {
	const corrected = 1 | 2 // bits of the exit code
	err := runTool(ctx, "e2fsck", "-f", "-y", image)
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode()&^corrected == 0 {
		return nil
	}
	return err
}

// KeepReplica saves the data of a replica as a snapshot of kind Lost, unless it has no data or such a snapshot.
func (p *Pool) KeepReplica(ctx context.Context, id, name string) error {
	dir, err := p.dir(ctx, id, false)
	if err != nil {
		return err
	}
	v, err := p.Volume(ctx, id)
	current, ok := v.Replicated()
	if err != nil || !ok || errors.Is(checkUnused(dir, name), ErrExist) {
		return err
	}

	t, err := p.cloneSnapshot(ctx, dir, current.Name)
	if err != nil {
		return err
	}
	defer t.discard()
	_, err = p.commitSnapshot(dir, t.Name(), Snapshot{Name: name, Kind: Lost, Time: current.Time})
	return err
}

// Verify compares all blocks of a replica with the same snapshot on the primary, and returns ErrMismatch if they
// differ. It changes nothing, because either node may have the damaged one.
func (p *Pool) Verify(ctx context.Context, id string, source Source) error {
	r, err := p.newReceiver(ctx, id, source, PullOptions{})
	if err != nil {
		return err
	}
	defer r.close()

	current, _ := r.volume.Replicated()
	f, _, err := p.openSnapshot(r.dir, current.Name)
	if err != nil {
		return err
	}
	defer f.Close() // read-only
	req, err := r.hashRequest(ctx, f)
	if err != nil {
		return err
	}
	req.Snapshot = current.ID

	zeroFrom := int64(len(req.Hashes)/hashLen) * req.HashBlock // the sender describes the rest in any case
	_, err = r.fetch(ctx, req, func(d *deltaReader) (Snapshot, error) {
		for {
			switch s, data, err := d.next(); {
			case errors.Is(err, io.EOF):
				return current, nil
			case err != nil:
				return current, err
			case data != nil || s.start < zeroFrom:
				return current, fmt.Errorf("%w at offset %d", ErrMismatch, s.start)
			}
		}
	})
	return err
}
