package state

import (
	"slices"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// KubernetesDomain is the domain in which Kubernetes names a service SERVICE.NAMESPACE.
const KubernetesDomain = "svc.cluster.local"

// headless checks the settings of a service that depend on whether it is headless.
func (v validation) headless(at string, s *Service, g *TaskGroup, siblings []Service) {
	if !s.Headless {
		return
	}

	differs := func(o Service) bool { return o.Name == s.Name && !o.Headless }
	switch {
	case slices.ContainsFunc(siblings, differs):
		v.errorf(at+".headless", "another block of service %q is not headless; set headless in all of them, or "+
			"rename one", truncate(s.Name, maxNameBytes))
	case g.network().Mode == NetworkNone:
		v.errorf(at+".headless", "allocations have no address in network mode %q; set mode = %q", NetworkNone,
			NetworkBridge)
	case len(s.Failover) > 0:
		v.errorf(at+".headless", "cannot be combined with failover, which needs the service IP; remove one of them")
	}
}

func (v validation) subdomain(n *Network) {
	if n.Subdomain == "" {
		return
	}

	v.serviceReference("network.subdomain", n.Subdomain)
	if n.Mode != NetworkBridge {
		v.errorf("network.subdomain", "requires allocations with their own address; set mode = %q", NetworkBridge)
	}
}

// isHeadless reports whether a block of a service is headless. The current job versions decide, so that the name does
// not resolve to the service IP before the first allocation is placed. If none defines the service, its offers decide.
func (s *Snapshot) isHeadless(row *ServiceName, offers []Offer) bool {
	var blocks []Service
	for _, id := range row.Jobs {
		if j := s.servingJob(row.Namespace, id); j != nil && !j.Stop {
			blocks = append(blocks, j.servicesNamed(row.Name)...)
		}
	}

	if len(blocks) == 0 {
		return slices.ContainsFunc(offers, func(o Offer) bool { return o.Service.Headless })
	}
	return slices.ContainsFunc(blocks, func(def Service) bool { return def.Headless })
}

// published reports whether an instance is an endpoint of its service. Unlike Offer.Why, it says nothing about health.
func (s *Snapshot) published(o *Offer) bool {
	if o.Why == "" || !o.Service.PublishNotReady {
		return o.Why == ""
	}

	n := s.Node(o.NodeID)
	return o.IsToRun() && n != nil && n.Status != NodeStatusDown && n.Reaches(o.Alloc)
}

// hostname returns the lower-case host name that the group gives an instance's containers, or "" if it is unknown.
func (s *Snapshot) hostname(o *Offer) string {
	name := o.Group.network().Hostname
	if name == "" && o.Slot > 0 {
		name = s.JobVersion(o.Namespace, o.JobID, o.JobVersion).DefaultHostname(o.Group, o.Alloc)
	}

	name = interpolate(name, o.tagVariables(s, s.Node(o.NodeID)))
	if !isServiceName(name) {
		return ""
	}
	return stabletext.ToLower(name)
}
