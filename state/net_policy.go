package state

import (
	"slices"
	"strings"
)

// AllowIngress in Network.AllowFrom allows external traffic, through the reverse proxy or published ports.
const AllowIngress = "ingress"

// allowNone as the only entry of Network.AllowFrom allows no callers. Level 4 agents take it for a service that does
// not exist.
const allowNone = "none"

// maxAllowFrom limits Network.AllowFrom.
const maxAllowFrom = 100

// Callers is a parsed network policy: the sources that may connect to a group, in addition to the nodes.
type Callers struct {
	Services []ServiceKey // services whose allocations are allowed
	Outside  bool         // AllowIngress
}

// lists reports whether the policy names a service. c may be nil.
func (c *Callers) lists(k ServiceKey) bool { return c != nil && slices.Contains(c.Services, k) }

// AllowFrom returns the group's network policy as written in the job file. An empty list allows all traffic.
func (g *TaskGroup) AllowFrom() []string { return g.network().AllowFrom }

// Callers returns the group's parsed network policy, or nil if it allows all traffic.
func (g *TaskGroup) Callers(namespace string) *Callers {
	from := g.AllowFrom()
	if len(from) == 0 {
		return nil
	}
	c := new(Callers)
	if len(from) == 1 && from[0] == allowNone {
		return c
	}
	for _, name := range from {
		if name == AllowIngress {
			c.Outside = true
			continue
		}
		k := ServiceKey{namespace, name}
		if ns, service, named := strings.Cut(name, "/"); named {
			k = ServiceKey{ns, service}
		}
		c.Services = append(c.Services, k)
	}
	return c
}

// allowFrom checks a group's network policy.
func (v validation) allowFrom(n *Network) {
	const field = "network.allow_from"
	if len(n.AllowFrom) > 0 && n.Mode != NetworkBridge {
		v.errorf(field, "a network policy requires a private network; set mode = %q", NetworkBridge)
	}
	v.atMost(field, len(n.AllowFrom), maxAllowFrom)
	for _, name := range n.AllowFrom[:min(len(n.AllowFrom), maxAllowFrom)] {
		ns, service, named := strings.Cut(name, "/")
		if !named {
			service = ns
		} else if err := checkName(ns); err != nil {
			v.errorf(field, "%q is not a valid namespace: %v", truncate(ns, maxNameBytes), err)
		}
		v.serviceReference(field, service)
	}
}

// CallersOf returns the services that the network policies in any stored version of a job allow.
func (s *Snapshot) CallersOf(job JobKey) (out []ServiceKey) {
	for _, j := range s.JobVersions(job.Namespace, job.ID) {
		for i := range j.TaskGroups {
			if c := j.TaskGroups[i].Callers(j.Namespace); c != nil {
				out = append(out, c.Services...)
			}
		}
	}
	slices.SortFunc(out, ServiceKey.Compare)
	return slices.Compact(out)
}

// NetPod identifies an allocation that has its own IP address.
type NetPod struct {
	Node int // NetNode.Number
	Slot int // of the allocation on its node
}

// Others returns the allocations of a service that have their own IP address but are not among its endpoints. Network
// policies still allow their outgoing connections.
func (s *Snapshot) Others(v *NetService) (out []NetPod) {
	seen := map[NetPod]bool{}
	for _, e := range v.Endpoints {
		seen[NetPod{e.Node, e.Slot}] = true
	}
	for _, o := range s.clientsOf(v.Key()) {
		n := s.Node(o.NodeID)
		if n == nil || n.Number == 0 || o.Slot == 0 {
			continue
		}
		if p := (NetPod{n.Number, int(o.Slot)}); !seen[p] {
			seen[p] = true
			out = append(out, p)
		}
	}
	return out
}
