package config

import (
	"fmt"
	"os"

	"github.com/drover-io/drover/internal/mountsafe"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd"
)

// Policy returns what containers may do on this node.
func (c Containers) Policy() containerd.Policy {
	return containerd.Policy{
		Privileged: c.AllowPrivileged, Caps: c.AllowCaps, Devices: c.AllowDevices, Unconfined: c.AllowUnconfined,
		HostPaths: c.HostVolumes,
	}
}

// Pulls returns the configuration for image pulls. plainHTTP lists registries to contact without TLS, in addition to
// those in c.Registries.
func (c Containers) Pulls(plainHTTP []string) containerd.PullConfig {
	p := containerd.PullConfig{
		Timeout: c.PullTimeout, StallTimeout: c.StallTimeout, PlainHTTP: plainHTTP, DockerConfig: c.AuthFile,
		Helper:     c.AuthHelper,
		Registries: map[string]containerd.Registry{},
	}
	for host, r := range c.Registries {
		p.Registries[containerd.CanonicalRegistry(host)] = *r
	}
	return p
}

// HostDevice converts the block to the device that the node offers. An instance that has no paths and whose ID starts
// with /dev/ uses its ID as its path.
func (c Device) HostDevice() runtime.HostDevice {
	device, paths := c.nodeDevice()
	return runtime.HostDevice{NodeDevice: device, Paths: c.Paths, InstPaths: paths, Env: c.Env}
}

// MakeDataDir creates a temporary data directory for a Dev agent that has none, and returns a function that removes it.
// It does nothing for other configurations.
func (c *Config) MakeDataDir() (remove func() error, err error) {
	if c.DataDir != "" || !c.Dev {
		return func() error { return nil }, nil
	}
	dir, err := os.MkdirTemp("", "drover-dev-")
	if err != nil {
		return nil, fmt.Errorf("create a data directory: %w", err)
	}
	c.DataDir = dir
	return func() error { return mountsafe.RemoveAll(dir) }, nil
}

// registryConfig is a node's configuration for one registry.
type registryConfig = containerd.Registry
