package containerd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/atomicfile"
)

// selfBinary tracks the agent's binary, which containerd and runc execute by its path.
type selfBinary struct {
	mu     sync.Mutex
	file   *os.File // Config.SelfExe as it was when the driver was opened; nil if there is none
	moved  string   // replaces Config.SelfExe once that is gone
	linked bool     // all links have the current path
}

// procPath returns a path of the binary that stays valid, but only in this process.
func (b *selfBinary) procPath() string { return fmt.Sprintf("/proc/self/fd/%d", b.file.Fd()) }

// selfExe returns the current path of the agent's binary.
func (d *Driver) selfExe() string {
	d.binary.mu.Lock()
	defer d.binary.mu.Unlock()
	return cmp.Or(d.binary.moved, d.cfg.SelfExe)
}

// binaryCopy returns the path of the copy that replaces a deleted binary until the agent restarts.
func (d *Driver) binaryCopy() string { return filepath.Join(d.cfg.dir(), "drover") }

// followBinary keeps the links to the binary valid, whether it was moved before or after the agent started.
func (d *Driver) followBinary() error {
	b := &d.binary
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.file == nil {
		return nil
	}

	path := cmp.Or(b.moved, d.cfg.SelfExe)
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		found, err := d.recoverBinary()
		if err != nil {
			return fmt.Errorf("containers need %s, which was deleted; restart the agent: %w", path, err)
		}
		d.log.Warn("the agent's binary was moved or deleted", "path", path, "using", found)
		path, b.moved, b.linked = found, found, false
		d.conn.setExe(path)
	}
	if b.linked {
		return nil
	}

	err := d.relinkRunc(path)
	if link := shimLink(d.cfg.dir()); isDir(filepath.Dir(link)) {
		err = errors.Join(err, replaceLink(path, link))
	}
	if err == nil && d.cfg.DataDir != "" && !sameFile(path, d.binaryCopy()) {
		err = os.RemoveAll(d.binaryCopy())
	}
	b.linked = err == nil
	return err
}

// recoverBinary returns the new path of a renamed binary, or makes a copy of a deleted one.
func (d *Driver) recoverBinary() (string, error) {
	b := &d.binary
	if path, _ := os.Readlink(b.procPath()); sameFile(path, b.procPath()) {
		return path, nil
	}

	var disk unix.Statfs_t
	info, err := b.file.Stat()
	if err := errors.Join(err, unix.Statfs(d.cfg.DataDir, &disk)); err != nil {
		return "", err
	}
	if disk.Flags&unix.ST_NOEXEC != 0 || int64(disk.Bavail)*disk.Bsize < 2*info.Size() {
		return "", fmt.Errorf("%s has no space for a copy, or is mounted with noexec", d.cfg.DataDir)
	}

	if err := os.MkdirAll(d.cfg.dir(), 0o700); err != nil {
		return "", err
	}
	return d.binaryCopy(), atomicfile.WriteFunc(d.binaryCopy(), atomicfile.Options{Perm: 0o755},
		func(w io.Writer) error {
			_, err := io.Copy(w, io.NewSectionReader(b.file, 0, info.Size()))
			return err
		})
}

// setExe changes the binary from which the built-in daemon is started.
func (c *connection) setExe(path string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cfg.SelfExe = path
	if c.daemon != nil {
		c.daemon.mu.Lock()
		defer c.daemon.mu.Unlock()
		c.daemon.cfg.Exe = path
	}
}
