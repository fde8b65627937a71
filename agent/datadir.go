package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/agent/internal/datadir"
)

// DataDir is an agent's data directory, locked against use by a second agent. It is safe for concurrent use.
type DataDir struct {
	path string
	lock *os.File

	mu sync.Mutex
	id Identity

	spaceMu        sync.Mutex
	spaceCheckedAt time.Time // time of the last free space check; zero if none
	spaceErr       error     // result of that check
}

// OpenDataDir creates the directory if necessary, sets its mode to 0700, locks it, and reads the node's identity. It
// durably increments the boot counter before it returns. If a full disk prevents that, it uses the clock instead.
func OpenDataDir(path string) (*DataDir, error) {
	d, err := openDataDir(path)
	switch {
	case errors.Is(err, os.ErrPermission) && os.Geteuid() != 0:
		return nil,
			fmt.Errorf("open data directory %s: %w; run the agent as root, or choose another directory (--data-dir)",
				path, err)
	case err != nil:
		return nil, fmt.Errorf("open data directory %s: %w", path, err)
	}
	return d, nil
}

func openDataDir(path string) (*DataDir, error) {
	if !filepath.IsAbs(path) {
		return nil, errors.New("the path is not absolute")
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	if err := datadir.MakePrivate(path); err != nil {
		return nil, err
	}
	d := &DataDir{path: path}
	var err error
	if d.lock, err = datadir.Lock(d.Path(datadir.LockFile)); err != nil {
		return nil, err
	}
	if err := d.load(); err != nil {
		return nil, errors.Join(err, d.lock.Close())
	}
	return d, nil
}

// load checks the format version, reads the identity and increments the boot counter.
func (d *DataDir) load() error {
	if err := datadir.CheckVersion(d.path); err != nil {
		return err
	}
	id, err := d.readIdentity()
	if err != nil {
		return err
	}
	boot := datadir.KernelBootID()
	id.Rebooted = id.BootID != "" && boot != "" && id.BootID != boot
	id.Boot, id.BootID = id.Boot+1, boot

	err = d.writeIdentity(id)
	if full := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT); full && !id.IDUnknown {
		if d.overwriteIdentity(id) != nil {
			// The next start may read the same counter, and must not arrive at the same value.
			id.Boot = max(id.Boot, uint64(max(time.Now().UnixMilli(), 0)))
		}
	} else if err != nil {
		return err
	}
	d.id = id
	return nil
}

// Path returns the path of a file or directory in the data directory. It does not create it.
func (d *DataDir) Path(elem ...string) string {
	return filepath.Join(append([]string{d.path}, elem...)...)
}

// Identity returns the stored identity.
func (d *DataDir) Identity() Identity {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.id
}

// Remember updates the identity and syncs it to disk. On error the identity in memory is unchanged, and the disk holds
// either the old or the new identity.
func (d *DataDir) Remember(change func(id *Identity)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	id := d.id
	change(&id)
	if id == d.id {
		return nil
	}
	if err := d.writeIdentity(id); err != nil {
		return fmt.Errorf("write data directory %s: %w", d.path, err)
	}
	d.id = id
	return nil
}

// Forget deletes the identity so that the next start creates a new one. The agent must stop afterwards.
func (d *DataDir) Forget() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	var errs []error
	for _, name := range []string{datadir.NodeFile, datadir.NodeIDFile} {
		if err := os.Remove(d.Path(name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Close unlocks the directory.
func (d *DataDir) Close() error {
	err := d.lock.Close()
	if errors.Is(err, os.ErrClosed) {
		return nil
	}
	return err
}

// spaceCheckInterval is how long the result of a free space check is cached. In that time even the fastest disk fills
// only part of the reserve, while checking on every write would add about 2.5% to the leader's cost per write.
const spaceCheckInterval = 100 * time.Millisecond

// Writable returns an error if the disk is nearly full. The remaining space is reserved for essential writes, because a
// disk error in the middle of the Raft log is worse than a rejected job.
func (d *DataDir) Writable() error {
	d.spaceMu.Lock()
	defer d.spaceMu.Unlock()
	if d.spaceCheckedAt.IsZero() || time.Since(d.spaceCheckedAt) >= spaceCheckInterval {
		d.spaceCheckedAt, d.spaceErr = time.Now(), datadir.CheckFreeSpace(d.path)
	}
	return d.spaceErr
}

// exitIfReplaced terminates the process if the data directory is replaced before Close. An orderly stop would save this
// agent's state over that of the other directory. Tasks keep running, as after a crash.
func (a *Agent) exitIfReplaced() {
	if _, isHost := a.network.(hostNetwork); !isHost || a.opts.Drivers != nil {
		return // the machine is simulated
	}

	ctx, cancel := context.WithCancel(context.Background())
	a.closers = append(a.closers, func() error {
		cancel()
		return nil
	})

	go func() { // ends shortly after Close; a hanging disk must not block shutdown
		if datadir.AwaitReplaced(ctx, a.self.dir.lock) {
			a.log.Error("exiting to leave the data directory unchanged; start the agent again to use it",
				"data_dir", a.self.dir.Path(), "error", datadir.ErrReplaced)
			a.opts.Exit(1)
		}
	}()
}

// checkInPlace returns an error if the directory has been replaced. It protects the identity and the keys, which cannot
// be recreated, until exitIfReplaced acts.
func (d *DataDir) checkInPlace() error {
	if datadir.Replaced(d.lock) {
		return datadir.ErrReplaced
	}
	return nil
}
