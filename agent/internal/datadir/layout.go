package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/atomicfile"
)

// dataVersion is the data directory format that this agent writes.
const dataVersion = 1

// Files in the data directory. Other components create subdirectories next to them.
const (
	LockFile    = "lock"      // locked by the running agent; contains its PID
	VersionFile = "version"   // format version
	NodeIDFile  = "node-id"   // separate from NodeFile, which changes often, so that the ID is not lost with it
	NodeFile    = "node.json" // the rest of the node's identity
)

// MakePrivate makes a directory inaccessible to other users, which an existing one such as a mount point usually is
// not. It rejects shared system directories.
func MakePrivate(path string) error {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	if slices.Contains([]string{"/", "/tmp", "/var", "/var/tmp", "/var/lib", "/run", "/dev/shm", "/home"}, resolved) {
		return errors.New("other programs need this directory; use a subdirectory of it")
	}
	info, err := os.Stat(resolved)
	if err != nil || info.Mode().Perm()&0o077 == 0 {
		return err
	}
	if err := os.Chmod(resolved, 0o700); err != nil {
		return fmt.Errorf("set mode 0700: %w", err)
	}
	return nil
}

// CheckVersion returns an error if dir was written in a newer format. It writes the version file if there is none.
func CheckVersion(dir string) error {
	path := filepath.Join(dir, VersionFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return atomicfile.Write(path, []byte(strconv.Itoa(dataVersion)+"\n"), atomicfile.Options{Sync: true})
	}
	if err != nil {
		return err
	}
	switch v, err := strconv.Atoi(strings.TrimSpace(string(text))); {
	case err != nil || v < 1:
		return fmt.Errorf("%s does not contain a version number: the directory is corrupt or is not a Drover data "+
			"directory; if it is one, write %d to that file",
			path, dataVersion)
	case v > dataVersion:
		return fmt.Errorf("the directory has format %d, but this agent supports formats up to %d: run the newer "+
			"agent that wrote it, or use an empty directory",
			v, dataVersion)
	}
	return nil
}

// KernelBootID returns the kernel's boot ID, or "" if it cannot be read.
func KernelBootID() string {
	text, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(text))
}

// LogDir is the subdirectory that holds the Raft log.
const LogDir = "raft"
