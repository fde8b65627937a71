package testbed

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/vishvananda/netns"

	"github.com/drover-io/drover/internal/thread"
)

// Within runs fn in the network namespace at a path: connections that it makes begin there.
func Within(path string, fn func() error) (err error) {
	thread.Own(func() {
		var ns netns.NsHandle
		if ns, err = netns.GetFromPath(path); err != nil {
			err = fmt.Errorf("open the network of %s: %w", path, err)
			return
		}
		if err = netns.Set(ns); err == nil {
			err = fn()
		}
		err = errors.Join(err, ns.Close())
	})
	return err
}

// Network is the path of the machine's own network namespace, for Within.
func (m *Machine) Network() string { return fmt.Sprintf("/proc/%d/ns/net", m.InitPID()) }

// podsDir is where agents pin the network namespaces of allocations.
const podsDir = "/run/drover/pods"

// PodNetwork is that of an allocation with an address of its own.
func (m *Machine) PodNetwork(nodeID, allocID string) string {
	return m.Path(filepath.Join(podsDir, nodeID, allocID))
}
