package compose

import (
	"cmp"
	"fmt"
	"net"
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
	hostNetwork string // host network that it is published on; empty for the node's address
	published   bool
}

// labelPorts collects and labels the ports of the group's services: those that are published, exposed, or referred to
// by other services. Labels are unique within a group, and no port is listed twice.
func (g *group) labelPorts(c *converter) {
	labels := map[string]bool{}
	numbers := map[int]bool{}
	listens := map[int]string{}
	add := func(s *service, p port) {
		if other := listens[p.to]; other != "" && other != s.Name {
			c.note(s.Name+".ports", fmt.Sprintf("%s also listens on port %d, and the tasks of a group share a "+
				"network: move one of them to another port", other, p.to))
		}
		listens[p.to] = s.Name
		s.ports = append(s.ports, p)
	}
	for _, s := range g.services {
		for _, written := range g.publishable(s) {
			p := c.published(s, written)
			if p.to == 0 || numbers[p.number] || p.number == 0 && s.listens(p.to) { // the same port for TCP and UDP
				continue
			}
			numbers[p.number] = p.number != 0
			if p.label = cmp.Or(p.label, defaultLabel(s.Name, p.to)); labels[p.label] {
				p.label = fmt.Sprintf("%s-%d", p.label, cmp.Or(p.number, p.to))
			}
			labels[p.label] = true
			add(s, p)
		}
	}
	for _, s := range g.services {
		for _, number := range c.internalPorts(s) {
			if s.mode != state.NetworkNone && !s.listens(number) {
				add(s, port{label: strconv.Itoa(number), to: number})
			}
		}
	}
}

// publishable returns the ports of a service, or nil if the service is not in the group's network.
func (g *group) publishable(s *service) []types.ServicePortConfig {
	if s.mode != g.mode() || s.mode == state.NetworkNone {
		return nil
	}
	return s.Ports
}

// internalPorts returns the ports that only other services connect to.
func (c *converter) internalPorts(s *service) []int {
	var numbers []int
	for _, text := range s.Expose {
		first, _, _ := strings.Cut(text, "/")
		if n, err := strconv.Atoi(first); err == nil && isPort(n) {
			numbers = append(numbers, n)
		}
	}
	for _, l := range c.links {
		if l.to == s.Name && isPort(l.port) {
			numbers = append(numbers, l.port)
		}
	}
	return numbers
}

func isPort(n int) bool { return n > 0 && n < 1<<16 }

func (s *service) listens(number int) bool {
	for _, p := range s.ports {
		if p.to == number {
			return true
		}
	}
	return false
}

func (c *converter) published(s *service, p types.ServicePortConfig) port {
	at := s.Name + ".ports"
	to := int(p.Target)
	out := port{label: p.Name, to: to, published: true}
	if s.mode == state.NetworkHost { // nothing is mapped, but the port must be reserved
		out.number = to
		return out
	}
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
		out.hostNetwork = "ip-" + dnsName(ip.String())
		c.prereqs.Networks[out.hostNetwork] = ip.String() + "/32"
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
