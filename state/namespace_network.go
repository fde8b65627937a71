package state

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// PortRanges are ports and ranges of ports: "443", "8000-8999". Nil has all ports, and an empty list has none.
type PortRanges []string

// Has reports whether a port is in one of the ranges.
func (r PortRanges) Has(port int) bool {
	return r == nil || slices.ContainsFunc(r, func(text string) bool {
		first, last, ok := parsePortRange(text)
		return ok && first <= port && port <= last
	})
}

func parsePortRange(text string) (first, last int, ok bool) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, err1 := strconv.Atoi(from)
	last, err2 := strconv.Atoi(to)
	return first, last, err1 == nil && err2 == nil && 0 < first && first <= last && last < 1<<16
}

func (v validation) portRanges(field string, ranges PortRanges) {
	v.atMost(field, len(ranges), maxNamespaceNames)
	for _, text := range ranges[:min(len(ranges), maxNamespaceNames)] {
		if _, _, ok := parsePortRange(text); !ok {
			v.refuse(field, `must have ports or ranges from 1 to 65535, such as "443" or "8000-8999", not %q`,
				truncate(text, maxNameBytes))
		}
	}
}

func (v validation) networkModes(field string, modes []string) {
	v.atMost(field, len(modes), maxNamespaceNames)
	for _, mode := range modes[:min(len(modes), maxNamespaceNames)] {
		// Files written for Nomad may name CNI networks, which no job can use here.
		cni := strings.HasPrefix(mode, "cni/") && len(mode) <= maxNameBytes
		if !cni && !slices.Contains([]string{NetworkHost, NetworkBridge, NetworkNone}, mode) {
			v.refuse(field, `must have "host", "bridge" or "none", not %q`, truncate(mode, maxNameBytes))
		}
	}
}

// allowsNetwork reports whether jobs may use a network mode. The node's network is a form of host access.
func (c *NamespaceCapabilities) allowsNetwork(mode string) bool {
	switch {
	case c == nil:
		return true
	case slices.Contains(c.DisabledNetworkModes, mode), c.DisableHostAccess && mode == NetworkHost:
		return false
	}
	return len(c.EnabledNetworkModes) == 0 || slices.Contains(c.EnabledNetworkModes, mode)
}

// refusedNetwork lists the network modes and ports of a group that a namespace does not allow.
func (n *Namespace) refusedNetwork(g *TaskGroup) (refused []string) {
	c := n.Capabilities
	if c == nil {
		return nil
	}
	for _, mode := range g.NetworkModes() {
		if !c.allowsNetwork(mode) {
			refused = append(refused, fmt.Sprintf("network mode %q of group %q", mode, g.Name))
		}
	}
	for _, p := range staticPorts(g) {
		if !c.StaticPorts.Has(p.Value) {
			refused = append(refused, fmt.Sprintf("static port %d of group %q", p.Value, g.Name))
		}
	}
	for _, s := range g.AllServices() {
		if s.Ingress != nil && s.Ingress.Port != 0 && !n.allowsIngressPort(s.Ingress.Port) {
			refused = append(refused, fmt.Sprintf("ingress port %d of service %q", s.Ingress.Port, s.Name))
		}
	}
	return refused
}

func (n *Namespace) allowsIngressPort(port int) bool {
	return n.Capabilities.StaticPorts.Has(port) || n.Ingress != nil && slices.Contains(n.Ingress.Ports, port)
}
