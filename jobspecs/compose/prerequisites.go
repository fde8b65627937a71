package compose

import (
	"slices"

	"github.com/hashicorp/hcl/v2/hclwrite"
)

// needs is what nodes must allow for the job. They refuse it unless their agent's configuration says so.
type needs struct {
	volumes    map[string]bool   // by name
	networks   map[string]string // the CIDR of each host network
	caps       []string
	devices    []string
	privileged bool
	unconfined bool
	hostPaths  bool
}

func newNeeds() *needs { return &needs{volumes: map[string]bool{}, networks: map[string]string{}} }

// config is what the configuration must have; empty for nothing.
func (n *needs) config(usualCaps []string) []byte {
	f := hclwrite.NewEmptyFile()
	top := &body{hcl: f.Body()}
	if len(n.volumes) > 0 || len(n.networks) > 0 {
		client := top.block("client")
		for _, name := range sorted(n.volumes) {
			client.block("host_volume", name).put("path", "/srv/"+name)
		}
		for _, name := range sorted(n.networks) {
			client.block("host_network", name).put("cidr", n.networks[name])
		}
	}
	if n.hostPaths || n.privileged || n.unconfined || len(n.caps) > 0 || len(n.devices) > 0 {
		driver := top.block("drivers").block("containerd")
		driver.set("allow_privileged", n.privileged)
		driver.set("allow_unconfined", n.unconfined)
		if len(n.caps) > 0 {
			driver.set("allow_caps", slices.Concat(usualCaps, n.caps))
		}
		driver.set("allow_devices", n.devices)
		if n.hostPaths {
			driver.block("volumes").put("enabled", true)
		}
	}
	return hclwrite.Format(f.Bytes())
}
