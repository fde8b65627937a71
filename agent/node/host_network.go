package node

import (
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/agent/config"
)

// hostNetworks are this node's addresses in the networks that its configuration names. The network "loopback" exists
// unless the configuration defines it otherwise.
func (c *Client) hostNetworks() map[string]string {
	const loopback = "loopback"
	found := c.configuredNetworks()
	if _, defined := c.cfg.Client.HostNetworks[loopback]; defined || c.cfg.Simulated != nil {
		return found
	}
	all := map[string]string{loopback: "127.0.0.1"}
	maps.Copy(all, found)
	return all
}

func (c *Client) configuredNetworks() map[string]string {
	if len(c.cfg.Client.HostNetworks) == 0 {
		return nil
	}
	links, err := net.Interfaces()
	if err != nil {
		c.log.Warn("cannot find this machine's addresses; no ports can be opened on its other networks", "error", err)
		return nil
	}
	has := map[string][]netip.Addr{}
	for _, l := range links {
		addrs, _ := l.Addrs() // a link that is just going away
		for _, a := range addrs {
			if own, err := netip.ParsePrefix(a.String()); err == nil && own.Addr() != c.shared() {
				has[l.Name] = append(has[l.Name], own.Addr())
			}
		}
	}
	return addressesIn(c.cfg.Client.HostNetworks, has)
}

// addressesIn are the lowest IPv4 addresses that fit networks, by their names. has are the addresses of each interface.
func addressesIn(networks map[string]config.HostNetwork, has map[string][]netip.Addr) map[string]string {
	out := map[string]string{}
	for name, n := range networks {
		var fit []netip.Addr
		within, _ := netip.ParsePrefix(n.CIDR) // Validate has read it
		for link, addrs := range has {
			for _, a := range addrs {
				if a.Is4() && (n.Interface == "" || n.Interface == link) && (n.CIDR == "" || within.Contains(a)) {
					fit = append(fit, a)
				}
			}
		}
		if len(fit) > 0 {
			out[name] = slices.MinFunc(fit, netip.Addr.Compare).String()
		}
	}
	return out
}
