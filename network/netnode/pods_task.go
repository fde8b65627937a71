package netnode

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// Complete places a task in its allocation's network namespace. For a container it also applies the group's host name
// and DNS settings, unless the task's config sets them.
func (p *Pods) Complete(in runtime.StepInput, spec *runtime.TaskSpec) {
	t := in.Group.Task(spec.ID.Task)
	name := ""
	if hasNetwork(in) && in.Group.Shares(t) {
		spec.NetNS, name = p.NetNS(in.Alloc.ID), in.Job.DefaultHostname(in.Group, in.Alloc)
		if in.Alloc.Slot > 0 {
			spec.Address, spec.Domain = p.Addr(in.Alloc), domainOf(in.Group, in.Alloc.Namespace)
		}
	}
	if state.DriverOf(t) != "containerd" {
		return
	}
	movesWithVolumes := spec.ImageDefaults && in.Job.UsesVolumeDefaults(in.Group) && !state.OnEveryNode(in.Job.Type)
	if name == "" && movesWithVolumes {
		name = in.Job.DefaultHostname(in.Group, in.Alloc)
		if spec.Config["network_mode"] != state.NetworkNone {
			spec.NodeAddress = p.HostIP().String()
		}
	}

	config := maps.Clone(spec.Config)
	for key, value := range networkDefaults(in, t.Name, name) {
		if _, set := config[key]; !set && (key != "hostname" || config["uts_mode"] != "host") {
			config[key] = value
		}
	}
	if hosts, _ := values.List(config["extra_hosts"]); len(hosts) > 0 && spec.Address != "" {
		config["extra_hosts"] = configList(withHostGateway(hosts, p.HostIP().String()))
	}
	spec.Config = config
}

// Silent reports whether the tasks of an allocation are known to have sent no data. The node's own network has the
// traffic of other programs too, so nothing is known about a task that uses it.
func (p *Pods) Silent(in runtime.StepInput) bool {
	switch modes := in.Group.NetworkModes(); {
	case slices.Contains(modes, state.NetworkHost):
		return false
	case !hasNetwork(in): // each task has only its own loopback interface
		return !slices.Contains(modes, state.NetworkBridge)
	}

	sent, err := network.HasSent(p.NetNS(in.Alloc.ID))
	if err != nil {
		p.log.Warn("cannot tell whether an allocation has sent data", "alloc", in.Alloc.ID, "error", err)
	}
	return err == nil && !sent
}

// domainOf returns the domain of a group's host names, or "" if it has no subdomain.
func domainOf(g *state.TaskGroup, namespace string) string {
	if len(g.Networks) == 0 || g.Networks[0].Subdomain == "" {
		return ""
	}
	return g.Networks[0].Subdomain + "." + namespace + "." + state.KubernetesDomain
}

// networkDefaults returns the container options that the group's network block sets, interpolated for a task. An
// expression that cannot be resolved is kept, so that the driver rejects the option and names the expression.
func networkDefaults(in runtime.StepInput, task, hostname string) map[string]any {
	expand := func(text string) string {
		if strings.Contains(text, "${") {
			if v, err := in.Expand(task, text); err == nil {
				text, _ = v.(string)
			}
		}
		return text
	}
	defaults := map[string]any{}
	for _, n := range in.Group.Networks {
		hostname = cmp.Or(expand(n.Hostname), hostname)
		dns := cmp.Or(n.DNS, &state.DNSConfig{})
		for key, words := range map[string][]string{
			"dns_servers": dns.Servers, "dns_search_domains": dns.Searches, "dns_options": dns.Options,
		} {
			var list []any
			for _, w := range words {
				list = append(list, expand(w))
			}
			if list != nil {
				defaults[key] = list
			}
		}
	}
	if hostname != "" {
		defaults["hostname"] = hostname
	}
	return defaults
}

// withHostGateway replaces Docker's address host-gateway in extra_hosts with the node's address.
func withHostGateway(hosts []string, node string) []string {
	out := slices.Clone(hosts)
	for i, entry := range out {
		if name, ok := strings.CutSuffix(entry, "host-gateway"); ok && strings.TrimRight(name, ":=") != name {
			out[i] = name + node
		}
	}
	return out
}

// withClusterResolver adapts a container's DNS servers that were chosen to reach Consul's DNS server on the node. The
// cluster's resolver replaces the addresses that nodes do not have. It follows the node's own address, because
// another DNS server may listen there.
func withClusterResolver(servers []string, node string) []string {
	const maxServers = 3 // resolvers ignore any further servers
	var out []string
	for _, s := range servers {
		if state.IsConsulDNSAddress(s) {
			s = state.ResolverAddr
		}
		if !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	if at := slices.Index(out, node); at >= 0 && at < maxServers-1 && !slices.Contains(out, state.ResolverAddr) {
		out = slices.Insert(out, at+1, state.ResolverAddr)
	}
	return out
}

// configList converts a list to the form used in a task's config block.
func configList(words []string) []any {
	out := make([]any, len(words))
	for i, w := range words {
		out[i] = w
	}
	return out
}
