package compose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

// nodeAddress is the expression that a node replaces with its own address.
const nodeAddress = "${attr.unique.network.ip-address}"

// networkMode returns the mode of a service's network, which may be that of another service.
func (c *converter) networkMode(s types.ServiceConfig) string {
	for range len(c.project.Services) { // terminates even if services form a cycle
		if other, ok := strings.CutPrefix(s.NetworkMode, types.ServicePrefix); ok {
			s = c.project.Services[other]
		}
	}
	if s.NetworkMode == state.NetworkHost || s.NetworkMode == state.NetworkNone {
		return s.NetworkMode
	}
	return state.NetworkBridge
}

// mode returns the network mode of the group. Tasks that need another mode set it in their config.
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
	network := b.Block("network")
	network.Set("mode", g.mode())
	network.SetNonEmpty("docker_dns", g.mode() == state.NetworkBridge)
	for _, s := range g.services {
		for _, p := range s.ports {
			if !p.published {
				continue
			}
			inner := network.Block("port", p.label)
			inner.SetNonEmpty("static", p.number)
			if p.to != p.number {
				inner.Set("to", p.to)
			}
			inner.SetNonEmpty("protocol", p.protocol)
			inner.SetNonEmpty("host_network", p.hostNetwork)
		}
	}
}

// networkOptions writes the network options of a container.
func (c *converter) networkOptions(g *group, s *service, b *body) {
	b.SetNonEmpty("hostname", s.Hostname)
	hosts := c.resolveLinks(g, s)
	for _, name := range sorted(s.ExtraHosts) {
		for _, ip := range s.ExtraHosts[name] {
			if ip == "host-gateway" {
				ip = nodeAddress
			}
			hosts = append(hosts, name+":"+ip)
		}
	}
	if len(hosts) > 0 {
		b.SetExpr("extra_hosts", strings.ReplaceAll(hclgen.List(hosts), "$"+nodeAddress, nodeAddress))
	}
	if s.mode != g.mode() || s.mode == state.NetworkNone && len(g.services) == 1 {
		b.Set("network_mode", s.mode)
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
	b.SetNonEmpty("dns_servers", servers)
	b.SetNonEmpty("dns_search_domains", []string(s.DNSSearch))
	b.SetNonEmpty("dns_options", s.DNSOpts)
}

// noteNetworks reports how the job's network differs from the Compose networks.
func (c *converter) noteNetworks() {
	for _, g := range c.groups {
		for _, s := range g.services {
			c.noteAddresses(g, s)
			c.checkAllowJobs(s)
		}
	}

	if c.in.OneGroup && len(c.project.Networks) > 1 {
		c.note("networks", "with --one-group, all services share one address, so their networks do not separate them")
	}
}

// checkAllowJobs refuses x-drover.allow_jobs in a service that it cannot apply to.
func (c *converter) checkAllowJobs(s *service) {
	at := s.Name + "." + extensionKey + ".allow_jobs"
	switch {
	case len(s.extension.allowJobs) == 0:
	case s.mode != state.NetworkBridge:
		c.refuse(at, "has no effect with network_mode: "+s.mode, "remove one of them")
	case s.hook == prestart:
		c.refuse(at, "has no effect in a service that runs before the others of its group", "move it to one of those")
	}
}

// noteAddresses reports how the names and addresses of a service differ from those on one Docker host.
func (c *converter) noteAddresses(g *group, s *service) {
	usesHost := s.mode == state.NetworkHost || strings.Contains(fmt.Sprint(s.ExtraHosts), "host-gateway")
	if usesHost && len(c.groups) > 1 {
		c.note(s.Name, "may run on another node than the services that it expects on its host: to keep them "+
			"together, add --one-group")
	}
	if s.mode == state.NetworkHost && s.Hostname == "" && len(s.mounts.volumes) > 0 && !g.global() {
		c.note(s.Name+".network_mode", "the host name stays with the service's volumes, and is not the node's: set "+
			"hostname to choose it")
	}
}
