package compose

import (
	"cmp"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/state"
)

// port is a port that a service listens on or publishes.
type port struct {
	label       string // for an unpublished port, its number
	number      int    // port on the node; 0 for a dynamic port
	to          int    // port that the service listens on
	hostNetwork string // host network or address that it is published on; empty for all addresses
	published   bool
	protocol    string // "tcp" or "udp"; empty for both
	inferred    bool   // the service does not declare it, but another one refers to it
}

// labelPorts collects and labels the ports of the group's services: those that are published, exposed, or referred to
// by other services. Labels are unique within a group, and no port is listed twice.
func (g *group) labelPorts(c *converter) {
	labels := map[string]bool{}
	for _, s := range g.services {
		for _, written := range g.publishable(s) {
			p := c.published(s, written)
			if p.to == 0 || written.Protocol == "sctp" || c.mergeBinding(g, s, p) {
				continue
			}

			p.label = cmp.Or(p.label, defaultLabel(s.Name, p.to))
			for labels[p.label] {
				p.label = fmt.Sprintf("%s-%d", p.label, cmp.Or(p.number, p.to))
			}
			labels[p.label] = true
			c.addPort(g, s, p)
		}
	}

	for _, s := range g.services {
		for _, p := range c.internalPorts(s) {
			if s.mode != state.NetworkNone && !s.listens(p) {
				c.addPort(g, s, p)
			}
		}
	}
}

func (p port) sharesProtocol(o port) bool {
	return p.protocol == "" || o.protocol == "" || p.protocol == o.protocol
}

// mergeBinding reports whether a binding needs no port block, because an earlier one covers it or conflicts with it.
func (c *converter) mergeBinding(g *group, s *service, p port) bool {
	var same *port
	for _, owner := range g.services {
		for i, o := range owner.ports {
			switch {
			case o.number != p.number || o.hostNetwork != p.hostNetwork:
			case o.to == p.to && (owner == s || p.number != 0):
				same = &owner.ports[i]
			case p.number != 0 && o.sharesProtocol(p):
				c.note(s.Name+".ports", fmt.Sprintf("port %d is not forwarded to %d, because it is already forwarded "+
					"to port %d of %s", p.number, p.to, o.to, owner.Name))
				return true
			}
		}
	}

	if same != nil && same.protocol != p.protocol {
		same.protocol = ""
	}
	return same != nil
}

// addPort adds a port to a service, and reports its conflicts with other services.
func (c *converter) addPort(g *group, s *service, p port) {
	for _, other := range g.services {
		if other != s && other.listens(p) && !s.listens(p) {
			c.note(s.Name+".ports", fmt.Sprintf("%s also listens on port %d, and the tasks of a group share a "+
				"network: move one of them to another port", other.Name, p.to))
		}
	}

	for _, other := range c.publishers[strconv.Itoa(p.number)] {
		if p.number > 0 && other < s.Name && !g.has(other) {
			c.note(s.Name+".ports", fmt.Sprintf("%s also publishes port %d, and a node reserves a port for all "+
				"protocols and addresses: the two services need different nodes", other, p.number))
		}
	}
	s.ports = append(s.ports, p)
}

func publishers(services types.Services) map[string][]string {
	byPort := map[string][]string{}
	for _, name := range sorted(services) {
		for _, p := range services[name].Ports {
			byPort[p.Published] = append(byPort[p.Published], name)
		}
	}
	return byPort
}

// publishable returns the ports of a service, or nil if the service is not in the group's network.
func (g *group) publishable(s *service) []types.ServicePortConfig {
	if s.mode != g.mode() || s.mode == state.NetworkNone {
		return nil
	}
	return s.Ports
}

// internalPorts returns the ports that only other services connect to.
func (c *converter) internalPorts(s *service) (ports []port) {
	for _, text := range s.Expose {
		numbers, protocol, _ := strings.Cut(text, "/")
		first, _, _ := strings.Cut(numbers, "-") // aliases reach the rest of a range too
		if n, err := strconv.Atoi(first); err == nil && isPort(n) {
			ports = append(ports, port{label: strconv.Itoa(n), to: n, protocol: cmp.Or(protocol, state.PortTCP)})
		}
	}
	for _, l := range c.links {
		if l.to == s.Name && isPort(l.port) {
			ports = append(ports, port{label: strconv.Itoa(l.port), to: l.port, inferred: true})
		}
	}
	return ports
}

