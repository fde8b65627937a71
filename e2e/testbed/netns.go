package testbed

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/vishvananda/netns"

	"github.com/drover-io/drover/internal/proc"
)

// InNetNS runs fn in the network namespace at path. Sockets that fn creates belong to that namespace.
func InNetNS(path string, fn func() error) (err error) {
	proc.RunLocked(func() {
		var ns netns.NsHandle
		if ns, err = netns.GetFromPath(path); err != nil {
			err = fmt.Errorf("open network namespace %s: %w", path, err)
			return
		}
		if err = netns.Set(ns); err == nil {
			err = fn()
		}
		err = errors.Join(err, ns.Close())
	})
	return err
}

// NetNS returns the path of the machine's network namespace, for InNetNS.
func (m *Machine) NetNS() string { return fmt.Sprintf("/proc/%d/ns/net", m.InitPID()) }

// podsDir is where agents pin the network namespaces of allocations.
const podsDir = "/run/drover/pods"

// PodNetNS returns the path of the network namespace of an allocation that has its own IP address.
func (m *Machine) PodNetNS(nodeID, allocID string) string {
	return m.Path(filepath.Join(podsDir, nodeID, allocID))
}
