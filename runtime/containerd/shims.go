package containerd

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// hostSocketDir is where the shims of a host's containerd listen.
const hostSocketDir = "/run/containerd/s"

// shimProcess is a running shim. It serves all containers of one allocation.
type shimProcess struct {
	processID
	address     string // of its daemon
	namespace   string
	container   string // the first container that it served, which may be gone
	ours        bool   // it belongs to this driver's daemon and namespace
	hasChildren bool   // it has child processes
}

// findShims lists the shims on this machine.
func findShims(address, namespace string) ([]shimProcess, error) {
	socket, err := os.Stat(address)
	if err != nil {
		return nil, err
	}
	shims, err := listShims()
	for i, s := range shims {
		// In another mount namespace, the same path may be the socket of another daemon.
		shimSocket, err := os.Stat(fmt.Sprintf("/proc/%d/root/%s", s.pid, s.address))
		shims[i].ours = err == nil && os.SameFile(shimSocket, socket) && s.namespace == namespace
	}
	return shims, err
}

// listShims lists the shims of all daemons.
func listShims() ([]shimProcess, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var shims []shimProcess
	parents := map[int]bool{}
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		stat, err := readStat(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			continue // it has exited
		}
		parents[stat.parent] = true
		cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // empty if it has exited
		args := strings.Split(string(cmdline), "\x00")
		if len(args) < 7 || args[1] != "-namespace" || args[3] != "-id" || args[5] != "-address" {
			continue
		}
		shims = append(shims, shimProcess{processID: processID{pid, stat.start}, namespace: args[2],
			container: args[4], address: args[6]})
	}
	for i := range shims {
		shims[i].hasChildren = parents[shims[i].pid]
	}
	return shims, nil
}

// allocOf returns the allocation ID that a container ID starts with.
func allocOf(container string) string { return container[:min(len(container), 36)] }

// orphans returns the shims that are no longer needed, and the allocations that still have a container or another shim.
func orphans(shims []shimProcess, containers []string) (orphaned []shimProcess, inUse map[string]bool) {
	inUse = map[string]bool{}
	for _, id := range containers {
		inUse[allocOf(id)] = true
	}
	for _, s := range shims {
		if !s.ours || s.hasChildren {
			inUse[allocOf(s.container)] = true
		}
	}
	for _, s := range shims {
		if !inUse[allocOf(s.container)] {
			orphaned = append(orphaned, s)
		}
	}
	return orphaned, inUse
}

// socketDir returns the directory in which the daemon's shims listen.
func (s *session) socketDir() string {
	if s.embedded {
		return filepath.Join(filepath.Dir(s.address), "s")
	}
	return hostSocketDir
}

// shimSocket returns the path that containerd chooses for the socket of an allocation's shim.
func (s *session) shimSocket(namespace, alloc string) string {
	return filepath.Join(s.socketDir(), fmt.Sprintf("%x", sha256.Sum256([]byte(filepath.Join(s.address, namespace,
		alloc)))))
}

// isStale reports whether path is a socket on which no process listens. A slow listener does not count.
func isStale(path string) bool {
	conn, err := net.DialTimeout("unix", path, time.Second)
	if err == nil {
		_ = conn.Close() // nothing was written
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
