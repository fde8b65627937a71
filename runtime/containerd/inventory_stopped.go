package containerd

import (
	"bytes"
	"context"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// runcStates returns the directories in which runc describes the containers of a node.
func runcStates(namespace, nodeID string) (dirs []string) {
	files, _ := filepath.Glob(filepath.Join(runcRoot, namespace, "*", "state.json")) // the pattern is valid
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil && bytes.Contains(text, []byte("/drover/"+nodeID+"/")) {
			dirs = append(dirs, filepath.Dir(file))
		}
	}
	return dirs
}

// ownAllocs returns the IDs of the node's allocations without asking a daemon.
func ownAllocs(cfg Config) map[string]bool {
	dirs, _ := filepath.Glob(filepath.Join(cfg.DataDir, "client", "allocs", "*")) // runcStates finds the running ones
	ids := map[string]bool{}
	for _, dir := range append(dirs, runcStates(cfg.Namespace, cfg.NodeID)...) {
		ids[allocOf(filepath.Base(dir))] = true
	}
	return ids
}

// inspectStoppedHost finds the mounts and sockets that the node's containers have in a host's daemon that has been
// stopped or uninstalled.
func (inv *Inventory) inspectStoppedHost(cfg Config, address string) {
	bundles := filepath.Join(filepath.Dir(address), "io.containerd.runtime.v2.task", cfg.Namespace)
	entries, err := os.ReadDir(bundles)
	if err != nil {
		return
	}

	allocs, s := ownAllocs(cfg), &session{address: address}
	for _, e := range entries {
		if alloc := allocOf(e.Name()); allocs[alloc] {
			inv.Paths = append(inv.Paths, filepath.Join(bundles, e.Name()), s.shimSocket(cfg.Namespace, alloc))
		}
	}

	inv.Items = append(inv.Items, Leftover{Kind: "directory", Name: bundles, Shared: true,
		Remove: func(context.Context) error {
			_ = unix.Rmdir(bundles) // it stays if it has the files of another data directory
			return nil
		}})
}
