package node

import (
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/agent/config"
)

// hostNetworks returns this node's address in each configured host network. The network "loopback" is added unless the
// configuration defines it.
func (c *Client) hostNetworks() map[string]string {
	const loopback = "loopback"
	found := c.configuredNetworks()
	if _, defined := c.cfg.Client.HostNetworks[loopback]; defined {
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
		c.log.Warn("cannot list network interfaces; host networks are unavailable", "error", err)
		return nil
	}
	ifaceAddrs := map[string][]netip.Addr{}
	for _, l := range links {
		addrs, _ := l.Addrs() // fails if the interface is being removed
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr() != c.floatingIP() {
				ifaceAddrs[l.Name] = append(ifaceAddrs[l.Name], prefix.Addr())
			}
		}
	}
	return addressesIn(c.cfg.Client.HostNetworks, ifaceAddrs)
}

// addressesIn returns the lowest matching IPv4 address for each network, by network name. ifaceAddrs maps interface
// names to their addresses.
func addressesIn(networks map[string]config.HostNetwork, ifaceAddrs map[string][]netip.Addr) map[string]string {
	out := map[string]string{}
	for name, n := range networks {
		var matches []netip.Addr
		cidr, _ := netip.ParsePrefix(n.CIDR) // checked by Validate
		for link, addrs := range ifaceAddrs {
			for _, a := range addrs {
				if a.Is4() && (n.Interface == "" || n.Interface == link) && (n.CIDR == "" || cidr.Contains(a)) {
					matches = append(matches, a)
				}
			}
		}
		if len(matches) > 0 {
			out[name] = slices.MinFunc(matches, netip.Addr.Compare).String()
		}
	}
	return out
}
