package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/nodes/addrwatch"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// hostNetworks returns this node's address in each host network: the configured ones, one for each of its addresses,
// and "loopback" unless the configuration defines that.
func (c *Client) hostNetworks() map[string]string {
	const loopback = "loopback"
	all := map[string]string{}
	if _, defined := c.cfg.Client.HostNetworks[loopback]; !defined {
		all[loopback] = "127.0.0.1"
	}
	maps.Copy(all, c.configuredNetworks())

	for _, addr := range c.ownAddresses() {
		if _, defined := c.cfg.Client.HostNetworks[addr.String()]; !defined && addr.Is4() && addr != c.floatingIP() {
			all[addr.String()] = addr.String()
		}
	}
	return all
}

// ownAddresses returns the machine's addresses, or the last known ones if they cannot be read.
func (c *Client) ownAddresses() []netip.Addr {
	if c.cfg.Simulated != nil {
		addr, _ := netip.ParseAddr(c.cfg.HostIP) // the zero value is skipped
		return []netip.Addr{addr}
	}

	if links, err := addrwatch.ReadLinks(); err != nil {
		c.log.Warn("cannot update the machine's addresses", "error", err)
		time.AfterFunc(time.Second, c.LookAgain)
	} else {
		c.networks.own = slices.Collect(maps.Keys(links))
	}
	return c.networks.own
}

func (c *Client) configuredNetworks() map[string]string {
	if len(c.cfg.Client.HostNetworks) == 0 {
		return nil
	}
	interfaces, listErr := net.Interfaces()
	links, err := addrwatch.ReadLinks()
	if err = errors.Join(listErr, err); err != nil {
		c.log.Warn("cannot update the addresses of host networks", "error", err)
		time.AfterFunc(time.Second, c.LookAgain)
		return c.networks.chosen
	}

	ifaceAddrs := map[string][]netip.Addr{}
	for _, l := range interfaces {
		addrs, _ := l.Addrs() // fails if the interface is being removed
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr() != c.floatingIP() {
				ifaceAddrs[l.Name] = append(ifaceAddrs[l.Name], prefix.Addr())
			}
		}
	}

	matches := addressesIn(c.cfg.Client.HostNetworks, ifaceAddrs)
	if waiting := c.networks.choose(time.Now(), matches, links, c.boundAddresses()); waiting {
		time.AfterFunc(time.Second, c.LookAgain)
	}
	return c.networks.chosen
}

// boundAddresses returns the addresses at which allocations have ports, by configured host network.
func (c *Client) boundAddresses() map[string][]string {
	if c.runner == nil || len(c.cfg.Client.HostNetworks) == 0 { // Open looks again once it has the runner
		return nil
	}

	names := *c.current() // on this copy, AddressIn returns a network's interpolated name
	names.HostIP, names.HostNetworks = "", map[string]string{}
	for name := range c.cfg.Client.HostNetworks {
		names.HostNetworks[name] = name
	}

	bound := map[string][]string{}
	for _, a := range c.runner.Assigned() {
		for _, network := range a.Group.Networks {
			for _, declared := range slices.Concat(network.ReservedPorts, network.DynamicPorts) {
				i := slices.IndexFunc(a.Ports, func(p state.AllocPort) bool { return p.Label == declared.Label })
				if name := names.AddressIn(declared.HostNetwork); i >= 0 && name != "" {
					bound[name] = append(bound[name], a.Ports[i].HostIP)
				}
			}
		}
	}
	return bound
}

// observeHostNetworks reports the host networks that have ports but no address.
func (c *Client) observeHostNetworks(ctx context.Context) {
	bound, current := c.boundAddresses(), c.current().HostNetworks
	for name := range c.cfg.Client.HostNetworks {
		var err error
		if len(bound[name]) > 0 && current[name] == "" {
			err = fmt.Errorf("the machine no longer has the address %s in host network %q", bound[name][0], name)
		}
		condition.Observe(ctx, state.ConditionHostNetworkLost, name, err)
	}

	// A port that names an address stays there, and works again when the address returns.
	var missing []string
	for _, a := range c.runner.Assigned() {
		for _, name := range a.Group.HostNetworks() {
			if _, err := netip.ParseAddr(name); err == nil && current[name] == "" {
				missing = append(missing, name)
			}
		}
	}
	var err error
	if len(missing) > 0 {
		err = fmt.Errorf("the machine does not have the address %s, at which a port is published", slices.Min(missing))
	}
	condition.Observe(ctx, state.ConditionHostNetworkLost, "", err)
}

// networkAddresses chooses the node's address in each host network. It belongs to the goroutine that fingerprints.
type networkAddresses struct {
	chosen   map[string]string // by network; replaced, never modified
	watchers map[string]*addrwatch.Watcher
	own      []netip.Addr // of the machine
}

// choose selects the lowest matching IPv4 address for each network. A matching address in bound takes precedence, so
// that an added one restarts no task, and is replaced by the same rules as the agent's own. choose reports whether it
// waits for a replacement to become stable.
func (s *networkAddresses) choose(
	now time.Time, networks map[string][]netip.Addr, links addrwatch.Links, bound map[string][]string,
) (waiting bool) {
	previous := s.chosen
	s.chosen = map[string]string{}
	if s.watchers == nil {
		s.watchers = map[string]*addrwatch.Watcher{}
	}

	for name, matches := range networks {
		w := s.watchers[name]
		isBound := func(a netip.Addr) bool { return slices.Contains(bound[name], a.String()) }

		var lost []netip.Addr
		if w != nil {
			lost = w.Lost(now, links)
		}
		if slices.ContainsFunc(lost, isBound) {
			isUnfit := func(a netip.Addr) bool { return w.CheckReplacement(links, lost[0], a) != nil }
			matches = slices.DeleteFunc(matches, isUnfit)
			if len(matches) > 0 && w.CheckMove(now, links, matches[:1], true) != nil {
				s.chosen[name], waiting = lost[0].String(), true
				continue
			}
		}
		if len(matches) == 0 {
			continue
		}

		addr := matches[max(slices.IndexFunc(matches, isBound), 0)]
		s.chosen[name] = addr.String()
		if s.chosen[name] != previous[name] {
			s.watchers[name] = addrwatch.New([]netip.Addr{addr})
			s.watchers[name].Lost(now, links)
		}
	}
	return waiting
}

// addressesIn returns the matching IPv4 addresses of each network in ascending order, by network name. ifaceAddrs maps
// interface names to their addresses.
func addressesIn(networks map[string]config.HostNetwork, ifaceAddrs map[string][]netip.Addr) map[string][]netip.Addr {
	out := map[string][]netip.Addr{}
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

		slices.SortFunc(matches, netip.Addr.Compare)
		out[name] = matches
	}
	return out
}
