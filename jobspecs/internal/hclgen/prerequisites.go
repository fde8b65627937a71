package hclgen

import "slices"

// Prerequisites lists what the agents' configuration must allow before nodes accept the job.
type Prerequisites struct {
	Volumes    map[string]bool // host volumes by name
	Caps       []string
	Devices    []string
	Privileged bool
	Unconfined bool
	HostPaths  bool
}

// NewPrerequisites returns an empty list.
func NewPrerequisites() *Prerequisites {
	return &Prerequisites{Volumes: map[string]bool{}}
}

// Config returns the required agent configuration, which may be empty.
func (p *Prerequisites) Config(defaultCaps []string) []byte {
	var top Body
	if len(p.Volumes) > 0 {
		client := top.Block("client")
		for _, name := range sorted(p.Volumes) {
			client.Block("host_volume", name).Set("path", "/srv/"+name)
		}
	}
	if p.HostPaths || p.Privileged || p.Unconfined || len(p.Caps) > 0 || len(p.Devices) > 0 {
		driver := top.Block("drivers").Block("containerd")
		driver.SetNonEmpty("allow_privileged", p.Privileged)
		driver.SetNonEmpty("allow_unconfined", p.Unconfined)
		if len(p.Caps) > 0 {
			driver.SetNonEmpty("allow_caps", slices.Concat(defaultCaps, p.Caps))
		}
		driver.SetNonEmpty("allow_devices", p.Devices)
		if p.HostPaths {
			driver.Block("volumes").Set("enabled", true)
		}
	}
	return top.Bytes()
}
