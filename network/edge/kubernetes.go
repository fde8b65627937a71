package edge

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// lookupKubernetes resolves the names that end in NAMESPACE.svc or NAMESPACE.svc.cluster.local. It finds all names
// below a known service, so that no client caches another resolver's denial of a member that is about to start.
func (z *Zone) lookupKubernetes(name, client string) (target, bool) {
	inner, ok := strings.CutSuffix(name, "."+state.KubernetesDomain)
	if !ok {
		if inner, ok = strings.CutSuffix(name, ".svc"); !ok {
			return target{}, false
		}
	}

	return z.findQualified(inner, client, z.findKubernetes)
}

func (z *Zone) findKubernetes(name, namespace string) (target, bool) {
	prefix, service := cutLastLabel(name)
	s := z.service(service, namespace)
	if isOfPods(s) {
		t := z.findOfPods(s, prefix)
		if isDroverName := prefix == "pods" || strings.Trim(prefix, "0123456789") == ""; !t.absent || !isDroverName {
			return t, true
		}
	}

	if t, found := z.find(name, namespace); found {
		t.kubernetes = true
		return t, true
	}
	return members(s, nil), s != nil
}

func isHeadless(s *state.NetService) bool { return s != nil && s.Catalog != nil && s.Catalog.Headless }

// serviceTarget returns what the name of a service resolves to.
func serviceTarget(s *state.NetService) target {
	if isHeadless(s) {
		return members(s, s.Endpoints)
	}
	return target{service: s}
}

// members returns a target for some endpoints of a service. As in Kubernetes, the name does not exist while there are
// none, which is what scripts wait for.
func members(s *state.NetService, pods []state.Endpoint) target {
	if len(pods) == 0 {
		return target{service: s, pods: []state.Endpoint{}, absent: true}
	}
	return target{service: s, pods: pods}
}

// findMember resolves HOSTNAME.SERVICE for a headless service or a service of pods.
func (z *Zone) findMember(name, namespace string) (target, bool) {
	host, service := cutLastLabel(name)
	s := z.service(service, namespace)
	if host == "" || !isHeadless(s) && !isOfPods(s) {
		return target{}, false
	}

	named := func(e state.Endpoint) bool { return e.Hostname == host }
	pods := selectMembers(s, named)
	return members(s, pods), len(pods) > 0 || slices.ContainsFunc(s.Catalog.Unready, named)
}

// findPort resolves _PORT._tcp.SERVICE and _PORT._udp.SERVICE. Only the services of pods tell the protocols apart.
func (z *Zone) findPort(name, namespace string) (target, bool) {
	port, rest, _ := strings.Cut(name, ".")
	protocol, service, _ := strings.Cut(rest, ".")
	port, marked := strings.CutPrefix(port, "_")
	s := z.service(service, namespace)
	if knownProtocol := protocol == "_tcp" || protocol == "_udp"; !marked || !knownProtocol || s == nil {
		return target{}, false
	}

	if isOfPods(s) {
		return z.findOfPods(s, "_"+port+"."+protocol), true
	}

	pods := selectEndpoints(s, func(e state.Endpoint) bool {
		d := detailsOf(s, e)
		return e.Port != 0 && strings.EqualFold(cmp.Or(d.Meta[state.MetaPortName], d.PortLabel), port)
	})
	narrowed := *s
	narrowed.Endpoints = pods

	t := serviceTarget(&narrowed)
	t.onePort = true
	return t, len(pods) > 0
}

// selectMembers is like selectEndpoints, but for the name of one member, which lasts until the member has stopped or
// its replacement is published.
func selectMembers(s *state.NetService, named func(state.Endpoint) bool) []state.Endpoint {
	if pods := selectEndpoints(s, named); pods != nil || s.Catalog == nil {
		return pods
	}
	return selectEndpoints(&state.NetService{Endpoints: s.Catalog.Stopping}, named)
}

func selectEndpoints(s *state.NetService, match func(state.Endpoint) bool) (pods []state.Endpoint) {
	for _, e := range s.Endpoints {
		if match(e) {
			pods = append(pods, e)
		}
	}
	return pods
}

// detailsOf returns the details of an endpoint, or the zero value if the table has none.
func detailsOf(s *state.NetService, e state.Endpoint) state.InstanceDetails {
	if s.Catalog == nil || e.Details < 0 || e.Details >= len(s.Catalog.Details) {
		return state.InstanceDetails{}
	}
	return s.Catalog.Details[e.Details]
}

// host returns the fully qualified name of the target's service. That of a headless service is always the one in its
// members' full host names, because they look for themselves in SRV records.
func (t target) host() string {
	domain := Domain
	if t.kubernetes || isHeadless(t.service) || isOfPods(t.service) {
		domain = state.KubernetesDomain
	}
	return t.service.Name + "." + t.service.Namespace + "." + domain + "."
}

// fullHostname returns the name of the endpoint with the given address in its group's subdomain, or "".
func (z *Zone) fullHostname(addr netip.Addr) string {
	for i := range z.table.Services {
		s := &z.table.Services[i]
		if !isHeadless(s) {
			continue
		}

		for _, e := range s.Endpoints {
			if e.Slot > 0 && e.Hostname != "" && z.addr(e) == addr && detailsOf(s, e).InSubdomain {
				return e.Hostname + "." + serviceTarget(s).host()
			}
		}
	}
	return ""
}
