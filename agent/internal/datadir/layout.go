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

// dataVersion is the format of the data directory that this agent writes.
const dataVersion = 1

// Files of the data directory. Others make directories beside them: see Path.
const (
	LockFile    = "lock"      // held by the agent, with its PID
	VersionFile = "version"   // the number of the format
	NodeIDFile  = "node-id"   // written once: what node.json holds changes often, and an ID must not be lost with it
	NodeFile    = "node.json" // the rest of the Identity
)

// MakePrivate closes a directory to other users. One that existed before, such as a mount point, is usually open.
func MakePrivate(path string) error {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	if slices.Contains([]string{"/", "/tmp", "/var", "/var/tmp", "/var/lib", "/run", "/dev/shm", "/home"}, resolved) {
		return errors.New("other programs need this directory; name a subdirectory of it")
	}
	info, err := os.Stat(resolved)
	if err != nil || info.Mode().Perm()&0o077 == 0 {
		return err
	}
	if err := os.Chmod(resolved, 0o700); err != nil {
		return fmt.Errorf("set its mode to 0700: %w", err)
	}
	return nil
}

// CheckVersion refuses a directory of a newer agent, and marks a new one.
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
		return fmt.Errorf("%s does not hold a number: this is not an agent's data directory, or it is damaged; if "+
			"it is one, write %d into that file",
			path, dataVersion)
	case v > dataVersion:
		return fmt.Errorf("it has format %d and this agent reads formats up to %d: start the newer agent that wrote "+
			"it, or use an empty directory",
			v, dataVersion)
	}
	return nil
}

func KernelBootID() string {
	text, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(text))
}

// LogDir is where consensus keeps its log, below the data directory.
const LogDir = "raft"
