package state

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// In Kubernetes, a Service is not part of the pod template. The service blocks of a group with a Pod therefore apply to
// its allocations of all versions. Only servers evaluate them, so they work with agents of any level.

// Keys in the meta of a service block that name its port in SRV queries.
const (
	// MetaPortName replaces the port's label.
	MetaPortName = "port_name"
	// MetaSRVNames lists names such as "_dns._udp _dns-tcp._tcp". Without it, a pod's named port is a TCP port.
	MetaSRVNames = "srv_names"
)

// ServiceSelector chooses the allocations that provide a service, in a group with a Pod. From level 6 on.
type ServiceSelector struct {
	Index  *int              `json:",omitempty"` // of the allocation in its group
	Labels map[string]string `json:",omitempty"` // the Pod.Labels that an outdated allocation must have
	Port   string            `json:",omitempty"` // the name in Pod.Ports at which an outdated allocation is reached
}

// PodServicePort is a port of a service of pods.
type PodServicePort struct {
	Name   string `json:",omitempty"` // such as _http._tcp
	Listen int
}

func (v validation) serviceSelector(at string, s *ServiceSelector, g *TaskGroup) {
	if s == nil {
		return
	}
	if g.Pod == nil {
		v.errorf(at, "requires a pod block in the group; remove it, or move the service to a group of its own")
		return
	}

	if s.Index != nil {
		v.between(at+".index", *s.Index, 0, math.MaxInt32, "")
	}
	if !s.matches(g.Pod) {
		v.errorf(at, "does not match the group; add its labels to pod.labels, and its port to pod.ports")
	}
}

// podEndpoint checks the fields of a Pod that services use.
func (v validation) podEndpoint(p *Pod) {
	const maxDNSNameBytes = 253

	v.pairs("pod.labels", p.Labels, maxMetaBytes)
	v.pairs("pod.ports", p.Ports, maxMetaBytes)
	for _, name := range sortedKeys(p.Ports) {
		if !isPortNumber(p.Ports[name]) {
			v.errorf("pod.ports", "%.128q must be a number from 1 to 65535", name)
		}
	}

	name := interpolate(p.DNSName, func(string) (string, bool) { return "x", true })
	valid := len(p.DNSName) <= maxDNSNameBytes && validDNSName(name) && strings.Contains(name, ".")
	if p.DNSName != "" && !valid {
		v.errorf("pod.dns_name", "%.128q is not of the form HOSTNAME.SERVICE", p.DNSName)
	}
}

func isPortNumber(text string) bool {
	n, err := strconv.ParseUint(text, 10, 16)
	return err == nil && n > 0
}

func (s *ServiceSelector) matches(p *Pod) bool {
	for key, want := range s.Labels {
		if got, found := p.Labels[key]; !found || got != want {
			return false
		}
	}
	return s.Port == "" || p.Ports[s.Port] != ""
}

// includes reports whether the allocation with an index provides the service.
func (s *Service) includes(index int) bool {
	return s.Selector == nil || s.Selector.Index == nil || *s.Selector.Index == index
}

func (g *TaskGroup) hasSelectors() bool {
	return slices.ContainsFunc(g.sharedServices(), func(s Service) bool { return s.Selector != nil })
}

// replacesServicesOf reports whether the group's services apply to the allocations of an older version. They cannot if
// they need a check, a task or a port block, which that version may lack, or labels and port names, which only its pod
// block has. Either group may be nil.
func (g *TaskGroup) replacesServicesOf(old *TaskGroup) bool {
	if g == nil || old == nil || g.Pod == nil || old.Pod == nil && !old.Update.ImmediateAccess {
		return false
	}

	return !slices.ContainsFunc(g.sharedServices(), func(s Service) bool {
		if old.Pod == nil && s.Selector != nil && !s.Selector.matches(&Pod{}) {
			return true
		}

		usesPortBlock := s.PortLabel != "" && !isPortNumber(s.PortLabel)
		return usesPortBlock || len(s.Checks) > 0 || s.TaskName != "" || isInterpolated(s.Name)
	})
}

// servicesFor returns the group's services that select the pods of an older version, with the ports of those pods.
// old may be nil if no selector has labels or a port.
func (g *TaskGroup) servicesFor(old *Pod) (all []Service) {
	for _, s := range g.Services {
		selector := cmp.Or(s.Selector, &ServiceSelector{})
		if !selector.matches(old) {
			continue
		}

		if selector.Port != "" {
			s.Listen = (&Offer{Group: g, Service: &s}).Listen()
			s.PortLabel = old.Ports[selector.Port]
		}
		all = append(all, s)
	}
	return all
}

// addPodPorts sets NetCatalog.OfPods and Ports from the current job versions, so that they need no allocation.
func (b *catalogBuilder) addPodPorts(row *ServiceName) {
	for _, id := range row.Jobs {
		j := b.snap.servingJob(row.Namespace, id)
		if j == nil || j.Stop {
			continue
		}

		j.eachService(func(g *TaskGroup, def *Service) {
			if g.Pod != nil && def.Name == row.Name {
				b.addPodPort(def, (&Offer{Group: g, Service: def}).Listen())
			}
		})
	}
}

func (b *catalogBuilder) addPodPort(def *Service, listen int) {
	b.start()
	b.sum.texts("pods")
	b.catalog.OfPods = true

	names := def.Meta[MetaSRVNames]
	if name := def.Meta[MetaPortName]; names == "" && name != "" {
		names = "_" + name + "._tcp"
	}

	const protocols = 2
	for _, name := range strings.SplitN(stabletext.ToLower(names), " ", protocols) {
		if p := (PodServicePort{name, listen}); listen != 0 && !slices.Contains(b.catalog.Ports, p) {
			b.catalog.Ports = append(b.catalog.Ports, p)
			b.sum.texts(name, strconv.Itoa(listen))
		}
	}
}

// endpointName returns Endpoint.Hostname. A pod has one only in its subdomain, unless it is adopted.
func (b *catalogBuilder) endpointName(o *Offer) string {
	hasOwnName := b.headless && o.Group.Pod != nil && o.Group.network().Hostname != ""
	if hasOwnName && b.snap.Job(o.Namespace, o.JobID).IsAdopted(o.Group) {
		return b.snap.hostname(o)
	}
	if o.Group.Pod == nil {
		inSubdomain := stabletext.EqualFold(o.Group.network().Subdomain, o.Service.Name)
		if outdatedPod := b.catalog.OfPods && inSubdomain; b.headless || outdatedPod {
			return b.snap.hostname(o)
		}
		return ""
	}

	name := interpolate(o.Group.Pod.DNSName, o.tagVariables(b.snap, b.snap.Node(o.NodeID)))
	host, inSubdomain := strings.CutSuffix(stabletext.ToLower(name), "."+stabletext.ToLower(o.Service.Name))
	if !inSubdomain || !isServiceName(host) {
		return ""
	}
	return host
}
