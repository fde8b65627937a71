package state

import (
	"slices"
)

// NetPort is a port of every node that leads to a service.
type NetPort struct {
	Port   int // of the nodes
	Listen int // Endpoint.Listen of those who answer there
}

// nodePorts are the ports that ingress blocks open for a service, ascending.
func (s *Snapshot) nodePorts(offers []Offer) (out []NetPort) {
	for i := range offers {
		in := offers[i].Service.Ingress
		if in == nil || in.Port == 0 || !s.hasClaimed(offers[i].Namespace, offers[i].JobID, portName(in.Port)) {
			continue
		}
		p := NetPort{in.Port, offers[i].Listen()}
		at, known := slices.BinarySearchFunc(out, p, func(a, b NetPort) int { return a.Port - b.Port })
		if !known {
			out = slices.Insert(out, at, p)
		}
	}
	return out
}

// pinned are the ports that the job has for itself on its nodes, in the words of Ingress.holds: no block may lead them
// elsewhere.
func (j *Job) pinned() (all []string) {
	for i := range j.TaskGroups {
		for _, p := range j.TaskGroups[i].network().ReservedPorts {
			if p.HostNetwork == "" {
				all = append(all, portName(p.Value))
			}
		}
	}
	return all
}

// closed reports whether somebody who serves lets nobody in from outside.
func closed(offers []Offer) bool {
	return slices.ContainsFunc(offers, func(o Offer) bool {
		c := o.Group.Callers(o.Namespace)
		return c != nil && !c.Outside
	})
}

// open refuses ingress blocks of a group that lets nobody in from outside.
func (v validation) open(at string, g *TaskGroup) {
	if from := g.AllowFrom(); len(from) > 0 && !slices.Contains(from, AllowIngress) {
		v.refuse(at, "network.allow_from lets nobody in from outside: add %q to it", AllowIngress)
	}
}
