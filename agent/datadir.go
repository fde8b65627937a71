package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/drover-io/drover/agent/internal/datadir"
)

// DataDir is an agent's data directory, locked against a second agent. Its methods may be called from any goroutine.
type DataDir struct {
	path string
	lock *os.File

	mu sync.Mutex
	id Identity

	space   sync.Mutex
	askedAt time.Time // for the free space; the zero value for never
	full    error     // what came of it
}

// OpenDataDir makes the directory if need be, sets its mode to 0700, locks it, and reads who this agent is.
// The boot counter is raised, on disk too, before it returns.
func OpenDataDir(path string) (*DataDir, error) {
	d, err := openDataDir(path)
	switch {
	case errors.Is(err, os.ErrPermission) && os.Geteuid() != 0:
		return nil, fmt.Errorf("open data directory %s: %w; start the agent as root, or give it another directory "+
			"(--data-dir)", path, err)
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
	if d.lock, err = datadir.LockDir(d.Path(datadir.LockFile)); err != nil {
		return nil, err
	}
	if err := d.begin(); err != nil {
		return nil, errors.Join(err, d.lock.Close())
	}
	return d, nil
}

// begin reads, and raises the boot counter.
func (d *DataDir) begin() error {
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
	if err := d.writeIdentity(id); err != nil {
		return err
	}
	d.id = id
	return nil
}

// Path is a file or directory in the data directory. It is not made.
func (d *DataDir) Path(elem ...string) string {
	return filepath.Join(append([]string{d.path}, elem...)...)
}

// Identity is who this agent is, as last remembered.
func (d *DataDir) Identity() Identity {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.id
}

// Remember changes the identity, durably before it returns. On an error nothing is changed in memory; on disk the old
// or the new one stands, never a part.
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

// Forget removes the identity, so that the next start makes it anew. The agent must not go on.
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

// spaceEvery is how often the file system is asked for its free space at most. In that time the fastest disks fill a
// part of maxFloor; asking for each write would be a fortieth of what a leader has to do for it.
const spaceEvery = 100 * time.Millisecond

// Writable says why nothing more should be written here; nil when there is room. What is kept free is for what must be
// written all the same: an error from the disk in the middle of raft's log is worse than a refused job.
func (d *DataDir) Writable() error {
	d.space.Lock()
	defer d.space.Unlock()
	if d.askedAt.IsZero() || time.Since(d.askedAt) >= spaceEvery {
		d.askedAt, d.full = time.Now(), datadir.CheckFreeSpace(d.path)
	}
	return d.full
}
