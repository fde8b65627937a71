package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/state"
)

// nodeAddress is the expression that a node replaces with its own address.
const nodeAddress = "${attr.unique.network.ip-address}"

// networkMode returns the mode of a service's network, which may be that of another service.
func (c *converter) networkMode(s types.ServiceConfig) string {
	for range len(c.project.Services) { // also ends if services refer to each other
		if other, ok := strings.CutPrefix(s.NetworkMode, types.ServicePrefix); ok {
			s = c.project.Services[other]
		}
	}
	if s.NetworkMode == state.NetworkHost || s.NetworkMode == state.NetworkNone {
		return s.NetworkMode
	}
	return state.NetworkBridge
}

// mode returns the network mode of the group. Tasks that need another one name it themselves.
func (g *group) mode() string {
	for _, mode := range []string{state.NetworkBridge, state.NetworkHost} {
		if slices.ContainsFunc(g.services, func(s *service) bool { return s.mode == mode }) {
			return mode
		}
	}
	return state.NetworkNone
}

// network writes the group's mode and the ports that it publishes.
func (g *group) network(b *body) {
	network := b.block("network")
	network.put("mode", g.mode())
	for _, s := range g.services {
		for _, p := range s.ports {
			if !p.published {
				continue
			}
			inner := network.block("port", p.label)
			inner.set("static", p.number)
			if p.to != p.number {
				inner.put("to", p.to)
			}
			inner.set("host_network", p.hostNetwork)
		}
	}
}

// networkOptions writes the options of a container that concern its network.
func (c *converter) networkOptions(g *group, s *service, b *body) {
	b.set("hostname", s.Hostname)
	hosts := c.sayLinks(g, s)
	for _, name := range sorted(s.ExtraHosts) {
		for _, ip := range s.ExtraHosts[name] {
			if ip == "host-gateway" {
				ip = nodeAddress
			}
			hosts = append(hosts, name+":"+ip)
		}
	}
	if len(hosts) > 0 {
		b.call("extra_hosts", strings.ReplaceAll(list(hosts), "$"+nodeAddress, nodeAddress))
	}
	if s.mode != g.mode() || s.mode == state.NetworkNone && len(g.services) == 1 {
		b.put("network_mode", s.mode)
	}
	if strings.HasPrefix(s.NetworkMode, types.ContainerPrefix) {
		c.note(s.Name+".network_mode", "a task cannot join a container outside its group: it has its own network")
	}
	servers := []string(s.DNS)
	if len(servers) > 0 && s.mode == state.NetworkBridge && len(c.project.Services) > 1 {
		servers = append([]string{state.ResolverAddr}, servers[:min(len(servers), 2)]...)
		c.note(s.Name+".dns", "the node's DNS server "+state.ResolverAddr+" comes first, because only it resolves "+
			"the other services; it forwards other names to the node's resolvers, not to these")
	}
	b.set("dns_servers", servers)
	b.set("dns_search_domains", []string(s.DNSSearch))
	b.set("dns_options", s.DNSOpts)
}

// noteNetworks reports the isolation between Compose networks that the job does not have.
func (c *converter) noteNetworks() {
	if len(c.project.Networks) > 1 {
		c.note("networks", "all services reach each other, whichever networks they are in: to restrict that, add "+
			"allow_from to a group's network block")
	}
	for _, name := range sorted(c.project.Networks) {
		if c.project.Networks[name].Internal {
			c.note("networks."+name+".internal", "is left out: its services can connect to addresses outside the "+
				"cluster")
		}
		if c.project.Networks[name].External {
			c.note("networks."+name+".external", "services of other jobs resolve by their service names, at their "+
				"service's port")
		}
	}
}
