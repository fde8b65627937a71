package state

import (
	"slices"
	"strings"
)

// AllowIngress in Network.AllowFrom is everybody who is no allocation: who asks the nodes' proxy, or their ports.
const AllowIngress = "ingress"

// maxAllowFrom bounds Network.AllowFrom.
const maxAllowFrom = 100

// Callers are who reaches the allocations of a group, beside the nodes.
type Callers struct {
	Services []ServiceKey // whose allocations do
	Outside  bool         // AllowIngress
}

// AllowFrom is what the job file says of who reaches the group; none is everybody.
func (g *TaskGroup) AllowFrom() []string { return g.network().AllowFrom }

// Callers are those that the group lets in; nil is everybody.
func (g *TaskGroup) Callers(namespace string) *Callers {
	from := g.AllowFrom()
	if len(from) == 0 {
		return nil
	}
	c := new(Callers)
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

// allowFrom checks who may call the group.
func (v validation) allowFrom(n *Network) {
	const field = "network.allow_from"
	if len(n.AllowFrom) > 0 && n.Mode != NetworkBridge {
		v.refuse(field, "everybody reaches tasks in the node's network; write mode = %q", NetworkBridge)
	}
	v.atMost(field, len(n.AllowFrom), maxAllowFrom)
	for _, name := range n.AllowFrom[:min(len(n.AllowFrom), maxAllowFrom)] {
		ns, service, named := strings.Cut(name, "/")
		if !named {
			service = ns
		} else if err := checkName(ns); err != nil {
			v.refuse(field, "%q is no namespace: %v", truncate(ns, maxNameBytes), err)
		}
		v.otherService(field, service)
	}
}

// CallersOf are the services whose allocations a job lets in, in any version that is kept.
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

// NetPod is an allocation with an address of its own.
type NetPod struct {
	Node int // NetNode.Number
	Slot int // of the allocation on its node
}

// Others are the allocations of a service that do not serve at their own addresses, and may call others all the same.
func (s *Snapshot) Others(v *NetService) (out []NetPod) {
	seen := map[NetPod]bool{}
	for _, e := range v.Endpoints {
		seen[NetPod{e.Node, e.Slot}] = true
	}
	for _, o := range s.Offers(v.Namespace, v.Name) {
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
