package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/drover-io/drover/internal/mountsafe"
	"github.com/hashicorp/go-hclog"
	"github.com/moby/sys/mountinfo"

	"github.com/drover-io/drover/agent/internal/datadir"
	"github.com/drover-io/drover/agent/node"
	"github.com/drover-io/drover/config"
)

// Trace is a resource that an agent has created on its host outside the data directory.
type Trace = node.Trace

// KindOtherAgent is the kind of a Trace that represents another agent on the host.
const KindOtherAgent = node.KindOtherAgent

// Traces lists the host resources of a data directory's agent, in the order in which they must be removed.
func Traces(ctx context.Context, cfg config.Config) (all []Trace, release func() error, err error) {
	if err := checkDataDir(cfg.DataDir); err != nil {
		return nil, nil, err
	}
	d := &DataDir{path: cfg.DataDir}
	id, err := d.readNodeID()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	return node.Config{Config: cfg, NodeID: id, Logger: hclog.NewNullLogger()}.Traces(ctx)
}

// checkDataDir rejects a non-empty directory that never belonged to an agent, such as a mistyped --data-dir.
func checkDataDir(path string) error {
	names, err := listDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	has := func(name string) bool { return slices.Contains(names, name) }
	if len(names) == 0 || slices.Equal(names, []string{datadir.LockFile}) ||
		has(datadir.VersionFile) && (has(datadir.NodeIDFile) || has(datadir.LockFile)) {
		return nil
	}
	return fmt.Errorf("%s is not a Drover data directory: it lacks the files %q and %q; check --data-dir", path,
		datadir.VersionFile, datadir.NodeIDFile)
}

// listDir returns the names in a directory, except lost+found.
func listDir(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Name() != "lost+found" {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// RemoveDataDir removes a data directory. It fails if an agent is using the directory, or if something is mounted
// inside it and would be emptied. A directory that is a mount point is only emptied. A symbolic link is removed with
// its target.
func RemoveDataDir(link string) error {
	path, err := filepath.EvalSymlinks(link)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = checkDataDir(path)
	}
	if err != nil {
		return err
	}
	lock, err := datadir.Lock(filepath.Join(path, datadir.LockFile))
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // the file has been deleted
	mounts, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		return !strings.HasPrefix(m.Mountpoint, path+"/"), false
	})
	if err != nil {
		return fmt.Errorf("list mounts in %s: %w", path, err)
	}
	if len(mounts) > 0 {
		return fmt.Errorf("%s is mounted in the data directory: unmount it first", mounts[0].Mountpoint)
	}
	if err := emptyDataDir(path); err != nil {
		return err
	}
	err = os.Remove(path)
	if errors.Is(err, syscall.EBUSY) || errors.Is(err, syscall.ENOTEMPTY) { // the directory is a mount point
		return nil
	}
	if info, _ := os.Lstat(link); err == nil && info != nil && info.Mode()&fs.ModeSymlink != 0 {
		return os.Remove(link)
	}
	return err
}

// emptyDataDir removes the files that identify the directory last, so that it is still recognized after a failure.
func emptyDataDir(path string) error {
	names, err := listDir(path)
	last := []string{datadir.NodeIDFile, datadir.VersionFile, datadir.LockFile}
	for _, name := range names {
		if !slices.Contains(last, name) {
			err = errors.Join(err, mountsafe.RemoveAll(filepath.Join(path, name)))
		}
	}
	for _, name := range last {
		if err == nil {
			err = mountsafe.RemoveAll(filepath.Join(path, name))
		}
	}
	return err
}

// Unused returns an error that names the agent using a data directory, or nil if there is none.
func Unused(path string) error {
	if _, err := os.Stat(filepath.Join(path, datadir.LockFile)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	lock, err := datadir.Lock(filepath.Join(path, datadir.LockFile))
	if err != nil {
		return err
	}
	return lock.Close()
}