func isPort(n int) bool { return n > 0 && n < 1<<16 }

func (s *service) listens(p port) bool {
	return slices.ContainsFunc(s.ports, func(o port) bool { return o.to == p.to && o.sharesProtocol(p) })
}

// servicePort returns the port of a service block, or "". For a route without a port, Traefik takes the lowest one that
// the container exposes, and only the node knows those of the image.
func (c *converter) servicePort(g *group, s *service, tags []string) string {
	switch {
	case s.route != nil:
		return strconv.Itoa(s.route.port)
	case len(s.ports) == 0:
		return ""
	case !routesWithoutPort(tags):
		return s.ports[0].label
	}

	declared := slices.DeleteFunc(slices.Clone(s.ports), func(p port) bool {
		return p.inferred || p.protocol == state.PortUDP
	})
	if len(declared) == 0 {
		return ""
	}

	lowest := slices.MinFunc(declared, func(a, b port) int { return a.to - b.to })
	if lowest.published && len(g.services) == 1 && s.mode == state.NetworkBridge {
		return "" // the cluster compares it with those of the image
	}
	c.note(s.Name+".labels", fmt.Sprintf("the routes use port %d, even if the image exposes a lower one: to choose "+
		"another, add the label traefik.http.services.%s.loadbalancer.server.port", lowest.to, dnsName(s.Name)))
	return lowest.label
}

// routesWithoutPort reports whether Traefik labels define HTTP or TCP routes, but no port.
func routesWithoutPort(tags []string) bool {
	all := strings.ToLower(strings.Join(tags, "\n"))
	has := func(part string) bool { return strings.Contains(all, part) }

	routed := has(".http.routers.") || has(".tcp.routers.") || has("traefik.enable=true") && !has(".udp.routers.")
	return routed && !has(".loadbalancer.server.port") && !has("traefik.enable=false")
}

// notInLabel matches what the name of a port may contain, but its label may not.
var notInLabel = regexp.MustCompile(`[^\w.-]+`)

func (c *converter) published(s *service, p types.ServicePortConfig) port {
	at := s.Name + ".ports"
	to := int(p.Target)
	out := port{label: notInLabel.ReplaceAllString(p.Name, "-"), to: to, published: true}
	if s.mode == state.NetworkHost { // nothing is mapped, but the port must be reserved
		out.number = to
		return out
	}

	out.protocol = cmp.Or(strings.ToLower(p.Protocol), state.PortTCP)
	first, _, isRange := strings.Cut(p.Published, "-")
	if n, err := strconv.Atoi(first); err == nil && n > 0 {
		out.number = n
	}
	if isRange {
		c.note(at, "port ranges are not supported: the job file uses the first port of "+p.Published)
	}
	switch ip := net.ParseIP(strings.Trim(p.HostIP, "[]")); {
	case ip == nil || ip.IsUnspecified():
	case ip.To4() == nil:
		out.hostNetwork = "loopback"
		if !ip.IsLoopback() {
			c.note(at, "ports are published on IPv4 only: the job file uses 127.0.0.1 instead of "+p.HostIP)
		}
	case ip.Equal(net.IPv4(127, 0, 0, 1)):
		out.hostNetwork = "loopback"
	case ip.IsLoopback():
		out.hostNetwork = "loopback"
		c.note(at, "the job file uses 127.0.0.1 instead of "+p.HostIP)
	default:
		out.hostNetwork = ip.String()
	}
	return out
}

// defaultLabel returns the conventional label of a well-known port, or else the service's name.
func defaultLabel(service string, number int) string {
	switch number {
	case 80, 3000, 5000, 8000, 8080, 8888, 9000:
		return "http"
	case 443, 8443:
		return "https"
	case 53:
		return "dns"
	case 22, 2222:
		return "ssh"
	case 25, 587:
		return "smtp"
	}
	return service
}
