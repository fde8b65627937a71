package compose

import (
	"slices"

	"github.com/hashicorp/hcl/v2/hclwrite"
)

// prerequisites lists what the agents' configuration must allow before nodes accept the job.
type prerequisites struct {
	volumes    map[string]bool   // host volumes by name
	networks   map[string]string // the CIDR of each host network
	caps       []string
	devices    []string
	privileged bool
	unconfined bool
	hostPaths  bool
}

func newPrerequisites() *prerequisites {
	return &prerequisites{volumes: map[string]bool{}, networks: map[string]string{}}
}

// config returns the required agent configuration, which may be empty.
func (p *prerequisites) config(defaultCaps []string) []byte {
	f := hclwrite.NewEmptyFile()
	top := &body{hcl: f.Body()}
	if len(p.volumes) > 0 || len(p.networks) > 0 {
		client := top.block("client")
		for _, name := range sorted(p.volumes) {
			client.block("host_volume", name).set("path", "/srv/"+name)
		}
		for _, name := range sorted(p.networks) {
			client.block("host_network", name).set("cidr", p.networks[name])
		}
	}
	if p.hostPaths || p.privileged || p.unconfined || len(p.caps) > 0 || len(p.devices) > 0 {
		driver := top.block("drivers").block("containerd")
		driver.setNonEmpty("allow_privileged", p.privileged)
		driver.setNonEmpty("allow_unconfined", p.unconfined)
		if len(p.caps) > 0 {
			driver.setNonEmpty("allow_caps", slices.Concat(defaultCaps, p.caps))
		}
		driver.setNonEmpty("allow_devices", p.devices)
		if p.hostPaths {
			driver.block("volumes").set("enabled", true)
		}
	}
	return hclwrite.Format(f.Bytes())
}
